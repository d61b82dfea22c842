import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { KeyValue, RangeRequest } from "../../../codec/kv.ts";
import { SortOrder, SortTarget } from "../../../codec/kv.ts";
import { fromBinary } from "../../../codec/messages.ts";
import { finish } from "../../../lib/steps.ts";
import { decodedRange } from "../testing/decode.ts";
import { keysOf, storeFixture } from "../testing/fixture.ts";
import { leaseId, rangeRequest, text } from "../testing/requests.ts";

/**
 * Creates a=3 (revision 2), b=1 (3), c=2 (4 and 5, so version 2) and d=1 (6). Revisions up to 4 are in the
 * backend.
 */
function letters() {
  const fixture = storeFixture([leaseId(7)]);
  fixture.put("a", "3");
  fixture.put("b", "1", { lease: leaseId(7) });
  fixture.put("c", "0");
  fixture.flush();
  fixture.put("c", "2");
  fixture.put("d", "1");
  return fixture;
}

describe("a range", () => {
  it("covers one key, a span, or all keys from a key onward", () => {
    const { range } = letters();
    assert.equal(keysOf(range("b")), "b");
    assert.equal(keysOf(range("b", "d")), "b c");
    assert.equal(keysOf(range("b", "\0")), "b c d");
    assert.equal(keysOf(range("\0", "\0")), "a b c d");
    for (const rangeEnd of ["b", "a"]) {
      const { kvs, count, more } = range("b", rangeEnd);
      assert.deepEqual({ kvs, count, more }, { kvs: [], count: 0, more: false });
    }
  });

  it("has the store's revision in its header, whatever revision it reads", () => {
    const { range } = letters();
    assert.equal(range("a", "", { revision: 2 }).revision, 6);
  });

  it("treats a negative revision as the latest", () => {
    const { range } = letters();
    assert.equal(keysOf(range("a", "z", { revision: -5 })), "a b c d");
  });
});

describe("limit and count", () => {
  it("counts all keys of the span, regardless of limit and filters", () => {
    const { range } = letters();
    const limited = range("a", "z", { limit: 2 });
    assert.deepEqual([keysOf(limited), limited.count, limited.more], ["a b", 4, true]);
    const exact = range("a", "z", { limit: 4 });
    assert.deepEqual([exact.kvs.length, exact.count, exact.more], [4, 4, false]);
    const negative = range("a", "z", { limit: -1 });
    assert.deepEqual([negative.kvs.length, negative.more], [4, false]);
    const filtered = range("a", "z", { minModRevision: 5 });
    assert.deepEqual([keysOf(filtered), filtered.count, filtered.more], ["c d", 4, false]);
    const both = range("a", "z", { minModRevision: 3, limit: 2 });
    assert.deepEqual([keysOf(both), both.count, both.more], ["b c", 4, true]);
    const counted = range("a", "z", { countOnly: true, limit: 1, minModRevision: 99 });
    assert.deepEqual([counted.kvs.length, counted.count, counted.more], [0, 4, false]);
  });

  it("applies all four revision filters", () => {
    const { range } = letters();
    const keys = (options: Partial<RangeRequest>) => keysOf(range("a", "z", options));
    assert.equal(keys({ maxModRevision: 3 }), "a b");
    assert.equal(keys({ minModRevision: 3, maxModRevision: 5 }), "b c");
    assert.equal(keys({ minCreateRevision: 4 }), "c d");
    assert.equal(keys({ maxCreateRevision: 4 }), "a b c");
    assert.equal(keys({ maxModRevision: -1 }), "");
  });
});

