import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GrpcCode } from "../../codec/errors/etcd-error.ts";
import { CompareResult, type RangeRequest } from "../../codec/kv.ts";
import type { LeaseId, RaftIndex, Revision } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import type { CacheLimits } from "./overlay/layers.ts";
import { MvccStore } from "./store.ts";
import { decodedRange, decodedTxn } from "./testing/decode.ts";
import { storeFixture } from "./testing/fixture.ts";
import { PlainBackend } from "./testing/plain-backend.ts";
import {
  bytes,
  compare,
  deleteRequest,
  indexes,
  leaseId,
  ops,
  putRequest,
  rangeRequest,
  term,
  text,
  txnRequest,
} from "./testing/requests.ts";

function setUp(leases: LeaseId[] = [], limits: CacheLimits = {}) {
  const backend = new PlainBackend();
  const store = new MvccStore({ backend, leases: { has: (id) => leases.includes(id) }, ...limits });
  const next = indexes();
  return {
    backend,
    store,
    next,
    put: (key: string, value = "", options = {}) =>
      store.applyPut(putRequest(key, value, options), next(), term),
    remove: (key: string, rangeEnd = "", options = {}) =>
      finish(store.applyDeleteRange(deleteRequest(key, rangeEnd, options), next(), term)),
    range: (key: string, rangeEnd = "", options: Partial<RangeRequest> = {}) =>
      finish(decodedRange(store, rangeRequest(key, rangeEnd, options))),
    flush: () => {
      const memtable = store.seal();
      if (memtable) {
        backend.writeNow(memtable);
        store.dropSealed();
      }
      return memtable;
    },
  };
}

const keys = (result: { kvs: readonly { key: Uint8Array }[] }) =>
  result.kvs.map((kv) => text(kv.key)).join(" ");

describe("puts and gets", () => {
  it("compare and swap a key that the cache does not admit without reading its value", () => {
    const { backend, store, next, put, flush } = setUp([], { cacheBytes: 0 });
    const versionAt = backend.versionAt.bind(backend);
    let valueReads = 0;
    backend.versionAt = (...parameters) => {
      valueReads++;
      return versionAt(...parameters);
    };
    const swap = (version: number) => {
      const request = txnRequest({
        compare: [compare("a", CompareResult.equal, "version", version)],
        success: [ops.put("a", "new")],
      });
      return finish(store.applyTxn(request, next(), term)).succeeded;
    };
    put("a");
    for (let version = 1; version <= 100; version++) {
      flush();
      assert.deepEqual([swap(version - 1), swap(version), swap(version)], [false, true, false]);
    }
    assert.ok(valueReads < 30, `${valueReads} value reads`);
  });

  it("count revisions and versions as etcd does", () => {
    const { store, put, remove } = setUp();
    assert.equal(store.revision, 1);
    assert.equal(store.get(bytes("a")), undefined);
    put("a", "1");
    put("a", "2");
    assert.deepEqual(store.get(bytes("a")), {
      key: bytes("a"),
      createRevision: 2,
      modRevision: 3,
      version: 2,
      value: bytes("2"),
      lease: 0n,
    });
    remove("a");
    assert.equal(store.get(bytes("a")), undefined);
    put("a", "3");
    const kv = store.get(bytes("a"))!;
    assert.deepEqual([kv.createRevision, kv.modRevision, kv.version], [5, 5, 1]);
  });

  it("return the previous version with prev_kv", () => {
    const { put } = setUp();
    assert.equal(put("a", "1", { prevKv: true }).prevKv, undefined);
    assert.equal(text(put("a", "2", { prevKv: true }).prevKv!.value), "1");
    assert.equal(put("a", "3").prevKv, undefined);
  });

  it("honor ignore_value and ignore_lease, which require an existing key", () => {
    const { store, put, next } = setUp([leaseId(7), leaseId(8)]);
    for (const options of [{ ignoreValue: true }, { ignoreLease: true }]) {
      assert.throws(() => put("a", "", options), { message: "etcdserver: key not found" });
    }
    assert.equal(store.position.appliedIndex, 2, "a rejected entry counts as applied");
    put("a", "1", { lease: leaseId(7) });
    put("a", "", { ignoreValue: true, lease: leaseId(8) });
    assert.deepEqual([text(store.get(bytes("a"))!.value), store.get(bytes("a"))!.lease], ["1", 8n]);
    put("a", "2", { ignoreLease: true });
    assert.deepEqual([text(store.get(bytes("a"))!.value), store.get(bytes("a"))!.lease], ["2", 8n]);
    put("a", "3");
    assert.equal(store.get(bytes("a"))!.lease, 0n);
    finish(store.applyDeleteRange(deleteRequest("a"), next(), term));
    assert.throws(() => put("a", "", { ignoreValue: true }), { message: "etcdserver: key not found" });
  });

  it("reject an unknown lease", () => {
    const { store, put } = setUp([leaseId(7)]);
    assert.throws(() => put("a", "", { lease: leaseId(9) }), {
      message: "etcdserver: requested lease not found",
    });
    assert.equal(store.revision, 1);
  });
});

