import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeLeaseRow, encodeLeaseRow, leaseRowKey } from "../../codec/lease-row.ts";
import type { LeaseId, RaftIndex, Term } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { Prng } from "../../lib/testing/prng.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { plain, rev } from "../../storage/backend/testing/contract-suite.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { checkFile } from "../../storage/bbolt/check-file.ts";
import { BboltCorruptError } from "../../storage/bbolt/format.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { storedConfState } from "../membership/conf-state-row.ts";
import { MvccStore } from "../mvcc/store.ts";
import { allBuckets, memberBuckets, plainBuckets } from "./etcd-buckets.ts";
import { readFileRow } from "./file-rows.ts";
import { importDatabase } from "./import-database.ts";
import type { LeaseTimesOption } from "./lease-times.ts";
import { openBytes, snapshotOf, snapshotWithRow } from "./testing/snapshot-file.ts";

const latin1 = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1");

/**
 * Builds a store with random keys, leases and other rows. It may be compacted, logically or also physically.
 */
async function randomStore(seed: number): Promise<{ backend: Backend; maker: HistoryBuilder }> {
  const random = new Prng(seed);
  const backend = new MemoryBackend();
  const maker = new HistoryBuilder();
  const keys = random.pick([1, 10, 300]);
  for (let i = 0; i < random.pick([0, 5, 700]); i++) {
    const key = `key ${random.below(keys)}`;
    const value = "v".repeat(random.below(random.pick([10, 100, 9000])));
    const kind = random.below(5);
    if (kind === 0) maker.delete(key);
    else if (kind === 1) maker.transaction({ put: key, value }, { put: `${key}b`, value: "" });
    else maker.put(key, value, random.chance(0.2) ? BigInt(random.below(5)) : 0n);
  }
  for (let id = 1n; id < BigInt(random.pick([1, 5, 3000])); id++) {
    const row = encodeLeaseRow({ id: id as LeaseId, ttlSeconds: 60, remainingTtlSeconds: 0 });
    maker.meta("lease", leaseRowKey(id as LeaseId), latin1(row));
  }
  maker
    .meta("members", "8211f1d0f64f3269", '{"id":9372538179322589801}')
    .meta("alarm", "\x08\x01\x10\x01", "")
    .meta("auth", "authRevision", "\0\0\0\0\0\0\0\x02");
  maker.meta("meta", "confState", '{"voters":[9372538179322589801],"auto_leave":false}');
  if (random.chance(0.7)) maker.compactTo(1 + random.below(maker.revision));
  await backend.write(maker.memtable());
  if (random.chance(0.5)) await backend.compact(rev(maker.compactRevision));
  return { backend, maker };
}

function historyOf(backend: Backend) {
  return backend.history({ revision: rev(0), sub: 0 }, 100_000, Number.POSITIVE_INFINITY).map(plain);
}

function metaOf(backend: Backend) {
  return plainBuckets.map((bucket) => [bucket, backend.meta(bucket, undefined, 100_000).map(plain)]);
}

function storeOf(backend: Backend): MvccStore {
  return new MvccStore({ backend, leases: { has: () => true } });
}

async function rowsIn(bytes: Uint8Array, bucket: string): Promise<Map<string, string>> {
  const file = await openBytes(bytes);
  const found = new Map<string, string>();
  for await (const { rows } of readLeaves(file, (await readBuckets(file)).get(bucket)!)) {
    for (const { key, value } of rows) found.set(latin1(key), latin1(value));
  }
  return found;
}

