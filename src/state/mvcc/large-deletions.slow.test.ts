/** Deletions that span many pages and batches. The reference is a store that never uses range tombstones. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { ChunkWriter } from "../../codec/chunk-writer.ts";
import { encodeDeleteRangeResponse, writeDeleteRangeChunks } from "../../codec/delete-range.ts";
import { DeleteRangeResponseSchema } from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import { SortOrder } from "../../codec/kv.ts";
import { noLease, type Revision } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { checkStore } from "../../storage/backend/sqlite/check/check.ts";
import { SqliteBackend } from "../../storage/backend/sqlite/sqlite-backend.ts";
import { MvccStore } from "./store.ts";
import { backendsUnderTest } from "./testing/backends.ts";
import { decodedRange } from "./testing/decode.ts";
import { keysOf, storeFixture } from "./testing/fixture.ts";
import { deliverAll, RecordingSink } from "./testing/recording-sink.ts";
import {
  bytes,
  deleteRequest,
  indexes,
  leaseId,
  ops,
  rangeRequest,
  term,
  txnRequest,
} from "./testing/requests.ts";
import { VersionEvent } from "./watch/version-event.ts";
import { WatchHub } from "./watch/watch-hub.ts";

const keyCount = 3000;
const lease = leaseId(-7);
/** Some keys are long, among them the last one. */
const name = (i: number) => `k${String(i).padStart(4, "0")}${i % 500 === 499 ? "\xff".repeat(400) : ""}`;

class Subject {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly next = indexes();

  constructor(backend: Backend, tombstoneBytesMax: number) {
    this.backend = backend;
    this.store = new MvccStore({ backend, leases: { has: () => true }, tombstoneBytesMax });
  }

  txn(...success: ReturnType<typeof ops.put>[]) {
    return finish(this.store.applyTxn(txnRequest({ success }), this.next(), term));
  }

  /**
   * Writes revision 2 to the backend and revision 3 to the overlay. The lease's keys are adjacent at first,
   * and then have gaps.
   */
  async fill(): Promise<this> {
    const leaseOf = (i: number) => (i > 1000 && i % 10 === 0 ? noLease : lease);
    this.txn(...Array.from({ length: keyCount }, (_, i) => ops.put(name(i), "v", { lease: leaseOf(i) })));
    await this.flush();
    this.txn(ops.put(name(700)), ops.delete(name(701)), ops.put(`${name(702)}+`, "", { lease }));
    return this;
  }

  async flush(): Promise<void> {
    await this.backend.write(this.store.seal()!);
    this.store.dropSealed();
  }

  watch() {
    const hub = new WatchHub(this.store);
    const sink = new RecordingSink();
    const options = { key: bytes("k"), rangeEnd: bytes("l"), startRevision: 4, prevKv: true, noPut: true };
    hub.openStream(sink).create(options);
    return { hub, sink };
  }

  observe() {
    const { store } = this;
    const { hub, sink } = this.watch();
    deliverAll(hub);
    const events = sink.received.flatMap((one) => (one.kind === "events" ? one.events : []));
    const countAt = (revision: number) =>
      finish(store.range(rangeRequest("k", "l", { countOnly: true, revision }))).count;
    return {
      deleted: events.map(({ binaryKey }) => binaryKey),
      previous: events.map(({ prevKv }) => prevKv?.modRevision).join(),
      hash: finish(store.hashByRevision(0)).hash,
      counts: [3, 4, 5].map(countAt),
      leased: finish(store.keysOfLease(lease)).length,
    };
  }
}

const inMemory = (tombstoneBytesMax: number) => new Subject(new MemoryBackend(), tombstoneBytesMax).fill();

const deletions = {
  transaction: (subject: Subject) =>
    subject.txn(
      ops.delete(name(50), name(90)),
      ops.delete("k", "\0"),
      ops.put(name(60)),
      ops.range("k", "l"),
    ),
  lease: ({ store, next }: Subject) => finish(store.applyLeaseRevoke(lease, next(), term)),
};