describe("the overlay over the backend", () => {
  it("returns the same results before, during and after a flush", () => {
    const { backend, store, put, remove, range, flush } = setUp();
    put("a", "1");
    put("b", "1");
    flush();
    remove("a");
    put("b", "2");
    put("c", "1");
    const results = () => [
      keys(range("a", "z")),
      range("a", "z").count,
      text(store.get(bytes("b"))!.value),
      keys(range("a", "z", { revision: 3 })),
      range("a", "z", { revision: 4, countOnly: true }).count,
    ];
    const expected = ["b c", 2, "2", "a b", 1];
    assert.deepEqual(results(), expected);
    const memtable = store.seal()!;
    assert.equal(memtable.revision, 6);
    assert.equal(store.seal(), undefined, "one at a time");
    put("d");
    remove("d");
    assert.deepEqual(results(), expected);
    backend.writeNow(memtable);
    assert.deepEqual(results(), expected, "in both the backend and the overlay");
    store.dropSealed();
    assert.deepEqual(results(), expected);
  });

  it("seals a memtable only if an entry was applied", () => {
    const { store, next, flush } = setUp();
    assert.equal(store.seal(), undefined);
    assert.equal(store.overlayBytes, 0);
    store.applyNothing(next(), term);
    assert.ok(store.overlayBytes > 0);
    assert.equal(flush()!.appliedIndex, 1);
    assert.equal(store.overlayBytes, 0);
    assert.equal(store.seal(), undefined);
    store.applyMeta([{ bucket: "lease", key: "k", value: bytes("v") }], next(), term);
    const memtable = flush()!;
    assert.equal(memtable.appliedIndex, 2);
    assert.deepEqual(memtable.meta, [{ bucket: "lease", key: "k", value: bytes("v") }]);
  });

  it("neither seals nor exposes an uncommitted transaction", () => {
    const { store, put, next, range } = setUp();
    for (let i = 0; i < 600; i++) put(`k${String(i).padStart(3, "0")}`);
    const revision = store.revision;
    const steps = store.applyDeleteRange(deleteRequest("k", "l"), next(), term);
    let paused = 0;
    while (!steps.next().done) {
      paused++;
      assert.equal(store.writeInProgress, true);
      assert.equal(store.seal(), undefined);
      assert.equal(store.revision, revision);
      assert.equal(range("k", "l", { countOnly: true }).count, 600);
      assert.equal(range("k", "l", { limit: 1 }).kvs.length, 1);
      assert.notEqual(store.get(bytes("k000")), undefined);
      assert.throws(() => put("x"), /already being applied/);
    }
    assert.ok(paused >= 2, `paused ${paused} times`);
    assert.equal(range("k", "l", { countOnly: true }).count, 0);
    assert.equal(store.revision, revision + 1);
  });

  it("is unusable after a transaction is aborted midway", () => {
    const { store, put, next } = setUp();
    for (let i = 0; i < 600; i++) put(`k${i}`);
    const steps = store.applyDeleteRange(deleteRequest("k", "l"), next(), term);
    steps.next();
    steps.return(undefined as never);
    assert.throws(() => put("x"), /unusable/);
  });

  it("does not count an entry as applied if its keys could not be read", () => {
    const attempts: ((store: MvccStore, index: RaftIndex) => void)[] = [
      (store, index) => store.applyPut(putRequest("a"), index, term),
      (store, index) => finish(store.applyTxn(txnRequest({ success: [ops.put("a")] }), index, term)),
    ];
    for (const attempt of attempts) {
      const { backend, put, flush, next } = setUp();
      put("a");
      flush();
      const store = new MvccStore({ backend, leases: { has: () => false } });
      backend.latestMetadata = () => {
        throw new Error("the disk cannot be read");
      };
      assert.throws(() => attempt(store, next()), /cannot be read/);
      assert.equal(store.position.appliedIndex, 1);
      assert.equal(store.seal(), undefined);
    }
  });

  it("does not count an entry as applied if it was aborted before its first change", () => {
    const { store, put, next } = setUp();
    for (let i = 0; i < 3000; i++) put(`k${i}`);
    const { appliedIndex } = store.position;
    const steps = store.applyTxn(txnRequest({ success: [ops.range("k", "l"), ops.put("a")] }), next(), term);
    assert.equal(steps.next().done, false);
    steps.return(undefined as never);
    assert.equal(store.position.appliedIndex, appliedIndex);
    assert.equal(store.seal(), undefined);
  });

  it("reads a hot key from the backend only once", () => {
    const { backend, store, put, flush } = setUp();
    put("a", "1");
    flush();
    for (let i = 0; i < 10; i++) {
      store.get(bytes("a"));
      store.get(bytes("none"));
    }
    assert.equal(backend.reads.versionAt, 2);
    put("a", "2");
    put("none", "now");
    flush();
    assert.equal(text(store.get(bytes("a"))!.value), "2");
    assert.equal(text(store.get(bytes("none"))!.value), "now");
  });

  it("reads a hot key from the backend only once despite repeated overwrites", () => {
    const { backend, store, put, remove, flush } = setUp();
    const read = () => {
      const kv = store.get(bytes("a"));
      return kv && text(kv.value);
    };
    put("a", "1");
    flush();
    assert.equal(read(), "1");
    put("a", "2");
    flush();
    assert.equal(read(), "2");
    put("a", "3");
    const memtable = store.seal()!;
    put("a", "4");
    backend.writeNow(memtable);
    store.dropSealed();
    assert.equal(read(), "4");
    flush();
    assert.equal(read(), "4");
    remove("a");
    flush();
    assert.equal(read(), undefined);
    assert.equal(backend.reads.versionAt, 1);
  });

  it("caches keys that are read by transactions that write other keys", () => {
    const { backend, store, put, flush, next } = setUp();
    put("a", "1");
    put("b", "1");
    flush();
    const success = [ops.put("b", "2"), ops.range("a"), ops.range("b"), ops.range("none")];
    for (let i = 0; i < 10; i++) {
      const { responses } = finish(decodedTxn(store.applyTxn(txnRequest({ success }), next(), term)));
      const values = responses
        .flatMap((op) => (op.kind === "range" ? op.range.kvs : []))
        .map(({ value }) => text(value));
      assert.deepEqual(values, ["1", "2"]);
    }
    assert.equal(backend.reads.versionAt, 2);
  });

  it("skips the backend lookup for keys after the last live key", () => {
    const { backend, store, put, remove, flush } = setUp();
    put("b", "1");
    flush();
    put("c", "1");
    put("d", "1");
    assert.equal(backend.reads.latestMetadata, 0);
    put("b", "2");
    put("a", "1");
    assert.equal(backend.reads.latestMetadata, 2);
    flush();
    put("d", "2");
    assert.equal(backend.reads.latestMetadata, 3);
    assert.equal(store.get(bytes("d"))!.version, 2);
    remove("d");
    flush();
    const reopened = new MvccStore({ backend, leases: { has: () => false } });
    reopened.applyPut(putRequest("d"), 100 as RaftIndex, term);
    assert.equal(backend.reads.latestMetadata, 3, "a deleted key does not count as the last key");
    assert.equal(reopened.get(bytes("d"))!.version, 1);
    reopened.applyPut(putRequest("c"), 101 as RaftIndex, term);
    assert.equal(reopened.get(bytes("c"))!.version, 2);
  });
});