describe("a store as a database file", () => {
  for (let seed = 1; seed <= 25; seed++) {
    it(`round-trips unchanged (seed ${seed})`, async () => {
      const { backend } = await randomStore(seed);
      const file = await openBytes(snapshotOf(backend));
      assert.deepEqual(await checkFile(file), { problems: [], count: 0 }, `seed ${seed}`);

      const restoredBackend = new MemoryBackend();
      const { position } = backend;
      const imported = await importDatabase(file, restoredBackend);
      assert.deepEqual(historyOf(restoredBackend), historyOf(backend), `seed ${seed}`);
      assert.deepEqual(metaOf(restoredBackend), metaOf(backend), `seed ${seed}`);
      // An imported store does not assume that physical compaction has finished.
      assert.deepEqual(restoredBackend.position, { ...position, compactedRevision: 0 });
      assert.equal(imported.revision, position.revision);
      assert.equal(imported.versions, historyOf(backend).length);
      assert.deepEqual(imported.ignoredBuckets, []);
      const hash = (of: Backend) => finish(storeOf(of).hashByRevision(0));
      assert.deepEqual(hash(restoredBackend), hash(backend), `seed ${seed}`);
    });
  }

  it("contains all of etcd's buckets, including empty ones", async () => {
    const file = await openBytes(snapshotOf(new MemoryBackend()));
    assert.deepEqual([...(await readBuckets(file)).keys()], allBuckets);
    assert.equal(allBuckets.length, 10);
  });

  it("resets leases to their full TTL unless it is sent between members", async () => {
    const source = new MemoryBackend();
    const row = { id: 7n as LeaseId, ttlSeconds: 60, remainingTtlSeconds: 5 };
    const maker = new HistoryBuilder().meta("lease", leaseRowKey(row.id), latin1(encodeLeaseRow(row)));
    await source.write(maker.memtable());
    const remainingAfter = async (saved: LeaseTimesOption, restored: LeaseTimesOption) => {
      const restoredBackend = new MemoryBackend();
      await importDatabase(await openBytes(snapshotOf(source, saved)), restoredBackend, restored);
      const { value } = restoredBackend.meta("lease", undefined, 9)[0]!;
      return decodeLeaseRow(value).remainingTtlSeconds;
    };
    const member = { keepsLeaseTimes: true };
    assert.equal(await remainingAfter(member, member), 5);
    // An exported file that another tool restores, and another tool's file that etclite restores.
    assert.equal(await remainingAfter({}, member), 0);
    assert.equal(await remainingAfter(member, {}), 0);
  });

  it("records its position as etcd does", async () => {
    const backend = new MemoryBackend();
    const maker = new HistoryBuilder().put("a", "1").put("a", "2").put("a", "3").compactTo(3);
    await backend.write(maker.memtable());
    await backend.compact(rev(2));
    assert.deepEqual(
      await rowsIn(snapshotOf(backend), "meta"),
      new Map([
        ["consistent_index", "\0\0\0\0\0\0\0\x04"],
        ["finishedCompactRev", "\0\0\0\0\0\0\0\x02_\0\0\0\0\0\0\0\0"],
        ["scheduledCompactRev", "\0\0\0\0\0\0\0\x03_\0\0\0\0\0\0\0\0"],
        ["storageVersion", "3.7.0"],
        ["term", "\0\0\0\0\0\0\0\x01"],
      ]),
    );
  });

  it("lists the members of the Raft configuration, regardless of the stored rows", async () => {
    const backend = new MemoryBackend();
    const maker = new HistoryBuilder();
    // A voter, a promoted learner and a removed member.
    maker.meta("members", "a", '{"peerURLs":["http://a:2380"],"id":10}');
    maker.meta("members", "b", '{"id":11,"peerURLs":["http://b:2380"],"isLearner":true}');
    maker.meta("members", "c", '{"id":12,"peerURLs":["http://c:2380"]}');
    maker.meta("meta", "confState", '{"voters":[10,11],"auto_leave":false}');
    await backend.write(maker.memtable());
    assert.deepEqual(
      await rowsIn(snapshotOf(backend), "members"),
      new Map([
        ["a", '{"peerURLs":["http://a:2380"],"id":10}'],
        ["b", '{"id":11,"peerURLs":["http://b:2380"]}'],
      ]),
    );
  });

  it("has the cluster's storage version, and none for an etcd 3.5 cluster", async () => {
    for (const [cluster, storage] of [
      ["3.7.0", "3.7.0"],
      ["3.6.0", "3.6.0"],
      ["3.5.0", undefined],
    ] as const) {
      const backend = new MemoryBackend();
      await backend.write(new HistoryBuilder().meta("cluster", "clusterVersion", cluster).memtable());
      assert.equal((await rowsIn(snapshotOf(backend), "meta")).get("storageVersion"), storage);
    }
  });
});

