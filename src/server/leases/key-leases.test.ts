/** The lease of a deleted key. api/grpc/kv/put-with-grant.test.ts covers a replaced one. */
import assert from "node:assert/strict";
import { describe, it, mock } from "node:test";
import {
  recordingWal,
  startTestServer,
  type TestServerOptions,
  testSettings,
} from "../../../test/framework/test-server.ts";
import { LeaseKind, leaseIdOf, payloadMax, timedPayloadOf } from "../../codec/lease-id.ts";
import { toBinary } from "../../codec/messages.ts";
import { decodeTxnRequest } from "../../codec/txn-request.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { retiredBucket } from "../../state/mvcc/write/retired-lists.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";

/** Returns the ID of a key's own lease, whose time of expiry is far away. */
const idOf = (key: string, kind: LeaseKind = LeaseKind.timedKey): LeaseId =>
  leaseIdOf(kind, encodeUtf8(key), payloadMax);

const numberedKeys = (count: number) => Array.from({ length: count }, (_, at) => `s/${at}`);
const prefix = { key: encodeUtf8("s/"), rangeEnd: encodeUtf8("s0") };
const deleteOp = (key: string) => ({
  request: { case: "requestDeleteRange" as const, value: { key: encodeUtf8(key) } },
});
const putOp = (key: string, lease: LeaseId) => ({
  request: { case: "requestPut" as const, value: { key: encodeUtf8(key), lease } },
});

/** The member writes to its database only in `flush`. */
async function setUp({
  hasExpiryTimes = true,
  ...options
}: TestServerOptions & { hasExpiryTimes?: boolean } = {}) {
  const storeLimits = { memtableBytes: 10_000_000, memtableDelayMs: 600_000, overlayBytesMax: 10_000_000 };
  const settings = { ...testSettings, snapshotCount: 100_000, hasExpiryTimes, storeLimits };
  const openRecorded = options.openWal ?? recordingWal().openWal;

  /** The number of entries in each write to the WAL. */
  const syncs: number[] = [];
  /** The writes to the WAL that wait for `releaseWal`. Undefined unless it is stalled. */
  let stalled: (() => void)[] | undefined;
  const openWal: typeof openRecorded = async (...args) => {
    const { wal, contents } = await openRecorded(...args);
    const save: typeof wal.save = (batch, done) => {
      if (batch.entries.length > 0) syncs.push(batch.entries.length);
      if (stalled) stalled.push(() => wal.save(batch, done));
      else wal.save(batch, done);
    };
    return { wal: { ...wal, save }, contents };
  };

  const test = await startTestServer({ ...options, settings, openWal });
  const send = (kind: ProposedRequest["kind"], bytes: Uint8Array) =>
    test.propose(kind, bytes, kind.decode(bytes));

  return {
    ...test,
    syncs,
    leases: () => [...test.server.lessor.ids()],
    async putOwn(...keys: string[]) {
      await Promise.all(keys.map((key) => test.grant(idOf(key), 3600)));
      await Promise.all(keys.map((key) => test.put(key, "v", idOf(key))));
      syncs.length = 0;
    },
    /** Puts a key that expires before its lease's TTL ends, as every such key does after a start. */
    async putTimed(key: string) {
      const id = leaseIdOf(
        LeaseKind.timedKey,
        encodeUtf8(key),
        timedPayloadOf(test.clock.wallMs() + 600_000),
      );
      await test.grant(id, 3600);
      await test.put(key, "v", id);
      return id;
    },
    delete: (key: string) =>
      send(requestKinds.deleteRange, toBinary("DeleteRangeRequest", { key: encodeUtf8(key) })),
    deletePrefix: () => send(requestKinds.deleteRange, toBinary("DeleteRangeRequest", prefix)),
    txn: (...success: (ReturnType<typeof deleteOp> | ReturnType<typeof putOp>)[]) =>
      send(requestKinds.txn, toBinary("TxnRequest", { success })),
    async flush() {
      const flushed = test.server.machine.storage.writer.flush();
      await test.run();
      await flushed;
    },
    stallWal() {
      stalled = [];
    },
    /** Completes the writes so far. Later ones wait too if `staysStalled`. */
    releaseWal(staysStalled = false) {
      const saves = stalled!;
      stalled = staysStalled ? [] : undefined;
      for (const save of saves) save();
      return test.run();
    },
  };
}