describe("compaction", () => {
  it("rejects reads and compactions at compacted or future revisions", () => {
    const { store, put, next, range } = setUp();
    const compact = (revision: number) => store.applyCompaction(revision as Revision, next(), term);
    put("a", "1");
    put("a", "2");
    assert.throws(() => compact(4), { message: "etcdserver: mvcc: required revision is a future revision" });
    compact(3);
    assert.equal(store.compactRevision, 3);
    assert.throws(() => compact(3), { message: "etcdserver: mvcc: required revision has been compacted" });
    assert.throws(() => range("a", "", { revision: 2 }), /compacted/);
    assert.throws(() => range("a", "", { revision: 4 }), /future/);
    assert.equal(range("a", "", { revision: 3 }).kvs.length, 1);
    assert.equal(store.seal()!.compactRevision, 3);
  });

  it("does not affect a range in progress, which holds back physical compaction", () => {
    const { backend, store, put, next, flush } = setUp();
    for (let i = 0; i < 600; i++) put(`k${i}`, "old");
    flush();
    const steps = decodedRange(store, rangeRequest("k", "l"));
    steps.next();
    const startRevision = store.revision;
    for (let i = 0; i < 600; i++) put(`k${i}`, "new");
    store.applyCompaction(store.revision, next(), term);
    flush();
    assert.equal(store.oldestReadRevision, startRevision, "the range pins its revision");
    void backend.compact(store.oldestReadRevision);
    const result = finish(steps);
    assert.equal(result.revision, startRevision);
    assert.equal(result.kvs.length, 600);
    assert.ok(result.kvs.every((kv) => text(kv.value) === "old"));
    assert.equal(store.oldestReadRevision, store.revision, "the pin is released afterwards");
  });

  it("fails an expired read only if it compacts that read's revision", () => {
    const { backend, store, put, compact, flush } = storeFixture();
    for (let i = 0; i < 600; i++) put(`k${i}`);
    flush();
    put("k0");
    const [older, current] = [store.revision - 1, 0].map((revision) => {
      const steps = decodedRange(store, rangeRequest("k", "l", { revision }));
      steps.next();
      return steps;
    });
    compact(store.revision);
    flush();
    store.expireReads(store.revision);
    assert.equal(store.oldestReadRevision, store.revision);
    void backend.compact(store.revision);
    assert.throws(() => finish(older!), /compacted/);
    assert.equal(finish(current!).count, 600);
  });

  it("does not fail a listing of a lease's keys", () => {
    const { store, put, compact, flush } = storeFixture([leaseId(5)]);
    for (let i = 0; i < 600; i++) put(`k${i}`, "", { lease: leaseId(5) });
    flush();
    const steps = store.keysOfLease(leaseId(5));
    steps.next();
    put("other");
    compact(store.revision);
    assert.equal(finish(steps).length, 600);
  });

  it("is not the reason given to a read that a snapshot interrupts", () => {
    const { store, put } = setUp();
    for (let i = 0; i < 600; i++) put(`k${i}`);
    const steps = decodedRange(store, rangeRequest("k", "l"));
    steps.next();
    store.pins.close();
    assert.throws(() => finish(steps), { code: GrpcCode.unavailable });
  });

  it("does not change a count in a transaction that writes", () => {
    const { backend, store, put, remove, compact, flush, next } = storeFixture();
    for (let i = 0; i < 3000; i++) put(`k${1000 + i}`);
    flush();
    remove("k1000", "k3500");
    const { revision } = store;
    compact(revision);
    for (let i = 0; i < 1100; i++) put("other");
    backend.writeNow(store.seal()!);
    const success = [ops.range("k", "l", { countOnly: true, revision }), ops.put("other")];
    const steps = decodedTxn(store.applyTxn(txnRequest({ success }), next(), term));
    steps.next();
    store.dropSealed();
    void backend.compact(revision);
    assert.deepEqual(finish(steps).responses[0], {
      kind: "range",
      range: { kvs: [], count: 500, more: false },
      revision: store.revision - 1,
    });
  });
});