describe("importing", () => {
  async function importInto(bytes: Uint8Array, options: Parameters<typeof importDatabase>[2]) {
    const backend = new MemoryBackend();
    const imported = await importDatabase(await openBytes(bytes), backend, options);
    return { backend, imported };
  }

  it("overrides rows and skips buckets as requested", async () => {
    const { backend: source } = await randomStore(3);
    const { backend } = await importInto(snapshotOf(source), {
      index: 3 as RaftIndex,
      term: 1 as Term,
      skipBuckets: new Set(["members"]),
      rows: [
        { bucket: "members", key: "1", value: Uint8Array.of(1) },
        { bucket: "meta", key: "confState", value: Uint8Array.of(2) },
      ],
    });
    assert.deepEqual(backend.meta("members", undefined, 9), [{ key: "1", value: Uint8Array.of(1) }]);
    assert.deepEqual(backend.meta("meta", undefined, 9), [{ key: "confState", value: Uint8Array.of(2) }]);
    assert.equal(backend.meta("alarm", undefined, 9).length, 1);
    assert.equal(backend.position.appliedIndex, 3);
    assert.equal(backend.position.appliedTerm, 1);
  });

  it("skips the initial auth revision, which a store does not persist", async () => {
    const source = new MemoryBackend();
    const file = snapshotOf(source);
    assert.deepEqual([...(await rowsIn(file, "auth")).keys()], ["authRevision"]);
    const { backend } = await importInto(file, {});
    assert.deepEqual(metaOf(backend), metaOf(source));
  });

  it("bumps the revision and marks all earlier revisions compacted", async () => {
    const source = new MemoryBackend();
    await source.write(new HistoryBuilder().put("a").put("b").memtable());
    const { backend, imported } = await importInto(snapshotOf(source), { bumpRevision: 1000 });
    assert.equal(imported.revision, 1003);
    assert.equal(backend.position.compactRevision, 1003);
    const store = storeOf(backend);
    assert.equal(store.get(Buffer.from("b"))?.modRevision, 3);
    assert.throws(() => finish(store.hashByRevision(1002)), /compacted/);
  });

  it("preserves the revision bump row across export and import", async () => {
    const source = new MemoryBackend();
    await source.write(new HistoryBuilder().put("a").put("b").memtable());
    const { backend: bumped } = await importInto(snapshotOf(source), { bumpRevision: 1000 });
    const bytes = snapshotOf(bumped);
    const root = (await readBuckets(await openBytes(bytes))).get("key")!;
    const rows: string[] = [];
    for await (const leaf of readLeaves(await openBytes(bytes), root)) {
      for (const { key, value } of leaf.rows)
        rows.push(`${Buffer.from(key).toString("hex")} ${value.length}`);
    }
    assert.equal(rows.length, 3);
    assert.equal(rows[2], "00000000000003eb5f0000000000000000 0");
    const { backend: restoredBackend, imported } = await importInto(bytes, {});
    assert.equal(imported.revision, 1003);
    assert.equal(imported.compactRevision, 1003);
    assert.deepEqual(historyOf(restoredBackend), historyOf(bumped));
    assert.deepEqual(
      finish(storeOf(restoredBackend).hashByRevision(0)),
      finish(storeOf(bumped).hashByRevision(0)),
    );
  });

  it("inserts the auth revision in key order among unknown rows", async () => {
    for (const key of ["a", "authEnabled", "authRevision", "z"]) {
      const source = new MemoryBackend();
      await source.write(new HistoryBuilder().meta("auth", key, "x").memtable());
      const keys = [...(await rowsIn(snapshotOf(source), "auth")).keys()];
      assert.deepEqual(keys, [...new Set([key, "authRevision"])].sort());
    }
  });

  it("bumps an empty store from zero, as etcd does", async () => {
    const { imported } = await importInto(snapshotOf(new MemoryBackend()), { bumpRevision: 10 });
    assert.equal(imported.revision, 10);
  });

  it("uses the compact revision if it is higher than every row", async () => {
    const source = new MemoryBackend();
    const maker = new HistoryBuilder().put("a").delete("a");
    // A bumped revision has no row of its own.
    maker.revision = 4;
    await source.write(maker.compactTo(4).memtable());
    await source.compact(rev(4));
    const { backend } = await importInto(snapshotOf(source), {});
    assert.equal(backend.position.revision, 4);
    assert.deepEqual(historyOf(backend), []);
  });

  for (let seed = 1; seed <= 30; seed++) {
    it(`fails only with BboltCorruptError on a corrupt file (seed ${seed})`, async () => {
      const random = new Prng(seed);
      const { backend } = await randomStore(1 + random.below(25));
      const bytes = snapshotOf(backend);
      for (let i = 0; i < 20; i++)
        bytes[3 * 4096 + random.below(bytes.length - 3 * 4096)]! ^= 1 << random.below(8);
      const importing = openBytes(bytes).then((file) => importDatabase(file, new MemoryBackend()));
      await importing.catch((error: unknown) => {
        assert.ok(error instanceof BboltCorruptError, `seed ${seed}: ${(error as Error).stack}`);
      });
    });
  }

  for (const [bucket, key, value] of [
    ["alarm", "\x08", ""],
    ["auth", "authRevision", "1"],
    ["authRoles", "reader", "\x0a\x06r"],
    ["authUsers", "alice", "\x0a\x05a"],
    ["cluster", "downgrade", "{"],
    ["lease", "1", ""],
    ["members", "name", "{}"],
    ["members_removed", "name", "removed"],
    ["meta", "confState", "{"],
  ] as const) {
    it(`rejects a row of bucket ${bucket} that would stop the server at startup`, async () => {
      const importing = importInto(snapshotWithRow(bucket, key, value), {});
      await assert.rejects(importing, BboltCorruptError);
      await assert.rejects(importing, new RegExp(`cannot decode a row of bucket ${bucket}: `));
    });
  }

  it("rejects an invalid row that is read before the import", async () => {
    const file = await openBytes(snapshotWithRow("meta", "confState", "{"));
    await assert.rejects(readFileRow(file, "meta", "confState"), /cannot decode a row of bucket meta: /);
  });

  it("accepts an invalid row that the import replaces or skips", async () => {
    const rows = [{ bucket: "meta", key: "confState", value: Buffer.from("{}") }];
    const { backend } = await importInto(snapshotWithRow("meta", "confState", "{"), { rows });
    assert.deepEqual(storedConfState(backend)?.voters, []);

    await importInto(snapshotWithRow("members", "name", "{}"), { skipBuckets: memberBuckets });
  });

  it("names the limit of the revision", async () => {
    const revisionKey = `\0\x20${"\0".repeat(6)}_${"\0".repeat(8)}`;
    const file = snapshotWithRow("meta", "scheduledCompactRev", revisionKey);
    await assert.rejects(importInto(file, {}), /revision 9007199254740992, .* below 2\^53/);
  });

  it("rejects a file from a newer etcd", async () => {
    const source = new MemoryBackend();
    await source.write(new HistoryBuilder().put("a").memtable());
    const bytes = snapshotOf(source);
    const at = Buffer.from(bytes).indexOf("storageVersion3.7.0") + "storageVersion3.".length;
    bytes[at] = "8".charCodeAt(0);
    await assert.rejects(importInto(bytes, {}), /storage version 3\.8\.0, which is newer/);
  });
});
