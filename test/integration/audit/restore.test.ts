/** Revisions repeat after a restore; `history` must name the author of the version that exists now. */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { startFromSource } from "../../framework/source-server.ts";

/** Writes a key. The RPC method identifies the writer in the audit log. */
async function write(url: string, method: "put" | "txn", key = "k"): Promise<void> {
  const put = { key: btoa(key), value: btoa("v") };
  const body = JSON.stringify(method === "put" ? put : { success: [{ request_put: put }] });
  await (await fetch(`${url}/v3/kv/${method}`, { method: "POST", body })).text();
}

it("history names the authors of the current revisions after a restore", { timeout: 120_000 }, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-audit-restore-"));
  const log = join(dir, "audit.log");
  const snapshot = join(dir, "snapshot.db");
  const options = { dir, flags: [`--audit-log=${log}`] };
  let server = await startFromSource(options);
  const run = (...args: string[]) => ctl([...args, "--endpoints", server.url]);
  try {
    await write(server.url, "put");
    await run("snapshot", "save", snapshot);
    for (let i = 0; i < 3; i++) await write(server.url, "put");
    await server.stop();
    rmSync(server.dataDir, { recursive: true });
    const { peerPort } = server;
    const peer = `http://127.0.0.1:${peerPort}`;
    const member = [
      "--name=suite",
      `--initial-cluster=suite=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
    ];
    const restore = ["snapshot", "restore", snapshot, `--data-dir=${server.dataDir}`, ...member];
    assert.equal(await runUtl(restore, { out() {}, err() {} }), 0);
    server = await startFromSource({ ...options, peerPort });
    await write(server.url, "txn");
    for (const source of [[], ["--audit-log", log]]) {
      const calls = async () =>
        (await run("history", "k", "-w", "json", ...source)).out.match(/KV\/\w+/g) ?? [];
      // The record is written asynchronously. A record that the restore has undone must never appear in its
      // place.
      let found = await calls();
      while (found.length < 2) found = await calls();
      assert.deepEqual(found, ["KV/Put", "KV/Txn"]);
    }
  } finally {
    await server.kill();
    rmSync(dir, { recursive: true, force: true });
  }
});

it("history names the current author after a disk rollback", { timeout: 120_000 }, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-audit-rollback-"));
  const log = join(dir, "audit.log");
  const options = { dir, flags: [`--audit-log=${log}`] };
  let server = await startFromSource(options);
  const { peerPort, dataDir } = server;
  try {
    await server.stop();
    cpSync(dataDir, join(dir, "copy"), { recursive: true });
    server = await startFromSource({ ...options, peerPort });
    await write(server.url, "put");
    // Makes the log long enough for a binary search.
    await Promise.all(Array.from({ length: 100 }, () => write(server.url, "put", "x".repeat(1_000))));
    await server.stop();
    rmSync(dataDir, { recursive: true });
    renameSync(join(dir, "copy"), dataDir);
    server = await startFromSource({ ...options, peerPort });
    await write(server.url, "txn");
    await eventually("the record", () => readFileSync(log, "utf8").includes("KV/Txn"));
    const { out } = await ctl(["history", "k", "-w", "json", "--endpoints", server.url]);
    assert.deepEqual(out.match(/KV\/\w+/g), ["KV/Txn"]);
  } finally {
    await server.kill();
    rmSync(dir, { recursive: true, force: true });
  }
});