describe("sorting", () => {
  const sorted = (sortTarget: number, sortOrder: number, options: Partial<RangeRequest> = {}) => {
    const result = letters().range("a", "z", { sortTarget, sortOrder, ...options });
    return `${keysOf(result)}${result.more ? " …" : ""}`;
  };

  it("sorts by key, version, revision or value, with ties in key order", () => {
    assert.equal(sorted(SortTarget.key, SortOrder.descend), "d c b a");
    assert.equal(sorted(SortTarget.version, SortOrder.ascend), "a b d c");
    assert.equal(sorted(SortTarget.version, SortOrder.descend), "c a b d");
    assert.equal(sorted(SortTarget.mod, SortOrder.descend), "d c b a");
    assert.equal(sorted(SortTarget.create, SortOrder.descend), "d c b a");
    assert.equal(sorted(SortTarget.value, SortOrder.ascend), "b d c a");
    assert.equal(sorted(SortTarget.value, SortOrder.descend), "a c b d");
  });

  it("applies the limit after sorting", () => {
    assert.equal(sorted(SortTarget.key, SortOrder.descend, { limit: 2 }), "d c …");
    assert.equal(sorted(SortTarget.value, SortOrder.ascend, { limit: 1 }), "b …");
    assert.equal(sorted(SortTarget.mod, SortOrder.descend, { limit: 1 }), "d …");
  });

  it("returns values that were not read until after the sort", () => {
    const { range } = letters();
    const { kvs } = range("a", "z", { sortTarget: SortTarget.mod, sortOrder: SortOrder.descend, limit: 3 });
    assert.deepEqual(
      kvs.map((kv) => text(kv.value)),
      ["1", "2", "1"],
    );
  });

  it("without a sort order, applies the limit first and then sorts ascending, as etcd does", () => {
    assert.equal(sorted(SortTarget.value, SortOrder.none), "b d c a");
    assert.equal(sorted(SortTarget.value, SortOrder.none, { limit: 2 }), "b c …");
    assert.equal(sorted(SortTarget.value, SortOrder.none, { limit: 2, minModRevision: 1 }), "b d …");
  });
});

describe("keys only", () => {
  it("omits values and keeps leases", () => {
    const { range } = letters();
    const [plain] = range("b", "", { keysOnly: true }).kvs;
    assert.deepEqual([plain!.value.length, plain!.lease, plain!.modRevision], [0, 7n, 3]);
    const [byValue] = range("b", "", { keysOnly: true, sortTarget: SortTarget.value }).kvs;
    assert.deepEqual([byValue!.value.length, byValue!.lease], [0, 7n]);
    assert.equal(range("b").kvs[0]!.lease, 7n);
  });
});

