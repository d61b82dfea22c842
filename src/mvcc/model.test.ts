/**
 * Compares the store with the naive etcd model on random histories, with randomly timed seals, backend
 * writes, compactions and crashes. A failure prints its seed; reproduce it with `MVCC_SEED=… MVCC_RUNS=1`.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { NaiveEtcd } from "../../test/support/model/naive-etcd.ts";
import { naiveHash } from "../../test/support/model/naive-hash.ts";
import type { Op } from "../../test/support/model/random-ops.ts";
import { RandomOps } from "../../test/support/model/random-ops.ts";
import { Random } from "../../test/support/random.ts";
import type { Backend } from "../backend/backend.ts";
import type { KeyValue, RangeRequest } from "../codec/kv.ts";
import { emptyRangeRequest } from "../codec/range.ts";
import { plainKeyValue } from "../codec/testing/plain.ts";
import { EtcdError } from "../errors/etcd-error.ts";
import { RangeResponseSchema } from "../gen/etcdserverpb/rpc_pb.ts";
import { toBinaryKey } from "../lib/binary-key.ts";
import type { Revision } from "../lib/ids.ts";
import type { Steps } from "../lib/steps.ts";
import { finish } from "../lib/steps.ts";
import { shareOf } from "../lib/testing/share.ts";
import { checkTxn } from "./check/check-txn.ts";
import type { MvccStore } from "./store.ts";
import { backendsUnderTest } from "./testing/backends.ts";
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
    case "revoke":
      return model.revoke(op.lease);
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

/** A range that was started and will be finished later, with its expected result. */
interface OpenRange {
  readonly steps: Steps<{ kvs: readonly KeyValue[] }>;
  readonly expected: unknown;
}

class Run {
  readonly #random: Random;
  readonly #model = new NaiveEtcd();
  readonly #tested: StoreUnderTest;
  readonly #generator: RandomOps;
  #open: OpenRange[] = [];

  constructor(seed: number, backend: Backend) {
    this.#random = new Random(seed);
    this.#generator = new RandomOps(this.#random);
    this.#tested = new StoreUnderTest(backend);
  }

  async run(): Promise<void> {
    for (let i = 0; i < opsPerRun; i++) {
      const op = this.#generator.next(this.#model);
      this.#step(op);
      await this.#perturb();
      if (i % 10 === 0) this.#checkAll();
    }
    this.#finishRanges(0);
    this.#checkAll();
  }

  #step(op: Op): void {
    const model = this.#model;
    const leases = new Set(model.leases);
    // While a transaction is being written, readers see the state before it.
    const before = model.revision;
    const expectedRead = plain(model.range(fullRange));
    const read = () => {
      assert.equal(this.#tested.store.revision, before);
      const { revision: _, ...actual } = finish(this.#tested.store.range(fullRange));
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
    if (random.chance(0.3)) this.#startRange();
    if (random.chance(0.15)) this.#finishRanges(random.below(3));
    if (random.chance(0.01)) {
      this.#finishRanges(0);
      tested.crash();
    }
  }

  #startRange(): void {
    const request = this.#generator.range(this.#model);
    const actual = runOnModel(this.#model, { kind: "range", request }) as { response?: { kvs: KeyValue[] } };
    if (actual.response === undefined) return;
    const steps = collect(this.#tested.store, request, this.#random.between(1, 3));
    this.#open.push({ steps, expected: plain(actual.response) });
    steps.next();
  }

  #finishRanges(keep: number): void {
    while (this.#open.length > keep) {
      const { steps, expected } = this.#open.shift()!;
      assert.deepEqual(plain(finish(steps)), expected, "a range that was held open");
    }
  }

  #checkAll(): void {
    const model = this.#model;
    const { store } = this.#tested;
    for (const lease of model.leases) {
      const keys = finish(store.keysOfLease(lease)).map(toBinaryKey);
      assert.deepEqual(keys, model.keysOfLease(lease), `keys of lease ${lease}`);
    }
    const revision = this.#random.between(Math.max(model.compactRevision, 1), model.revision) as Revision;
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
    let after = this.#random.between(Math.max(model.compactRevision, 1), model.revision) as Revision;
    const expected = model.changes.filter((change) => change.revision > after);
    const found: string[] = [];
    while (after < store.revision) {
      const slice = finish(store.changes(after, this.#random.between(1, 10), 200));
      assert.ok(slice.upTo > after, "a slice makes progress");
      for (const version of slice.versions) {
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
  const steps = store.encodedRange(request, batchRows, 1000);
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
