/**
 * Uses each feature that loads a library or a worker on demand, because a build can omit those or compile
 * them incorrectly. The `postgres` suite does the same for the shared log.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity } from "age-encryption";
import { SmallS3 } from "../../../src/backup/testing/small-s3.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { Collector } from "../../integration/tracing/collector.ts";

/** The build keeps only the English locale. */
const env = { ...cleanEnvironment(), LC_ALL: "de_DE.UTF-8" };

function writeFile(dir: string, name: string, text: string): string {
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(dir, name), text, { mode: 0o600 });
  return join(dir, name);
}

async function backUpAndRestore(binary: string, dir: string, target: string, variables = {}): Promise<void> {
  const options = { binary, env: { ...env, ...variables } };
  const keyFile = writeFile(dir, "key", await generateIdentity());
  const flags = [`--backup-to=${target}`, `--backup-key-file=${keyFile}`, "--backup-delay=500ms"];
  const server = await ServerProcess.ready({ ...options, dir, flags });
  await new TestClient(server.url).put("key", "backed up");
  await eventually("the backup has the write", async () => {
    const { stderr } = await mustExec(
      binary,
      ["ctl", `--endpoints=${server.url}`, "endpoint", "status"],
      options,
    );
    return stderr.includes("The backup is up to date.");
  });
  await server.stop();
  const copy = join(dir, "copy");
  const restore = [
    "utl",
    "restore",
    `--from=${target}`,
    `--key-file=${keyFile}`,
    `--data-dir=${join(copy, "data")}`,
  ];
  await mustExec(binary, restore, options);
  const restored = await ServerProcess.ready({ ...options, dir: copy });
  assert.equal(await new TestClient(restored.url).get("key"), "backed up");
  await restored.stop();
}

export const featureChecks: Record<string, (binary: string, dir: string) => Promise<void>> = {
  "restores an encrypted backup from a directory": (binary, dir) =>
    backUpAndRestore(binary, dir, join(dir, "backup")),

  async "restores an encrypted backup from S3"(binary, dir) {
    const s3 = new SmallS3();
    await s3.start();
    await backUpAndRestore(binary, dir, `s3://${s3.bucket}/etcd`, {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${s3.port}`,
      AWS_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: s3.accessKeyId,
      AWS_SECRET_ACCESS_KEY: "test",
    }).finally(() => s3.close());
  },

  async "reads YAML, issues a certificate, checks a password and accepts its JWT"(binary, dir) {
    const [clientPort, securePort, peerPort] = [await freePort(), await freePort(), await freePort()];
    const settings = [
      `data-dir: ${join(dir, "data")}`,
      `listen-client-urls: http://127.0.0.1:${clientPort},https://127.0.0.1:${securePort}`,
      `advertise-client-urls: http://127.0.0.1:${clientPort}`,
      `listen-peer-urls: http://127.0.0.1:${peerPort}`,
      `auth-token: jwt,sign-method=HS256,priv-key=${writeFile(dir, "key", "k".repeat(32))}`,
      "client-transport-security: { auto-tls: true }",
    ];
    const configFile = writeFile(dir, "etcd.yml", settings.join("\n"));
    const server = await ServerProcess.ready({ binary, dir, env, configFile, clientPort, peerPort });
    const flags = [
      `--endpoints=https://127.0.0.1:${securePort}`,
      "--insecure-skip-tls-verify",
      "--dial-timeout=30s",
      "--command-timeout=30s",
    ];
    for (const command of ["user add root:secret", "auth enable", "--user=root:secret put key value"])
      await mustExec(binary, ["ctl", ...flags, ...command.split(" ")], { env });
    await assert.rejects(new TestClient(server.url).get("key"), /user name is empty/);
    await server.stop();
  },

  async "exports traces"(binary, dir) {
    const collector = await Collector.start();
    const flags = [
      "--enable-distributed-tracing",
      `--distributed-tracing-address=127.0.0.1:${collector.port}`,
      "--distributed-tracing-sampling-rate=1000000",
    ];
    const server = await ServerProcess.ready({
      binary,
      dir,
      flags,
      env: { ...env, OTEL_BSP_SCHEDULE_DELAY: "50" },
    });
    await new TestClient(server.url).put("key", "traced");
    await eventually("the span arrives", async () =>
      collector.spans.some(({ name }) => name.endsWith("KV/Put")),
    );
    await server.stop();
    await collector.stop();
  },

  async "serves the console, WebSockets and profiles"(binary, dir) {
    const server = await ServerProcess.ready({ binary, dir, env, flags: ["--enable-pprof"] });
    assert.match(await (await fetch(`${server.url}/console/`)).text(), /<script/);
    const socket = new WebSocket(`ws://127.0.0.1:${server.clientPort}/v3/watch`);
    await once(socket, "open");
    socket.send('{"create_request":{"key":"YQ=="}}');
    assert.match((await once(socket, "message"))[0].data, /"created":true/);
    socket.close();
    for (const path of ["profile?seconds=0.2", "heap"]) {
      const response = await fetch(`${server.url}/debug/pprof/${path}`);
      assert.ok(((await response.json()) as { nodes: unknown[] }).nodes.length > 0, path);
    }
    await server.stop();
  },

  async "runs a command against a local cluster"(binary) {
    const { stdout } = await mustExec(binary, ["run", "--members=3", "--", binary, "ctl", "member", "list"], {
      env,
    });
    assert.equal(stdout.match(/, started, /g)?.length, 3);
  },
};
