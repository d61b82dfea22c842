import assert from "node:assert/strict";
import { it } from "node:test";
import { type RangeRequest, SortOrder } from "../../../codec/kv.ts";
import { finish } from "../../../lib/steps.ts";
import { MvccStore } from "../store.ts";
import { backendsUnderTest } from "../testing/backends.ts";
import { decodedRange } from "../testing/decode.ts";
import { indexes, leaseId, putRequest, rangeRequest, term } from "../testing/requests.ts";

it("reads and measures ranges whose values are in the value file", async () => {
  const { backend, dispose } = await backendsUnderTest.sqlite!();
  const store = new MvccStore({ backend, leases: { has: () => true } });
  const next = indexes();
  const values: Uint8Array[] = [];
  const put = (i: number, bytes: number) => {
    values[i] = new Uint8Array(bytes).fill(i);
    store.applyPut(putRequest(`k${100 + i}`, "", { value: values[i], lease: leaseId(i % 2) }), next(), term);
  };
  for (let i = 0; i < 200; i++) put(i, 2000 + ((i * 7919) % 20_000));
  await backend.write(store.seal()!);
  store.dropSealed();
  // The overlay replaces most rows of the backend, so one batch takes rows from many backend reads.
  for (let i = 50; i < 200; i++) if (i % 15 !== 0) put(i, 10);
  const check = (options: Partial<RangeRequest>, expected: Uint8Array[]) => {
    const { kvs } = finish(decodedRange(store, rangeRequest("k", "l", options)));
    assert.equal(kvs.length, expected.length);
    for (const [i, { value }] of kvs.entries())
      assert.ok(Buffer.compare(value, expected[i]!) === 0, `row ${i}`);
  };
  check({}, values);
  check({ sortOrder: SortOrder.descend }, values.toReversed());
  for (const options of [{}, { limit: 77 }, { limit: 200 }, { keysOnly: true }, { revision: 150 }]) {
    const request = rangeRequest("k", "l", options);
    const { batches: _, ...totals } = finish(store.range(request));
    assert.deepEqual(finish(store.measureRange(request)), totals);
  }
  await dispose();
});

it("continues a range after each row that is too large to keep, in both directions", async () => {
  const { backend, dispose } = await backendsUnderTest.sqlite!();
  const store = new MvccStore({ backend, leases: { has: () => true } });
  const next = indexes();
  const rows = Array.from({ length: 12 }, (_, i) => ({
    key: `k${100 + i}`.padEnd(i % 3 === 1 ? 300_000 : 0, "k"),
    value: new Uint8Array(i % 3 === 2 ? 300_000 : 1).fill(i),
  }));
  const put = ({ key, value }: (typeof rows)[number]) =>
    store.applyPut(putRequest(key, "", { value }), next(), term);
  for (const row of rows) put(row);
  await backend.write(store.seal()!);
  store.dropSealed();
  put(rows[4]!);

  for (const sortOrder of [SortOrder.none, SortOrder.descend]) {
    const { kvs } = finish(decodedRange(store, rangeRequest("k", "l", { sortOrder })));
    const expected = sortOrder === SortOrder.none ? rows : rows.toReversed();
    assert.deepEqual(
      kvs.map(({ key, value }) => [key.length, value.length, value.at(-1)]),
      expected.map(({ key, value }) => [key.length, value.length, value.at(-1)]),
    );
  }
  await dispose();
});
