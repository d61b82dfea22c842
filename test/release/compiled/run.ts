/** `npm run suite -- compiled [--server PATH]`: smoke test of the compiled binary. Part of `.ci/run`. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { shutdownGraceMs } from "../../../src/member/shutdown.ts";
import { runConcurrentLoad } from "../../framework/concurrent-load.ts";
import { exec } from "../../framework/exec.ts";
import { httpGet, postJson } from "../../framework/http.ts";
import { repository } from "../../framework/paths.ts";
import { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { Stopwatch } from "../../framework/stopwatch.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { TestClient } from "../../framework/test-client.ts";
import { featureChecks } from "./features.ts";
import { hostChecks } from "./hosts.ts";

const { binary, dir } = setUpSuite("compiled");
const report = new Report({ prefix: "compiled" });
const [key, value] = [new TextEncoder().encode("compiled/a"), new TextEncoder().encode("from gRPC")];
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

await report.check("--version prints the etcd version and the build", async () => {
  const { stdout, status } = await exec(binary, ["--version"]);
  assert.equal(status, 0);
  assert.match(stdout, /^etcd Version: 3\.7\.5$/m);
  assert.match(stdout, /^etclite Build: (aot|jit)$/m);
});
await report.check("an unknown flag is rejected", async () => {
  const { status, stderr, stdout } = await exec(binary, ["--no-such-flag"]);
  assert.notEqual(status, 0);
  assert.match(stderr + stdout, /no-such-flag/);
});

await report.check("does not contain the build directory's path", async () => {
  const bytes = readFileSync(binary);
  for (const name of ["src", "scripts", "node_modules"])
    assert.ok(!bytes.includes(join(repository, name)), name);
});

let server = await ServerProcess.start({ binary, dir });
await report.check("starts and is healthy", () => server.ready());
const startMs = performance.now() - server.startedAt;
await report.check("can flush the drive's cache", async () => {
  assert.doesNotMatch(server.log(), /does not flush the drive cache/);
});

await report.check("logs the lines that launchers wait for", async () => {
  await server.logged(/ready to serve client requests/);
  await server.logged(/"status":"SERVING"/);
});
await report.check("/version", async () => {
  const getVersions = async () => JSON.parse((await httpGet(server.clientPort, "/version")).body);
  let versions = await getVersions();
  // The leader sets the cluster version shortly after it becomes ready.
  while (versions.etcdcluster === "not_decided") versions = await getVersions();
  assert.deepEqual(versions, { etcdserver: "3.7.5", etcdcluster: "3.7.0", storage: "3.7.0" });
});
await report.check("put and get through gRPC", async () => {
  const client = new TestClient(server.url);
  const revision = await client.put("compiled/a", "from gRPC");
  const row = await client.getRow("compiled/a");
  assert.deepEqual([row?.value, row?.modRevision], ["from gRPC", revision]);
});
await report.check("put and get through JSON", async () => {
  const name = base64(new TextEncoder().encode("compiled/b"));
  await postJson(server.clientPort, "/v3/kv/put", { key: name, value: base64(value) });
  const found = await postJson<{ kvs: { value: string }[] }>(server.clientPort, "/v3/kv/range", {
    key: name,
  });
  assert.equal(found.kvs[0]?.value, base64(value));
});
await report.check("completes concurrent calls", () => runConcurrentLoad(server.clientPort), 300_000);
await report.check("a second server on the same data directory fails to start", async () => {
  const second = await ServerProcess.start({ binary, dir });
  const exit = await second.exited;
  assert.notEqual(exit.status, 0);
  assert.equal(exit.signal, null);
});
await report.check("ctl has the offline commands of etcdctl 3.5, which fail for a missing file", async () => {
  const ctl = (...args: string[]) =>
    exec(binary, ["ctl", `--endpoints=${server.url}`, ...args], { cwd: dir });
  await ctl("snapshot", "save", "saved.db");
  const described = await ctl("--write-out=json", "snapshot", "status", "saved.db");
  assert.ok(JSON.parse(described.stdout).totalKey >= 2, described.stderr);
  const restored = await ctl("snapshot", "restore", "saved.db", "--data-dir=restored");
  assert.equal(restored.status, 0, restored.stderr);
  const defragmented = await ctl("defrag", "--data-dir=restored");
  assert.equal(defragmented.status, 0, defragmented.stderr);

  for (const command of ["snapshot status", "snapshot restore", "defrag --data-dir"])
    assert.notEqual((await ctl(...command.split(" "), "missing")).status, 0, command);
});
await report.check("exits on SIGTERM without waiting for more than the grace period", async () => {
  const stopwatch = new Stopwatch();
  await server.stop();
  const ms = stopwatch.stop();
  const took = `the stop took ${Math.round(ms)} ms, and the start ${Math.round(startMs)} ms`;
  console.log(`     ${took}`);
  // The start shows how fast this host and its disk are.
  assert.ok(ms < shutdownGraceMs + 10 * startMs, took);
});
await report.check("data survives a restart", async () => {
  server = await ServerProcess.ready({ binary, dir });
  const found = await postJson<{ kvs: { value: string }[] }>(server.clientPort, "/v3/kv/range", {
    key: base64(key),
  });
  assert.equal(found.kvs[0]?.value, base64(value));
});
await report.check("exits on SIGINT", async () => {
  server.signal("SIGINT");
  await server.exited;
});
for (const [at, [name, check]] of Object.entries({ ...featureChecks, ...hostChecks }).entries()) {
  await report.check(name, () => check(binary, join(dir, `feature-${at}`)), 300_000);
}

report.finish();
process.exit();
