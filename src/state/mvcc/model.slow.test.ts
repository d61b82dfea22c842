/**
 * Compares the store with the naive etcd model on random histories, with randomly timed seals, backend
 * writes, compactions and crashes, and with long reads that overlap them. A failure prints its seed;
 * reproduce it with `MVCC_SEED=… MVCC_RUNS=1`.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { NaiveEtcd } from "../../../test/framework/model/naive-etcd.ts";
import { naiveHash } from "../../../test/framework/model/naive-hash.ts";
import type { Op } from "../../../test/framework/model/random-ops.ts";
import { RandomOps } from "../../../test/framework/model/random-ops.ts";
import { Random } from "../../../test/framework/random.ts";
import { EtcdError, hasReason } from "../../codec/errors/etcd-error.ts";
import { RangeResponseSchema } from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import type { KeyValue, RangeRequest, RequestOp } from "../../codec/kv.ts";
import { emptyRangeRequest } from "../../codec/range.ts";
import { plainKeyValue } from "../../codec/testing/plain.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { Revision } from "../../lib/ids.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import { finish } from "../../lib/steps.ts";
import { shareOf } from "../../lib/testing/share.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { checkTxn } from "./check/check-txn.ts";
import type { MvccStore } from "./store.ts";
import { backendsUnderTest } from "./testing/backends.ts";
import { decodedRange, decodedTxn } from "./testing/decode.ts";
import { ops, txnRequest } from "./testing/requests.ts";
import { StoreUnderTest } from "./testing/store-under-test.ts";

const firstSeed = Number(process.env["MVCC_SEED"] ?? 1);
const runs = Number(process.env["MVCC_RUNS"] ?? 12);
const opsPerRun = Number(process.env["MVCC_OPS"] ?? 250);

function runOnModel(model: NaiveEtcd, op: Op): unknown {
  try {
    return { response: modelResponse(model, op) };
  } catch (error) {
    if (error instanceof EtcdError) return { error: error.message };
    throw error;
  }
}

function modelResponse(model: NaiveEtcd, op: Op): unknown {
  switch (op.kind) {
    case "range":
      return model.range(op.request);
    case "put":
      return model.put(op.request);
    case "deleteRange":
      return model.deleteRange(op.request);
    case "txn":
      checkTxn(op.request, 128);
      return model.txn(op.request);
    case "compact":
      return model.compact(op.revision);
    case "grant":
      return model.grant(op.lease);
    case "revoke": {
      const firstKeys = model.revoke(op.lease);
      return { count: firstKeys.length, firstKeys };
    }
  }
}

/** Normalizes a value so that byte arrays compare by content, regardless of their underlying buffer. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${toBinaryKey(value)}`;
  if (Array.isArray(value)) return value.map(plain);
  if (value !== null && typeof value === "object") {
    return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, plain(inner)]));
  }
  return value;
}

/** A read that is finished after later operations. */
interface LongRead {
  readonly name: string;
  readonly steps: DiskSteps<unknown>;
  readonly expected: unknown;
  /** The oldest revision that the request reads. */
  readonly revision: number;
  /** The reads were expired by a compaction beyond `revision`, which is the only valid reason to fail. */
  mayFail?: boolean;
}

/** A transaction pauses after this many operations. */
const pauseOps = Array.from({ length: 32 }, () => ops.range("missing"));

class Run {
  readonly #random: Random;
  readonly #model = new NaiveEtcd();
  readonly #tested: StoreUnderTest;
  readonly #generator: RandomOps;
  readonly #open = new Set<LongRead>();

  constructor(seed: number, backend: Backend) {
    this.#random = new Random(seed);
    this.#generator = new RandomOps(this.#random);
    this.#tested = new StoreUnderTest(backend, seed);
  }