describe("leases and metadata", () => {
  it("finds a lease's keys in overlay and backend, and deletes them in one revision", () => {
    const lease = leaseId(5);
    const { store, put, next, flush, range } = setUp([lease, leaseId(6)]);
    put("b", "", { lease });
    put("a", "", { lease });
    put("moved", "", { lease });
    put("left", "", { lease });
    flush();
    put("c", "", { lease });
    put("moved", "", { lease: leaseId(6) });
    put("left");
    const names = () => finish(store.keysOfLease(lease)).map(text).join(" ");
    assert.equal(names(), "a b c");
    store.seal();
    assert.equal(names(), "a b c");
    const before = store.revision;
    assert.equal(finish(store.applyLeaseRevoke(lease, next(), term)).count, 3);
    assert.equal(store.revision, before + 1);
    assert.equal(keys(range("a", "z")), "left moved");
    assert.equal(names(), "");
    assert.equal(finish(store.applyLeaseRevoke(lease, next(), term)).count, 0);
    assert.equal(store.revision, before + 1, "revoking a lease without keys creates no revision");
  });

  it("merges metadata rows across layers", () => {
    const { store, next, flush } = setUp();
    const set = (key: string, value?: string) =>
      store.applyMeta(
        [{ bucket: "b", key, value: value === undefined ? undefined : bytes(value) }],
        next(),
        term,
      );
    const rows = () =>
      [...finish(store.readMeta("b"))]
        .map(([key, value]) => `${key}=${text(value)}`)
        .sort()
        .join(" ");
    set("x", "1");
    set("y", "1");
    flush();
    set("x", "2");
    set("y");
    set("z", "1");
    assert.equal(rows(), "x=2 z=1");
    store.seal();
    set("z");
    assert.equal(rows(), "x=2");
  });
});

describe("entries", () => {
  it("must be applied in order", () => {
    const { store } = setUp();
    store.applyNothing(5 as RaftIndex, term);
    store.applyNothing(5 as RaftIndex, term);
    assert.throws(() => store.applyPut(putRequest("a"), 4 as RaftIndex, term), /is already applied/);
  });
});
