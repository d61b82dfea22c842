/** Tests the forms of `--distributed-tracing-address`, and a collector that fails. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo, ListenOptions } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, describe, it } from "node:test";
import { collectorTarget } from "../../../src/api/grpc/collector-target.ts";
import { SpanExporter } from "../../../src/api/grpc/span-exporter.ts";
import { withFakeTimers } from "../../../src/client/testing/fake-timers.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { postJson } from "../../framework/http.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { startFromSource } from "../../framework/source-server.ts";

const slow = { timeout: 120_000 };
const dir = mkdtempSync(join(tmpdir(), "etclite-spans-"));
after(() => rmSync(dir, { recursive: true, force: true }));

/** Counts the exports, and ends each with `status`. */
async function listen(options: ListenOptions) {
  const server = createServer().on("stream", (stream: ServerHttp2Stream) => {
    stream.on("error", () => {}).resume();
    stream.on("end", () => {
      const { status } = collector;
      collector.exports++;
      stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": status }));
      stream.end(Buffer.alloc(5));
    });
  });
  await once(server.listen(options), "listening");

  const { port } = server.address() as AddressInfo;
  const collector = { port, exports: 0, status: "0", [Symbol.dispose]: () => void server.close() };
  return collector;
}

async function exportTo(address: string): Promise<void> {
  const failures: unknown[] = [];
  const names = { serviceName: "etcd", instanceId: "" };
  const onFailure = (error: unknown) => failures.push(error);
  const exporter = new SpanExporter({ address, ...names, samplingRatePerMillion: 1_000_000, onFailure });
  exporter.startSpan("span", undefined, {})?.end(0);

  // Under the fake clock, the flush has no time limit.
  await withFakeTimers(() => exporter.stop());
  assert.deepEqual(failures, []);
}

describe("the collector's address", () => {
  for (const prefix of ["localhost", "", "dns:127.0.0.1", "dns:///localhost", "passthrough:///127.0.0.1"]) {
    it(`can be ${prefix}:PORT`, slow, async () => {
      using collector = await listen({ host: "127.0.0.1", port: 0 });
      await exportTo(`${prefix}:${collector.port}`);
      assert.equal(collector.exports, 1);
    });
  }

  const lacksUnixSockets = process.platform === "win32";
  for (const prefix of ["unix:", "unix://"]) {
    it(`can be ${prefix}/PATH`, { ...slow, skip: lacksUnixSockets && "needs Unix sockets" }, async () => {
      const path = join(dir, `${prefix.length} otel.sock`);
      using collector = await listen({ path });
      await exportTo(prefix + path.replace(" ", "%20"));
      assert.equal(collector.exports, 1);
    });
  }

  it("can be an abstract socket", {
    ...slow,
    skip: process.platform !== "linux" && "needs Linux",
  }, async () => {
    using collector = await listen({ path: `\0${basename(dir)}` });
    await exportTo(`unix-abstract:${basename(dir)}`);
    assert.equal(collector.exports, 1);
  });

  it("keeps what a URL would lose or misread", () => {
    for (const address of ["collector:80", "ipv4:4317", "[::1]:4317", "::1", "collector"])
      assert.equal(collectorTarget(address), `dns:///${address}`);
    assert.equal(collectorTarget("dns://192.0.2.53/collector:80"), "dns://192.0.2.53/collector:80");
    assert.equal(collectorTarget("unix:run/otel.sock"), "unix:run/otel.sock");
  });
});

it("logs one warning for each outage of the collector", slow, async () => {
  using collector = await listen({ host: "127.0.0.1", port: 0 });
  const server = await startFromSource({
    dir,
    env: { ...cleanEnvironment(), OTEL_BSP_SCHEDULE_DELAY: "10" },
    flags: [
      "--enable-distributed-tracing",
      `--distributed-tracing-address=127.0.0.1:${collector.port}`,
      "--distributed-tracing-sampling-rate=1000000",
    ],
  });

  try {
    for (const status of ["14", "14", "14", "0", "14", "14", "0"]) {
      const before = collector.exports;
      collector.status = status;
      await postJson(server.clientPort, "/v3/kv/range", { key: "YQ==" });
      await eventually("an export", () => collector.exports > before);
    }
  } finally {
    await server.stop();
  }
  assert.equal(server.log().match(/failed to export spans.*UNAVAILABLE/g)?.length, 2, server.log());
});
