/**
 * Tests that a server evaluates `@bufbuild/protobuf` only on first use. It runs on Bun, whose module cache
 * lists ES modules too.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { Client } from "../../../src/client/client.ts";
import { memberList } from "../../../src/client/methods/cluster.ts";
import { put } from "../../../src/client/methods/kv.ts";
import { killOnExit } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";

const root = join(import.meta.dirname, "..", "..", "..");
const bun = join(root, "node_modules", "bun", "bin", "bun.exe");
const probe = `process.stdin.on("data", () =>
  process.stdout.write(String(Object.keys(require.cache).some((path) => path.includes("@bufbuild")))));`;
const timeoutMs = 100_000;

it("a server serves gRPC without loading @bufbuild/protobuf", { timeout: 120_000 }, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-modules-"));
  writeFileSync(join(dir, "probe.cjs"), probe);
  const url = `http://127.0.0.1:${await freePort()}`;
  const server = spawn(
    bun,
    [
      `--preload=${join(dir, "probe.cjs")}`,
      join(root, "src", "cmd", "main.ts"),
      `--data-dir=${join(dir, "data")}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=http://127.0.0.1:${await freePort()}`,
    ],
    { stdio: ["pipe", "pipe", "ignore"] },
  );
  killOnExit(server);
  const exited = once(server, "exit");
  const isLoaded = async () => {
    server.stdin.write("?");
    return String((await once(server.stdout, "data"))[0]);
  };
  const client = new Client({ endpoints: [url] });
  try {
    await client.unary(put, { key: Uint8Array.of(1) }, { timeoutMs });
    await client.unary(memberList, {}, { timeoutMs });
    assert.equal(await isLoaded(), "false");
    await (await fetch(`${url}/v3/kv/range`, { method: "POST", body: '{"key": "AQ=="}' })).text();
    assert.equal(await isLoaded(), "true");
  } finally {
    client.close();
    server.kill("SIGKILL");
    await exited;
    rmSync(dir, { recursive: true, force: true });
  }
});
