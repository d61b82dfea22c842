/** Tests that the election and peer timeout flags reach the components that use them. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { describe, it } from "node:test";
import { loadValid } from "../../../src/config/testing/load.ts";
import { openData } from "../../../src/datadir/open-data.ts";
import type { ClusterId, MemberId } from "../../../src/lib/ids.ts";
import { createLogger, silentLogger } from "../../../src/lib/logger.ts";
import { Metrics } from "../../../src/lib/metrics.ts";
import { PeerPort } from "../../../src/member/ports/peer-port.ts";
import { startUnsupervised } from "../../../src/member/testing/start-unsupervised.ts";
import { type LeadershipDependencies, RaftLeadership } from "../../../src/replication/raft/leadership.ts";
import { freePort } from "../../framework/ports.ts";
import { testSettings } from "../../framework/test-server.ts";

/** Starts a member whose only peer is absent and returns the role in which it first campaigns. */
async function firstRole(flag: string): Promise<string> {
  const [own, other] = [await freePort(), await freePort()];
  const urls = [own, other].map((port) => `http://127.0.0.1:${port}`);
  const { config } = await loadValid({
    args: [
      "--storage-backend=memory",
      "--name=a",
      "--listen-client-urls=http://127.0.0.1:0",
      "--advertise-client-urls=http://127.0.0.1:0",
      `--listen-peer-urls=${urls[0]}`,
      `--initial-advertise-peer-urls=${urls[0]}`,
      `--initial-cluster=a=${urls[0]},b=${urls[1]}`,
      "--heartbeat-interval=10",
      "--election-timeout=50",
      flag,
    ],
  });
  const role = Promise.withResolvers<string>();
  const write = (line: string) => {
    const found = /became (pre-candidate|candidate) /.exec(line)?.[1];
    if (found !== undefined) role.resolve(found);
  };
  const logger = createLogger({ sink: { write }, wallMs: () => 0, level: "info" });
  const running = await startUnsupervised({ config, logger, peers: true });
  void running.failed.then(role.reject);
  running.started.catch(() => {});
  try {
    return await role.promise;
  } finally {
    await running.stop();
  }
}

describe("--pre-vote", () => {
  it("makes a member run a pre-vote before campaigning", { timeout: 60_000 }, async () => {
    assert.equal(await firstRole("--pre-vote=true"), "pre-candidate");
    assert.equal(await firstRole("--pre-vote=false"), "candidate");
  });
});

describe("--initial-election-tick-advance", () => {
  /** Returns the number of ticks by which a member with an active peer advances its first election. */
  function ticks(initialElectionTickAdvance: boolean): number {
    let count = 0;
    const deps = {
      settings: { ...testSettings, initialElectionTickAdvance },
      cluster: { members: () => [{ id: 2n }] },
      peers: { activeSinceMs: () => 1 },
      node: { tick: () => count++ },
    } as unknown as LeadershipDependencies;
    const leadership = new RaftLeadership(deps);
    leadership.start(0);
    leadership.tick(100, 0);
    leadership.tick(200, 0);
    return count;
  }

  it("shortens the first election timeout once a peer is active", () => {
    assert.equal(ticks(true), testSettings.electionTicks - 2);
    assert.equal(ticks(false), 0);
  });
});

describe("--raft-read-timeout and --raft-write-timeout", () => {
  it("set the idle and stall timeouts of peer streams", async () => {
    const args = ["--raft-read-timeout=7s", "--raft-write-timeout=8s", "--storage-backend=memory"];
    const { config } = await loadValid({ args });
    const { snapshotDir } = await openData(config, silentLogger);
    const port = await PeerPort.create({
      config,
      logger: silentLogger,
      metrics: new Metrics(),
      snapshotDir,
      tls: undefined,
      localAddress: undefined,
    });
    const { limits } = port.connect({ localId: 1n as MemberId, clusterId: 1n as ClusterId });
    assert.deepEqual([limits.streamTimeoutMs, limits.streamStallTimeoutMs], [7_000, 8_000]);
    await port.stop(0);
    rmSync(snapshotDir, { recursive: true, force: true });
  });
});