describe("a large deletion", () => {
  for (const [kind, remove] of Object.entries(deletions)) {
    it(`by a ${kind} retains no keys, and has the same effect before and after the flush`, async (t) => {
      const { backend, dispose } = await backendsUnderTest["sqlite"]!();
      t.after(dispose);
      const tested = await new Subject(backend, 1000).fill();
      const reference = await inMemory(Number.POSITIVE_INFINITY);

      assert.deepEqual(remove(tested), remove(reference));
      for (const subject of [tested, reference]) subject.txn(ops.put(name(800), "again", { lease }));
      const expected = reference.observe();
      assert.equal(expected.deleted.at(-2), name(keyCount - 2));
      assert.equal(expected.deleted.at(-300), name(kind === "lease" ? 2667 : 2700));
      assert.deepEqual(tested.observe(), expected);

      const memtable = tested.store.seal()!;
      assert.ok(memtable.versions.length < 20);
      await backend.write(memtable);
      tested.store.dropSealed();
      assert.deepEqual(tested.observe(), expected);

      assert.ok(backend instanceof SqliteBackend);
      assert.deepEqual((await checkStore(dirname(backend.file))).problems, []);
    });

    it(`by a ${kind} can be read while it is being written`, async () => {
      const reference = await inMemory(Number.POSITIVE_INFINITY);
      remove(reference);
      const expected = finish(reference.store.changes(3 as Revision, 1, 1)).versions;

      let onPause = () => {};
      const tested = await new Subject(new MemoryBackend({ pause: async () => onPause() }), 0).fill();
      remove(tested);
      const pages = finish(tested.store.changes(3 as Revision, 1, 1)).rest!;
      const found: (typeof expected)[] = [];
      onPause = () => found.push(pages.next().value!, pages.next().value!);
      await tested.flush();
      found.push(...pages);

      const lines = (versions: typeof expected) => versions.map(({ key, sub }) => `${sub} ${key}`);
      assert.deepEqual(lines(found.flat()), lines(expected));
    });
  }

  it("reads the long keys of a lease in several steps", async (t) => {
    const { backend, dispose } = await backendsUnderTest["sqlite"]!();
    t.after(dispose);
    const tested = new Subject(backend, 0);
    tested.txn(...[..."abc"].map((letter) => ops.put(letter.repeat(300_000), "", { lease })));
    await tested.flush();

    const steps = tested.store.applyLeaseRevoke(lease, tested.next(), term);
    assert.equal(steps.next().done, false);
    assert.equal(finish(steps).count, 3);
    await tested.flush();
    assert.deepEqual(backend.keysOfLease(lease, undefined, 1), []);
  });

  it("keeps counts correct if slow reads pause a revocation after every key", async () => {
    const { backend, store, next } = await inMemory(0);
    let slowReads = 0;
    Object.defineProperty(backend, "slowReads", { get: () => slowReads++ });
    const count = () => finish(store.range(rangeRequest(name(20), name(200), { countOnly: true }))).count;
    // An earlier range tombstone across the keys makes counts scan them.
    const other = { lease: leaseId(8) };
    const puts = ["a", "z"].map((key) => ops.put(key, "", other));
    finish(store.applyTxn(txnRequest({ success: puts }), next(), term));
    finish(store.applyLeaseRevoke(other.lease, next(), term));

    const steps = store.applyLeaseRevoke(lease, next(), term);
    for (let step = 0; step < 5; step++) steps.next();
    assert.equal(count(), 180);
    finish(steps);
    assert.equal(count(), 0);
  });

  it("returns all previous values, and keeps most of them in wire format", async () => {
    const { store, next } = await inMemory(0);
    const expected = keysOf(finish(decodedRange(store, rangeRequest("k", "l"))));
    const response = finish(store.applyDeleteRange(deleteRequest("k", "l", { prevKv: true }), next(), term));
    assert.ok(response.prevKvs.length < keyCount / 2);

    const header = { prefix: bytes(""), revision: 4, raftTerm: 1 };
    const chunks = new ChunkWriter();
    finish(writeDeleteRangeChunks(chunks, header, response));
    for (const wire of [Buffer.concat(chunks.buffers), encodeDeleteRangeResponse(header, response)]) {
      assert.equal(keysOf({ kvs: fromBinary(DeleteRangeResponseSchema, wire).prevKvs }), expected);
    }
  });

  it("is not written at all if the stored keys contradict it", async (t) => {
    const { backend, dispose } = await backendsUnderTest["sqlite"]!();
    t.after(dispose);
    const tested = await new Subject(backend, 0).fill();
    tested.txn(ops.delete("k", "l"));

    const memtable = tested.store.seal()!;
    const rangeTombstones = memtable.rangeTombstones!.map((range) => ({ ...range, count: range.count - 1 }));
    await assert.rejects(backend.write({ ...memtable, rangeTombstones }), BackendCorruptError);
    assert.equal(backend.latestMetadata(name(0))?.version, 1);

    await backend.write(memtable);
    assert.equal(backend.latestMetadata(name(0))?.version, 0);
  });

  it("is not delivered in part if a compaction passes the watcher", async () => {
    const tested = await inMemory(0);
    tested.txn(ops.delete("k", "l"));
    tested.txn(ops.put("a"));
    const { hub, sink } = tested.watch();
    for (let step = 0; step < 5; step++) hub.stepCatchUp();

    tested.store.applyCompaction(5 as Revision, tested.next(), term);
    await tested.flush();
    await tested.backend.compact(5 as Revision);
    deliverAll(hub);
    assert.deepEqual(sink.take(), ["0: compacted 5"]);
  });

  it("leaves no previous value for a key that one transaction creates again and deletes", () => {
    const { store, put, remove, txn } = storeFixture([], { tombstoneBytesMax: 0 });
    put("a");
    remove("a", "b");
    txn({ success: [ops.txn({ success: [ops.put("a")] }), ops.txn({ success: [ops.delete("a")] })] });

    const [, deletion] = finish(store.changes(3 as Revision, 10, 1000)).versions;
    assert.equal(new VersionEvent(deletion!, store).prevKv, undefined);
  });

  it("is rolled back if its transaction encounters corruption", () => {
    const { backend, put, flush, txn, range } = storeFixture([], { tombstoneBytesMax: 0 });
    for (const key of "abcd") put(key);
    flush();
    const count = () => range("a", "z", { countOnly: true }).count;
    assert.equal(count(), 4);

    backend.versionAt = () => {
      throw new BackendCorruptError("file", "row", "injected");
    };
    const success = [ops.delete("b", "\0"), ops.put("c"), ops.range("a")];
    assert.throws(() => txn({ success }), BackendCorruptError);

    put("c");
    assert.equal(keysOf(range("b", "z")), "b c d");
    assert.equal(count(), 4);
    assert.deepEqual(flush()!.rangeTombstones, []);
  });
});

it("drains several queues from both ends without reading deleted rows again", async () => {
  const tested = await inMemory(Number.POSITIVE_INFINITY);
  const { backend, store } = tested;
  const scanPart = backend.scanPart.bind(backend);
  let rowsRead = 0;
  backend.scanPart = (span, options) => {
    const part = scanPart(span, options);
    rowsRead += part.rows.length;
    return part;
  };

  const consume = (queue: number, sortOrder: number, head: string) => {
    const request = rangeRequest(`k${queue}`, `k${queue + 1}`, { limit: 1, sortOrder });
    assert.equal(keysOf(finish(decodedRange(store, request))), head);
    tested.txn(ops.delete(head));
  };
  for (let i = 0; i < 100; i++) {
    for (const queue of [1, 2]) {
      consume(queue, SortOrder.ascend, name(1000 * queue + i));
      consume(queue, SortOrder.descend, name(1000 * queue + 999 - i));
    }
  }
  assert.ok(rowsRead < 450, `${rowsRead} rows were read for 400 items`);
});
