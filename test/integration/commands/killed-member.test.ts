/** The offline tools see the writes that a killed member had only in its WAL. */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { TestClient } from "../../framework/test-client.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-killed-"));
after(() => rmSync(root, { recursive: true, force: true }));

async function hashKv(dataDir: string): Promise<{ hash: number; hashRevision: number; err: string }> {
  const out: string[] = [];
  const err: string[] = [];
  const status = await runUtl(["hashkv", dataDir, "-w", "json"], {
    out: (text) => void out.push(text),
    err: (text) => void err.push(text),
  });
  assert.equal(status, 0, err.join(""));
  return { ...JSON.parse(out.join("")), err: err.join("") };
}

describe("utl hashkv on the data of a killed member", () => {
  const [stopped, killed] = [join(root, "stopped"), join(root, "killed")];

  before(async () => {
    await (await Etcd.start({ dataDir: stopped })).close();
    cpSync(stopped, killed, { recursive: true });

    const etcd = await Etcd.start({ dataDir: stopped, listenClientUrls: "http://127.0.0.1:0" });
    const client = new TestClient(etcd.endpoint);
    const lease = await client.grant(600);
    for (const value of ["1", "2", "3"]) await client.put("key", value, { lease });
    client.close();

    // The copy has the earlier database and the current WAL, as after a kill before the next flush.
    const wal = join("member", "wal");
    cpSync(join(stopped, wal), join(killed, wal), {
      recursive: true,
      filter: (path) => !/lock$|tmp$/.test(path),
    });
    await etcd.close();
  });

  it("equals that after a clean stop", async () => {
    const expected = await hashKv(stopped);
    assert.deepEqual([expected.hashRevision, expected.err], [4, ""]);
    assert.deepEqual(await hashKv(killed), expected);
  });

  it("warns, and hashes the unchanged database, if the WAL is elsewhere", async () => {
    rmSync(join(killed, "member", "wal"), { recursive: true });
    const { hashRevision, err } = await hashKv(killed);
    assert.equal(hashRevision, 1);
    assert.match(err, /^Warning: hashing only the database/);
  });
});
