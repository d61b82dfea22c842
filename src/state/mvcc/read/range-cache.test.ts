import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { RangeResponseSchema } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import type { RangeRequest } from "../../../codec/kv.ts";
import type { ByteLimit } from "../../../lib/byte-limit.ts";
import { finish } from "../../../lib/steps.ts";
import { MvccStore } from "../store.ts";
import { PlainBackend } from "../testing/plain-backend.ts";
import { deleteRequest, indexes, putRequest, rangeRequest, term, text } from "../testing/requests.ts";

const name = (i: number) => `k${String(i).padStart(6, "0")}`;

/** A store whose backend has `count` keys with values of 100 bytes. */
function filled(count: number, rowCacheBytes: ByteLimit) {
  const backend = new PlainBackend();
  const store = new MvccStore({ backend, leases: { has: () => false }, rowCacheBytes });
  const next = indexes();
  const put = (key: string, value = "x".repeat(100)) => store.applyPut(putRequest(key, value), next(), term);
  const remove = (key: string) => finish(store.applyDeleteRange(deleteRequest(key), next(), term));
  for (let i = 0; i < count; i++) put(name(i));
  backend.writeNow(store.seal()!);
  store.dropSealed();
  const read = (from: string, to: string, options: Partial<RangeRequest> = {}) => {
    backend.reads.scan = 0;
    const steps = store.rangeBatches(rangeRequest(from, to, options), { rows: 50, bytes: 64 * 1024 });
    const chunks: Uint8Array[] = [];
    for (;;) {
      const step = steps.next();
      if (step.done) {
        const { kvs } = fromBinary(RangeResponseSchema, Buffer.concat(chunks));
        return { keys: kvs.map((kv) => text(kv.key)), kvs, scans: backend.reads.scan, ...step.value };
      }
      if (step.value) chunks.push(step.value.bytes);
    }
  };
  return { store, put, remove, read };
}

describe("a range of many keys", () => {
  it("meters the rows that it has read but not yet returned", () => {
    let meteredBytes = 0;
    let peakBytes = 0;
    const steps = filled(600, 0).store.rangeBatches(rangeRequest("k", "l"), {
      rows: 50,
      bytes: 1000,
      meter: (bytes) => {
        meteredBytes += bytes;
      },
    });
    for (const _ of steps) peakBytes = Math.max(peakBytes, meteredBytes);
    assert.ok(peakBytes >= 1000, `${peakBytes} bytes`);
    assert.equal(meteredBytes, 0);
  });

  it("is cached once the limit is raised, and evicted once it is lowered", () => {
    let limitBytes = 1_000;
    const { store, read } = filled(600, () => limitBytes);
    limitBytes = 10_000_000;
    read("k", "l");
    store.dropCaches();
    assert.equal(read("k", "l").scans, 0);

    limitBytes = 1_000;
    store.dropCaches();
    assert.ok(read("k", "l").scans > 0);
  });

  it("is read from the backend only once, despite later writes", () => {
    const { put, remove, read } = filled(600, 10_000_000);
    const first = read("k", "l");
    assert.equal(first.count, 600);
    assert.ok(first.scans > 0);
    put(name(200), "changed");
    put(`${name(200)} more`);
    remove(name(201));
    const again = read(name(100), name(500));
    assert.equal(again.scans, 0);
    assert.equal(again.count, 400);
    assert.deepEqual(again.keys.slice(99, 103), [name(199), name(200), `${name(200)} more`, name(202)]);
    assert.equal(text(again.kvs[100]!.value), "changed");
    assert.equal(again.kvs[100]!.version, 2n);
    const limited = read(name(150), name(500), { limit: 100 });
    assert.deepEqual([limited.scans, limited.keys.length, limited.count, limited.more], [0, 100, 350, true]);
  });

  it("is not read again for an earlier revision", () => {
    const { store, put, remove, read } = filled(600, 10_000_000);
    const { revision } = store;
    const { kvs } = read("k", "l");
    put(name(200), "changed");
    put(`${name(200)} more`);
    remove(name(201));
    const again = read("k", "l", { revision });
    assert.deepEqual([again.scans, again.kvs], [0, kvs]);
  });

  it("is scanned for an earlier revision, if undoing the changes would copy many large values", () => {
    const { store, put, read } = filled(50, 10_000_000);
    read("k", "l");
    for (let i = 0; i < 50; i++) put(name(i), "x".repeat(50_000));
    const { revision } = store;
    for (let i = 0; i < 50; i++) put(name(i));
    const { kvs, scans } = read("k", "l", { revision, limit: 1 });
    assert.deepEqual([kvs[0]!.value.length, scans > 0], [50_000, true]);
  });

  it("retains little more memory than the rows that it returns", () => {
    const { store, put } = filled(600, 10_000_000);
    const { revision } = finish(store.range(rangeRequest("k", "l")));
    put(name(1));
    const [row] = finish(store.range(rangeRequest("k", "l", { revision, limit: 1 }))).batches;
    assert.ok(row!.buffer.byteLength < 1000, `${row!.buffer.byteLength} bytes`);
  });

  it("keeps the cache within its limit, and still gets hits on ranges larger than the cache", () => {
    const { store, read } = filled(600, 60_000);
    const cold = read("k", "l").scans;
    for (let i = 0; i < 10; i++) read("k", "l");
    assert.ok(store.rowBytes > 40_000 && store.rowBytes <= 60_000, `${store.rowBytes} bytes`);
    assert.ok(read("k", "l").scans < cold);
  });

  it("is evicted when it has not been read recently", () => {
    const { store, read } = filled(200, 10_000_000);
    read("k", "l");
    read("k", "l");
    assert.equal(store.evictUnusedRows(), false);
    assert.equal(read("k", "l").scans, 0);
    assert.equal(store.evictUnusedRows(), false);
    assert.equal(store.evictUnusedRows(), true);
    assert.equal(store.rowBytes, 0);
    assert.ok(read("k", "l").scans > 0);
  });
});