describe("many rows", () => {
  const count = 5000;
  const name = (i: number) => `k${String(i).padStart(5, "0")}`;
  function many() {
    const fixture = storeFixture();
    for (let i = 0; i < count; i++) fixture.put(name(i), String((i * 7919) % count).padStart(5, "0"));
    return fixture;
  }

  it("are read, sorted and counted in steps", () => {
    const { store } = many();
    const options: Partial<RangeRequest>[] = [
      {},
      { sortOrder: SortOrder.descend },
      { sortOrder: SortOrder.descend, sortTarget: SortTarget.value },
    ];
    for (const option of options) {
      const steps = decodedRange(store, rangeRequest("k", "l", option));
      let pauses = 0;
      let step = steps.next();
      for (; !step.done; step = steps.next()) pauses++;
      assert.ok(pauses >= count / 256 - 1, `${pauses} pauses`);
      const { kvs } = step.value;
      const expected = Array.from({ length: count }, (_, i) => (option.sortOrder ? count - 1 - i : i));
      const field = option.sortTarget ? (kv: KeyValue) => Number(text(kv.value)) : keyNumber;
      assert.deepEqual(kvs.map(field), expected);
    }
  });

  it("are sorted by revision or version as with a limit, in steps and within the memory", () => {
    const { store, put, flush, range } = many();
    flush();
    for (let i = 0; i < 700; i++) put(name((i * i * 31) % count), "x".repeat(i));

    for (const sortTarget of [SortTarget.create, SortTarget.mod, SortTarget.version]) {
      for (const option of [{}, { sortOrder: SortOrder.descend }, { keysOnly: true, minModRevision: 4000 }]) {
        const sorted = { sortTarget, ...option };
        assert.deepEqual(range("k", "l", sorted), range("k", "l", { ...sorted, limit: count }));
      }
    }

    const request = rangeRequest("k", "l", { sortTarget: SortTarget.mod });
    const batches = [...store.rangeBatches(request, { rows: 100, bytes: 5000 })];
    assert.ok(
      batches.every((batch) => batch === undefined || (batch.rows <= 100 && batch.bytes.length < 6000)),
    );
    assert.ok(batches.findIndex((batch) => batch !== undefined) >= count / 256);

    const short = { rows: 256, bytes: 1000, heldBytesMax: 100_000 };
    assert.throws(() => finish(store.range(request, short)), /needs more than 100000 bytes/);
  });

  it("are batched within the row limit", () => {
    const { store } = many();
    const batches = store.rangeBatches(rangeRequest("k", "l", { limit: 1001, keysOnly: true }), {
      rows: 100,
      bytes: 1_000_000,
    });
    const sizes: number[] = [];
    let step = batches.next();
    let expected = 0;
    for (; !step.done; step = batches.next()) {
      if (step.value === undefined) continue;
      const { kvs } = fromBinary("RangeResponse", step.value.bytes);
      for (const kv of kvs) assert.equal(keyNumber(kv), expected++);
      sizes.push(kvs.length);
    }
    assert.deepEqual(sizes, [...Array.from({ length: 10 }, () => 100), 1]);
    assert.deepEqual(step.value, { count, more: true, revision: store.revision });
  });

  it("are batched within the byte limit", () => {
    const { store } = many();
    const batches = store.rangeBatches(rangeRequest("k", "l", { sortOrder: SortOrder.descend }), {
      rows: 1000,
      bytes: 500,
    });
    let rows = 0;
    for (const batch of batches) {
      rows += batch?.rows ?? 0;
      assert.ok((batch?.rows ?? 0) <= 12);
    }
    assert.equal(rows, count);
  });

  it("are not read beyond the limit", () => {
    const { backend, store, flush } = many();
    flush();
    backend.reads.scan = 0;
    finish(decodedRange(store, rangeRequest("k", "l", { limit: 2 })));
    assert.equal(backend.reads.scan, 1);
    assert.equal(backend.reads.count, 5, "5,000 keys, 1,024 at a time");
  });
});

function keyNumber(kv: Pick<KeyValue, "key">): number {
  return Number(text(kv.key).slice(1));
}

describe("a sorted range with a limit", () => {
  const keyCount = 600;
  const valueAt = (index: number) => `${(index * 7919) % 100}`.padStart(1000, "0");

  for (const sortOrder of [SortOrder.ascend, SortOrder.descend]) {
    it(`holds few more rows than it returns, in order ${sortOrder}`, () => {
      const { put, range, store } = storeFixture();
      for (let index = 0; index < keyCount; index++) put(`k${10_000 + index}`, valueAt(index));

      const sorted = { sortTarget: SortTarget.value, sortOrder };
      const { kvs } = range("k", "l", sorted);
      for (const limit of [1, 20, 299, keyCount - 1, keyCount]) {
        const limited = range("k", "l", { ...sorted, limit });
        assert.equal(keysOf(limited), keysOf({ kvs: kvs.slice(0, limit) }));
        assert.deepEqual([limited.count, limited.more], [keyCount, limit < keyCount]);
      }

      let heldBytes = 0;
      const meter = (bytes: number) => {
        heldBytes += bytes;
        assert.ok(heldBytes < 200_000, `${heldBytes} bytes are held`);
      };
      finish(
        store.range(rangeRequest("k", "l", { ...sorted, limit: 20 }), { rows: 256, bytes: 1000, meter }),
      );
    });
  }
});