describe("the lease of a deleted key in an embedded store", () => {
  it("is revoked in the sync of the next write, or by the next poll", async () => {
    const test = await setUp();
    await test.putOwn("a", "b", "c");
    for (const key of ["a", "b", "c"]) await test.delete(key);
    assert.deepEqual(test.syncs, [1, 2, 2]);

    await test.pass(700);
    assert.deepEqual(test.leases(), []);
  });

  for (const isFlushed of [false, true]) {
    it(`is revoked after any write that takes its key from ${isFlushed ? "the database" : "memory"}`, async () => {
      const test = await setUp();
      await test.putOwn("in txn", "permanent", "moved", "kept", ...numberedKeys(1200));
      await test.grant(idOf("remote", LeaseKind.key), 3600);
      await test.put("remote", "v", idOf("remote", LeaseKind.key));
      await test.grant(7n, 3600);
      if (isFlushed) await test.flush();

      await test.deletePrefix();
      await test.txn(deleteOp("in txn"), deleteOp("remote"));
      await test.put("permanent", "v");
      await test.put("moved", "v", 7n as LeaseId);
      await test.pass(700);

      assert.deepEqual(test.leases(), [idOf("kept"), 7n]);
      assert.deepEqual(["kept", "permanent", "moved"].map(test.get), ["v", "v", "v"]);
    });
  }

  it("is revoked before the member stops, in several batches", async () => {
    const test = await setUp();
    await test.putOwn(...numberedKeys(1200));
    await test.deletePrefix();

    const stopped = test.server.stop();
    await test.run();
    await stopped;
    assert.deepEqual(test.leases(), []);
    assert.ok(Math.max(...test.syncs) <= 512, test.syncs.join());
  });

  it("delays a write by at most one batch of revocations", async () => {
    const test = await setUp();
    await test.putOwn(...numberedKeys(2000));
    test.stallWal();
    const writes: Promise<unknown>[] = [test.deletePrefix()];
    await test.run();
    await test.releaseWal(true);

    for (const key of ["a", "b", "c"]) writes.push(test.put(key, "v"));
    await test.run();
    await test.releaseWal(true);
    await test.releaseWal(true);
    assert.equal(test.get("c"), "v");
    assert.ok(test.leases().length >= 2000 - 2 * 512, String(test.leases().length));

    await test.releaseWal();
    await Promise.all(writes);
  });

  it("is revoked also if one write deletes more keys than it rewrites rows", async () => {
    const test = await setUp();
    await test.putOwn("kept", ...numberedKeys(5010));
    await test.deletePrefix();

    await test.pass(3000);
    assert.deepEqual(test.leases(), [idOf("kept")]);
  });

  it("is revoked after a crash that follows such a write, unless it has a key again", async () => {
    const options = { openWal: recordingWal().openWal, backend: new MemoryBackend({}) };
    const crashed = await setUp(options);
    const keys = numberedKeys(5600).sort();
    const reused = idOf(keys.at(-1)!);
    await crashed.putOwn("kept", ...keys);
    crashed.server.lessor.takeRetired = () => [];
    await crashed.deletePrefix();
    await crashed.put("other", "v", reused);
    crashed.stallWal();
    await crashed.flush();
    assert.equal(options.backend.meta(retiredBucket, undefined, 10).length, 3);

    const test = await setUp({ ...options, hasWal: true });
    await test.pass(3000);
    assert.deepEqual(new Set(test.leases()), new Set([idOf("kept"), reused]));
    assert.equal(test.get("other"), "v");

    await test.flush();
    assert.deepEqual(options.backend.meta(retiredBucket, undefined, 10), []);
  });

  it("is revoked by a leader that has peers", async () => {
    const test = await setUp();
    await test.putOwn("k");
    const members = test.server.cluster.members();
    test.server.cluster.members = () => [...members, ...members];

    await test.delete("k");
    await test.pass(700);
    assert.deepEqual(test.leases(), []);
  });

  it("is revoked at the next start after a crash", async () => {
    const { openWal } = recordingWal();
    const crashed = await setUp({ openWal });
    await crashed.putOwn("kept", "s/1");
    await crashed.deletePrefix();

    assert.deepEqual((await setUp({ openWal, hasWal: true })).leases(), [idOf("kept")]);
  });

  for (const hasExpiryTimes of [true, false]) {
    const server = hasExpiryTimes ? "an embedded server" : "any other server";
    it(`expires in ${server} after a crash that follows the write to the database`, async () => {
      const { openWal } = recordingWal();
      const backend = new MemoryBackend({});
      const crashed = await setUp({ openWal, backend });
      await crashed.putOwn("kept", ...numberedKeys(hasExpiryTimes ? 4000 : 1));
      await crashed.deletePrefix();
      crashed.stallWal();
      await crashed.flush();

      // At etcd's rate limit, 4,000 revocations would take another 3 s.
      const test = await setUp({ openWal, backend, hasWal: true, hasExpiryTimes });
      await test.pass(3000);
      assert.deepEqual(test.leases(), [idOf("kept")]);
    });
  }

  it("stays if it is ordinary, or has another key", async () => {
    const test = await setUp();
    await test.putOwn("shared", "renamed");
    await test.put("other", "v", idOf("shared"));
    await test.grant(7n, 3600);
    await test.put("lock", "v", 7n as LeaseId);

    await test.txn(deleteOp("shared"), deleteOp("lock"), deleteOp("renamed"), putOp("new", idOf("renamed")));
    await test.pass(3000);
    assert.deepEqual(test.leases(), [idOf("shared"), idOf("renamed"), 7n]);
    assert.deepEqual(["other", "new"].map(test.get), ["v", ""]);
  });

  it("stays if it has had another key since before the start", async () => {
    const options = { openWal: recordingWal().openWal, backend: new MemoryBackend({}) };
    const earlier = await setUp(options);
    const id = await earlier.putTimed("shared");
    await earlier.put("other", "v", id);
    await earlier.flush();

    const test = await setUp({ ...options, hasWal: true });
    await test.delete("shared");
    await test.pass(3000);
    assert.equal(test.get("other"), "v");
  });

  it("is revoked without a search for other keys, also after a restart", async () => {
    const backend = new MemoryBackend({});
    const options = { openWal: recordingWal().openWal, backend };
    const earlier = await setUp(options);
    await earlier.putTimed("s/loaded");
    await earlier.flush();

    const test = await setUp({ ...options, hasWal: true });
    await test.putTimed("s/granted");
    await test.flush();
    const { mock: searches } = mock.method(backend, "keysOfLease");
    test.stallWal();
    const deleted = test.deletePrefix();
    await test.run();
    await test.releaseWal(true);
    await deleted;
    assert.equal(searches.callCount(), 0);

    await test.releaseWal();
    await test.pass(700);
    assert.deepEqual(test.leases(), []);
  });

  it("stays if its ID matches only a later key, by chance", async () => {
    const test = await setUp();
    await test.grant(idOf("claims/2"), 3600);
    for (const key of ["claims/1", "claims/2"]) {
      await test.put(key, "v", idOf("claims/2"));
      await test.delete(key);
    }

    await test.pass(700);
    assert.deepEqual(test.leases(), [idOf("claims/2")]);
  });

  it("stays in a server that is not embedded, as in etcd", async () => {
    const test = await setUp({ hasExpiryTimes: false });
    await test.putOwn("k");
    await test.delete("k");

    await test.pass(700);
    assert.deepEqual(test.leases(), [idOf("k")]);
  });

  it("rejects a later put, whose key its revocation would delete", async () => {
    const test = await setUp();
    await test.putOwn("k");
    await test.delete("k");

    await assert.rejects(test.put("k", "v", idOf("k")), { reason: "leaseNotFound" });
  });

  for (const kind of ["put", "transaction"]) {
    it(`keeps the key of a ${kind} that is in flight during the deletion, also after a restart`, async () => {
      const { openWal } = recordingWal();
      const backend = new MemoryBackend({});
      const test = await setUp({ openWal, backend });
      await test.putOwn("k");

      test.stallWal();
      const writes = [test.delete("k")];
      await test.run();
      writes.push(kind === "put" ? test.put("new", "", idOf("k")) : test.txn(putOp("new", idOf("k"))));
      await test.releaseWal(true);
      assert.equal(test.get("k"), undefined);
      await test.flush();
      await test.pass(700);

      await test.releaseWal();
      await Promise.all(writes);
      await test.pass(700);
      assert.equal(test.get("new"), "");

      const restarted = await setUp({ openWal, backend, hasWal: true });
      await restarted.pass(3000);
      assert.equal(restarted.get("new"), "");
    });
  }

  it("keeps the key that a server without this rule has attached after the deletion", async () => {
    const { openWal } = recordingWal();
    const older = await setUp({ openWal, hasExpiryTimes: false });
    await older.putOwn("k");
    await older.delete("k");
    await older.put("k", "restored", idOf("k"));

    const test = await setUp({ openWal, hasWal: true });
    await test.pass(3000);
    assert.equal(test.get("k"), "restored");
  });

  it("stays if a corrupt row rolls the deletion back", async () => {
    const backend = new MemoryBackend({});
    const test = await setUp({ backend });
    await test.putOwn("k", "z");
    await test.flush();
    const latestMetadata = backend.latestMetadata.bind(backend);
    backend.latestMetadata = (key) => {
      if (key === "z") throw new BackendCorruptError("db", "row 2", "wrong checksum");
      return latestMetadata(key);
    };

    const { store } = test.server;
    const request = decodeTxnRequest(toBinary("TxnRequest", { success: ["k", "z"].map(deleteOp) }));
    const { appliedIndex, appliedTerm } = store.position;
    assert.throws(() => [...store.applyTxn(request, appliedIndex, appliedTerm)], BackendCorruptError);

    // A put with a TTL leaves the revocation to its sender, so only the failed deletion could end the lease.
    await test.grant(idOf("k", LeaseKind.key), 3600);
    await test.put("k", "v", idOf("k", LeaseKind.key));
    await test.pass(700);
    assert.ok(test.leases().includes(idOf("k")));
  });

  it("stays if its other keys cannot be read, and the deletion succeeds", async () => {
    const backend = new MemoryBackend({});
    const test = await setUp({ backend });
    await test.putOwn("k");
    backend.keysOfLease = () => {
      throw new BackendCorruptError("db", "page 2", "wrong checksum");
    };

    await test.delete("k");
    await test.pass(700);
    assert.deepEqual([test.get("k"), test.leases(), test.fatal], [undefined, [idOf("k")], []]);
  });
});
