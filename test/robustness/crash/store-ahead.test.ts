/**
 * Tests, on real files, a store that is ahead of or behind its WAL. Covers both the harmless state left by a
 * kill and the state left by a disk that lost writes after reporting them durable.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import { exportToEtcd } from "../../../src/datadir/etcd/export-etcd.ts";
import { resolveDataPaths } from "../../../src/datadir/layout.ts";
import { Etcd } from "../../../src/embed/index.ts";
import type { RaftIndex, Term } from "../../../src/lib/ids.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { openWal } from "../../../src/storage/wal/open.ts";
import type { WalBatch, WalContents } from "../../../src/storage/wal/wal.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-ahead-"));
after(() => rmSync(root, { recursive: true, force: true }));

const keys = ["a", "b", "c", "d"];

/** Data directory of a member that was started twice and has all keys in its store. */
const made = join(root, "made");
/** Copy of that store after the first start, with half of the keys. */
const olderStore = join(root, "older-store");
before(async () => {
  for (const half of [keys.slice(0, 2), keys.slice(2)]) {
    await using etcd = await Etcd.start({ dataDir: made });
    for (const key of half) await etcd.client.kv.put(key, key);
    await etcd.close();
    if (half[0] === keys[0])
      cpSync(join(made, "member", "snap", "etclite", "store"), olderStore, { recursive: true });
  }
});

/**
 * Copies the data directory and rewrites its WAL with the same metadata and the contents returned by
 * `change`.
 */
async function withLog(name: string, change: (found: WalContents) => Partial<WalBatch>): Promise<string> {
  const dataDir = join(root, name);
  cpSync(made, dataDir, { recursive: true });
  const { log: dir } = await resolveDataPaths(dataDir, undefined);
  const { wal, contents } = await openWal({ dir, metadata: new Uint8Array(0) }, 0 as RaftIndex);
  await wal.close();
  rmSync(dir, { recursive: true });
  const other = await openWal({ dir, metadata: contents.metadata }, 0 as RaftIndex);
  const { hardState } = contents;
  const batch = { entries: contents.entries, hardState, mustSync: true, ...change(contents) };
  await new Promise<void>((resolve, reject) => {
    other.wal.save(batch, (error) => (error ? reject(error) : resolve()));
  });
  await other.wal.close();
  return dataDir;
}

/** Asserts that the member has every key, also after a restart, and returns its revision. */
async function assertStarts(dataDir: string): Promise<number> {
  let revision = 0;
  for (let start = 1; start <= 2; start++) {
    await using etcd = await Etcd.start({ dataDir });
    const found = await etcd.client.kv.list("", { prefix: true });
    assert.deepEqual(found.map(({ key }) => key).slice(0, keys.length), keys);
    revision = await etcd.client.kv.put("e", "e");
  }
  return revision;
}

const commit = 1 as RaftIndex;

describe("a store that is ahead of its WAL", () => {
  it("starts when only the WAL's commit index lags", async () => {
    const dataDir = await withLog("commit", ({ hardState }) => ({ hardState: { ...hardState!, commit } }));
    await using etcd = await Etcd.start({ dataDir });
    const { kv } = etcd.client;
    assert.equal(await kv.put("e", "e"), 6);
    const found = await kv.list("", { prefix: true });
    assert.deepEqual(
      found.map(({ key, modRevision, version }) => [key, modRevision, version]),
      [...keys, "e"].map((key, i) => [key, i + 2, 1]),
    );
  });

  it("skips the revisions that clients may have seen when the WAL lost its tail", async () => {
    const dataDir = await withLog("short", ({ entries, hardState }) => ({
      entries: entries.slice(0, -1),
      hardState: { ...hardState!, commit },
    }));
    assert.equal(await assertStarts(dataDir), 1_000_000_007);
  });

  it("is rejected when the WAL has entries of an older term in place of the lost ones", async () => {
    const dataDir = await withLog("older", ({ entries, lastIndex, lastTerm, hardState }) => {
      const term = (lastTerm - 1) as Term;
      const older = entries.map((entry) => ({ ...entry, term: Math.min(entry.term, term) as Term }));
      const more = older.slice(-2).map((entry, i) => ({ ...entry, index: (lastIndex + i + 1) as RaftIndex }));
      return { entries: [...older, ...more], hardState: { ...hardState!, term, commit } };
    });
    const message = /has entries up to \d+, but those after \d+ cannot be applied.*revision 5.*utl repair/;
    await assert.rejects(Etcd.start({ dataDir }), message);
    await assert.rejects(
      exportToEtcd({ dataDir, walDir: undefined, to: join(root, "exported") }, silentLogger),
      message,
    );
  });
});

describe("a store that lost entries recorded as synced in the WAL", () => {
  it("gets them from the WAL", async () => {
    const dataDir = await withLog("behind", ({ lastIndex, lastTerm }) => ({
      snapshot: { index: lastIndex, term: lastTerm, confState: emptyConfState },
    }));
    const store = join(dataDir, "member", "snap", "etclite", "store");
    rmSync(store, { recursive: true });
    cpSync(olderStore, store, { recursive: true });
    assert.equal(await assertStarts(dataDir), 7);
  });
});
