/**
 * Tests that a server with non-default values for most flags serves requests and ignores none of the flags.
 */

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { entries } from "../../../src/config/config.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet, postJson } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { startFromSource } from "../../framework/source-server.ts";

/** Values that tune the server without changing its mode of operation. */
const values: Readonly<Record<string, string>> = {
  "snapshot-count": "500",
  "heartbeat-interval": "50",
  "election-timeout": "600",
  "initial-election-tick-advance": "false",
  "max-wals": "3",
  "quota-backend-bytes": "100000000",
  "max-txn-ops": "5",
  "max-request-bytes": "100000",
  "max-concurrent-streams": "50",
  "grpc-keepalive-min-time": "1s",
  "grpc-keepalive-interval": "1h",
  "grpc-keepalive-timeout": "10s",
  "raft-read-timeout": "6s",
  "raft-write-timeout": "7s",
  "strict-reconfig-check": "false",
  "pre-vote": "false",
  "auto-compaction-retention": "1000",
  "auto-compaction-mode": "revision",
  cors: "http://page.example:8080,https://app.example,HTTPS://Other.Example:443/",
  "host-whitelist": "localhost,127.0.0.1,listed.example",
  "enable-pprof": "true",
  metrics: "extensive",
  "log-level": "debug",
  "enable-log-rotation": "true",
  "log-rotation-config-json": '{"maxsize": 1, "maxbackups": 2, "compress": true}',
  "warning-unary-request-duration": "1s",
  "warning-apply-duration": "1us",
  "compaction-batch-limit": "10",
  "compaction-sleep-interval": "1ms",
  "watch-progress-notify-interval": "1m",
  "bootstrap-defrag-threshold-megabytes": "1",
  "max-learners": "2",
  "snapshot-catchup-entries": "100",
  "unsafe-no-fsync": "true",
};

/** Processes start slowly on a loaded host. */
const slow = { timeout: 120_000 };

describe("a server with many flags", () => {
  let dir = "";
  let server: ServerProcess;
  let metricsPort = 0;
  let peerPort = 0;
  const logFile = () => join(dir, "etcd.log");

  // Setup is a test rather than a hook, because some runtimes do not allow long-running hooks.
  it("starts", slow, async () => {
    dir = mkdtempSync(join(tmpdir(), "etclite-flags-"));
    metricsPort = await freePort();
    peerPort = await freePort();
    server = await startFromSource({
      dir,
      peerPort,
      flags: [
        ...Object.entries(values).map(([name, value]) => `--${name}=${value}`),
        `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`,
        `--log-outputs=${logFile()}`,
      ],
    });
  });
  after(async () => {
    await server?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  const lines = () =>
    readFileSync(logFile(), "utf8")
      .split("\n")
      .slice(0, -1) // the text after the last newline may be a partial line
      .map((line) => JSON.parse(line) as Record<string, unknown>);

  it("ignores no flag that the option tables mark as working", () => {
    for (const name of Object.keys(values)) {
      const entry = entries.find(([, option]) => option.flag === name);
      assert.equal(entry?.[1].status.is, "works", name);
    }
    const warned = lines().filter(({ msg }) => /no effect|not (yet )?supported/.test(String(msg)));
    assert.deepEqual(warned, []);
  });

  it("serves metrics and health, and nothing else, on --listen-metrics-urls", async () => {
    assert.match((await httpGet(metricsPort, "/metrics")).body, /^grpc_server_handling_seconds_bucket/m);
    assert.equal((await httpGet(metricsPort, "/health")).status, 200);
    assert.equal((await httpGet(metricsPort, "/version")).status, 404);
    assert.equal((await httpGet(metricsPort, "/debug/pprof/")).status, 404);
    assert.equal((await httpGet(server.clientPort, "/debug/pprof/")).status, 200);
  });

  it("handles CORS origins as etcd does", async () => {
    const origin = async (name: string) => {
      const response = await fetch(`${server.url}/version`, { headers: { Origin: name } });
      return response.headers.get("access-control-allow-origin");
    };
    assert.equal(await origin("http://page.example:8080"), "http://page.example:8080");
    assert.equal(await origin("http://other.example"), null);
  });

  it("matches origins in the form that browsers send, and lets no other page write", async () => {
    const put = async (origin: string) => {
      const init = { method: "POST", headers: { Origin: origin }, body: `{"key":"${btoa(origin)}"}` };
      const response = await fetch(`${server.url}/v3/kv/put`, init);
      await response.text();
      return [response.status, response.headers.get("access-control-allow-origin")];
    };
    for (const origin of ["https://app.example", "https://other.example"])
      assert.deepEqual(await put(origin), [200, origin]);
    assert.deepEqual(await put(server.url), [200, null]);
    for (const origin of ["http://app.example", "https://app.example:8443", "null", "*"])
      assert.deepEqual(await put(origin), [403, null]);
  });

  it("applies --host-whitelist on every port", async () => {
    const status = (port: number, path: string, host: string) =>
      new Promise((resolve, reject) => {
        const options = { host: "127.0.0.1", port, path, headers: { host }, agent: false };
        get(options, (response) => resolve(response.resume().statusCode)).once("error", reject);
      });
    for (const [port, path, byAddress] of [
      [server.clientPort, "/version", 421],
      [metricsPort, "/metrics", 200],
      [peerPort, "/version", 200],
    ] as const) {
      assert.equal(await status(port, path, `unlisted.example:${port}`), 421);
      assert.equal(await status(port, path, `listed.example:${port}`), 200);
      assert.equal(await status(port, path, `[2001:db8::1]:${port}`), byAddress);
    }
    // Members must keep reaching each other under a name that was set at run time.
    assert.equal(await status(peerPort, "/version", "renamed.example:2380"), 421);
    const { members } = (await postJson(server.clientPort, "/v3/cluster/member/list", {})) as {
      members: { ID: string }[];
    };
    const update = { ID: members[0]!.ID, peerURLs: ["http://Renamed.example:2380"] };
    await postJson(server.clientPort, "/v3/cluster/member/update", update);
    assert.equal(await status(peerPort, "/version", "renamed.example:2380"), 200);
  });

  it("logs slow applies and debug-level messages", async () => {
    await postJson(server.clientPort, "/v3/kv/put", { key: "YQ==", value: "Yg==" });
    const findLine = () => lines().find(({ request }) => /put:<key:"a" value_size:1>/.test(String(request)));
    await eventually("the slow apply is logged", () => findLine() !== undefined);
    const slow = findLine()!;
    assert.equal(slow["msg"], "apply request took too long");
    assert.equal(slow["level"], "warn");
    assert.equal(slow["expected-duration"], "1µs");
    assert.ok(lines().some(({ msg }) => msg === "Skipping defragmentation"));
    assert.ok(existsSync(logFile()));
  });
});