  async run(): Promise<void> {
    for (let i = 0; i < opsPerRun; i++) {
      const op = this.#generator.next(this.#model);
      this.#step(op);
      await this.#perturb();
      if (this.#random.chance(0.04)) await this.#overlapCompaction();
      if (i % 10 === 0) this.#checkAll();
    }
    this.#advanceReads(Number.POSITIVE_INFINITY);
    this.#checkAll();
  }

  /** Applies an operation. `pause` runs between its steps. */
  #step(op: Op, pause = () => {}): void {
    const model = this.#model;
    const leases = new Set(model.leases);
    // While a transaction is being written, readers see the state before it.
    const before = model.revision;
    const expectedRead = plain(model.range(fullRange));
    const read = () => {
      pause();
      assert.equal(this.#tested.store.revision, before);
      const { revision: _, ...actual } = finish(decodedRange(this.#tested.store, fullRange));
      assert.deepEqual(plain(actual), expectedRead);
      assert.deepEqual(plain(finish(collect(this.#tested.store, fullRange, 2))), expectedRead);
    };
    const expected = runOnModel(model, op);
    const actual = this.#tested.apply(op, leases, read);
    assert.deepEqual(plain(actual), plain(expected), `${op.kind} ${JSON.stringify(plain(op), bigints)}`);
    assert.equal(this.#tested.store.revision, model.revision);
    assert.equal(this.#tested.store.compactRevision, model.compactRevision);
  }

  async #perturb(): Promise<void> {
    const random = this.#random;
    const tested = this.#tested;
    if (random.chance(0.1)) tested.seal();
    if (random.chance(0.1)) await tested.write();
    if (random.chance(0.1)) await tested.drop();
    if (random.chance(0.05)) await tested.compactBackend();
    if (random.chance(0.05)) tested.store.evictUnusedRows();
    if (random.chance(0.15)) this.#startRead();
    if (random.chance(0.3)) this.#advanceReads(random.below(12));
    if (random.chance(0.01)) {
      this.#advanceReads(Number.POSITIVE_INFINITY);
      tested.crash();
    }
  }

  /**
   * Compacts in the overlay, and then flushes and removes versions under reads from before and after the
   * compaction.
   */
  async #overlapCompaction(): Promise<void> {
    const random = this.#random;
    const model = this.#model;
    const tested = this.#tested;
    this.#startRead();
    this.#step({ kind: "compact", revision: Math.max(1, model.revision - random.below(3)) });
    for (let i = random.below(3); i > 0; i--)
      this.#step({ kind: "put", request: this.#generator.put(model) });
    for (let i = 0; i < 3; i++) this.#startRead();
    this.#step({ kind: "put", request: this.#generator.put(model) });
    await tested.drop();
    tested.seal();
    await tested.write();
    if (random.chance(0.7)) this.#expireReads();
    // A transaction that writes has no pin. On the plain backend, the compaction completes within its first
    // pause.
    let compaction: Promise<void> | undefined;
    const put: RequestOp = { kind: "put", put: this.#generator.put(model) };
    const compact = () => {
      tested.dropWritten();
      compaction ??= tested.compactBackend();
    };
    const success = [this.#countOp(), put, ...pauseOps, this.#countOp()];
    this.#step({ kind: "txn", request: txnRequest({ success }) }, compact);
    compact();
    await compaction;
  }

  /**
   * As the server does when a compaction has waited too long. Only a hash may hold the compaction back after
   * that.
   */
  #expireReads(): void {
    const { compactRevision } = this.#model;
    const { store } = this.#tested;
    store.expireReads(compactRevision as Revision);
    for (const read of this.#open) read.mayFail ||= read.revision < compactRevision;
    if ([...this.#open].some(({ name }) => name === "hash")) return;
    assert.ok((store.pins.oldest ?? compactRevision) >= compactRevision, "a read holds back the compaction");
  }

  #readableRevision(): number {
    return this.#random.between(Math.max(this.#model.compactRevision, 1), this.#model.revision);
  }

  #countOp(): RequestOp {
    return { kind: "range", range: { ...fullRange, countOnly: true, revision: this.#readableRevision() } };
  }

  #startRead(): void {
    try {
      const read = this.#newRead();
      this.#open.add(read);
      this.#advance(read, 1);
    } catch (error) {
      // The model has rejected the request's revision.
      if (!hasReason(error, "compacted", "futureRev")) throw error;
    }
  }

  #newRead(): LongRead {
    const random = this.#random;
    const model = this.#model;
    const { store } = this.#tested;
    const request = this.#generator.range(model);
    const revision = request.revision > 0 ? request.revision : model.revision;
    const name = random.pick(["stream", "stream", "txn", "txn", "size", "hash", "hash", "level", "find"]);
    if (name === "stream") {
      const steps = collect(store, request, random.between(1, 3));
      return { name, revision, expected: model.range(request), steps };
    }
    if (name === "txn" || name === "size") {
      const count = this.#countOp() as RequestOp & { kind: "range" };
      const nested = ops.txn({ success: [{ kind: "range", range: request }, count] });
      const txn = txnRequest({ success: [...pauseOps, nested] });
      const expected = model.txn(txn);
      const read = { name, revision: Math.min(revision, count.range.revision) };
      if (name === "txn") return { ...read, expected, steps: decodedTxn(store.readTxn(txn)) };
      return { ...read, expected: undefined, steps: store.checkTxnResponseSize(txn) };
    }
    const at = this.#readableRevision();
    if (name === "hash") {
      const { revision, compactRevision } = model;
      const expected = { hash: naiveHash(model, at), hashRevision: at, compactRevision, revision };
      return { name, revision: at, expected, steps: store.hashByRevision(at) };
    }
    // The model has no such calls. The same call without interruptions is the reference.
    const span = { from: "", to: undefined };
    const start = (): Steps<unknown> =>
      name === "level"
        ? store.listLevel({ span, prefixLength: 0, separator: "/", limit: 99, count: true }, at)
        : store.findKeys({ span, substring: "b", limit: 99, scannedMax: 99 });
    return {
      name,
      revision: name === "level" ? at : model.revision,
      expected: finish(start()),
      steps: start(),
    };
  }

  #advanceReads(steps: number): void {
    for (const read of this.#open) this.#advance(read, steps);
  }

  #advance(read: LongRead, steps: number): void {
    const name = `${read.name} at revision ${read.revision}`;
    try {
      for (let i = 0; i < steps; i++) {
        const { done, value } = read.steps.next();
        if (!done) continue;
        this.#open.delete(read);
        assert.deepEqual(plain(value), plain(read.expected), name);
        return;
      }
    } catch (error) {
      if (!hasReason(error, "compacted")) throw error;
      this.#open.delete(read);
      assert.ok(read.mayFail, `${name} failed after a compaction at ${this.#model.compactRevision}`);
    }
  }

  #checkAll(): void {
    const model = this.#model;
    const { store } = this.#tested;
    for (const lease of model.leases) {
      const keys = finish(store.keysOfLease(lease)).map(toBinaryKey);
      assert.deepEqual(keys, model.keysOfLease(lease), `keys of lease ${lease}`);
    }
    const revision = this.#readableRevision() as Revision;
    // A long read must not have left a wrong count in a cache.
    const counts = txnRequest({ success: [this.#countOp(), this.#countOp()] });
    assert.deepEqual(finish(decodedTxn(store.readTxn(counts))), model.txn(counts));
    assert.equal(
      finish(store.hashByRevision(revision)).hash,
      naiveHash(model, revision),
      `hash at ${revision}`,
    );
    for (const [key, kv] of model.stateAt(revision)) {
      assert.deepEqual(plain(store.keyValueAt(key, revision)), plain(kv));
    }
    for (const [key, kv] of model.stateAt(model.revision)) {
      assert.deepEqual(plain(store.get(Uint8Array.from(key, (c) => c.charCodeAt(0)))), plain(kv));
    }
    this.#checkHistory();
  }

  /** From any uncompacted revision, `changes` must return all changes in order, in complete revisions. */
  #checkHistory(): void {
    const model = this.#model;
    const { store } = this.#tested;
    // Versions of the compact revision itself may have been removed if a later change in the same revision
    // superseded them.
    let after = this.#readableRevision() as Revision;
    const expected = model.changes.filter((change) => change.revision > after);
    const found: string[] = [];
    while (after < store.revision) {
      const slice = finish(store.changes(after, this.#random.between(1, 10), 200));
      assert.ok(slice.upTo > after, "a slice makes progress");
      for (const version of [slice.versions, ...(slice.rest ?? [])].flat()) {
        assert.ok(version.modRevision > after && version.modRevision <= slice.upTo);
        found.push(
          `${version.modRevision}.${version.sub} ${version.key} ${version.version} ${version.value}`,
        );
      }
      after = slice.upTo;
    }
    assert.deepEqual(
      found,
      expected.map(
        (change) => `${change.revision}.${change.sub} ${change.key} ${change.kv.version} ${change.kv.value}`,
      ),
    );
  }
}

function bigints(_: string, value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}

/** A range with a pause between any two of its batches. */
function* collect(
  store: MvccStore,
  request: RangeRequest,
  batchRows: number,
): Steps<{ kvs: readonly KeyValue[]; count: number; more: boolean }> {
  const steps = store.rangeBatches(request, { rows: batchRows, bytes: 1000 });
  const chunks: Uint8Array[] = [];
  let step = steps.next();
  for (;;) {
    yield;
    if (step.done) {
      const { kvs } = fromBinary(RangeResponseSchema, Buffer.concat(chunks));
      return { kvs: kvs.map(plainKeyValue), count: step.value.count, more: step.value.more };
    }
    if (step.value !== undefined) {
      assert.ok(step.value.rows > 0);
      chunks.push(step.value.bytes);
    }
    step = steps.next();
  }
}

const fullRange: RangeRequest = {
  ...emptyRangeRequest(),
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
};

for (const [name, createBackend] of Object.entries(backendsUnderTest)) {
  describe(`the store on the ${name} backend matches the naive etcd model`, () => {
    for (const seed of shareOf(Array.from({ length: runs }, (_, at) => firstSeed + at))) {
      it(`seed ${seed}`, async () => {
        const { backend, dispose } = await createBackend();
        await new Run(seed, backend).run();
        await dispose();
      });
    }
  });
}
