import assert from "node:assert/strict";
import { it } from "node:test";
import type { MemberId } from "../lib/ids.ts";
import { Metrics } from "../lib/metrics.ts";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { recordingLogger } from "../lib/testing/recording-logger.ts";
import { defaultPeerLimits } from "./limits.ts";
import { PeerMetrics } from "./peer-metrics.ts";
import { Prober, type ProberOptions } from "./prober.ts";

it("probes again before the connection of the previous probe expires", () => {
  assert.ok(defaultPeerLimits.probeIntervalMs < defaultPeerLimits.http.idleTimeoutMs);
  assert.ok(defaultPeerLimits.keepAliveProbeIntervalMs < defaultPeerLimits.http.keepAliveTimeoutMs);
  assert.ok(defaultPeerLimits.http.keepAliveTimeoutMs < defaultPeerLimits.http.headTimeoutMs);
});

it("reports a peer's clock offset as a metric, and logs it above one second", async () => {
  const clock = new FakeClock();
  const logger = recordingLogger();
  const metrics = new Metrics();
  let aheadMs = 400;
  const client = {
    request: async () => {
      const Now = new Date(clock.wallMs() + aheadMs).toISOString();
      return {
        status: 200,
        headers: new Map(),
        body: new TextEncoder().encode(JSON.stringify({ OK: true, Now })),
      };
    },
  };
  const prober = new Prober({
    peerId: 2n as MemberId,
    picker: { pick: () => new URL("http://other:2380") },
    series: new PeerMetrics(metrics, 1n as MemberId).of(2n as MemberId),
    client,
    limits: { probeIntervalMs: 5_000, probeReportMs: 10_000, smallBodyBytes: 1_000 },
    clock,
    logger,
  } as unknown as ProberOptions);
  const warnings = () => logger.lines.filter(({ message }) => /high clock drift/.test(message)).length;
  const shown = () => /^etclite_peer_clock_difference_seconds\{To="2"\} (\S+)$/m.exec(metrics.expose())?.[1];
  await clock.advance(60_000);
  assert.deepEqual([warnings(), shown()], [0, "-0.4"]);
  aheadMs = -2_500;
  await clock.advance(60_000);
  assert.ok(warnings() > 0);
  assert.equal(shown(), "2.5");
  prober.stop();
  assert.equal(shown(), "0");
});
