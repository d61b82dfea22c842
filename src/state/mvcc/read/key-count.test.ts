import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { finish } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { MvccStore } from "../store.ts";
import { storeFixture } from "../testing/fixture.ts";
import { putRequest, rangeRequest, term } from "../testing/requests.ts";

const leases = { has: () => false };
const counted = (store: MvccStore) =>
  finish(store.range(rangeRequest("\0", "\0", { countOnly: true }))).count;

describe("the total key count", () => {
  for (let seed = 1; seed <= 20; seed++) {
    it(`matches a full count, including after a restart (seed ${seed})`, () => {
      const random = new Prng(seed);
      const { put, remove, txn, flush, backend, store } = storeFixture();
      const key = () => `k${random.below(30)}`;
      const flushAndReopen = () => {
        flush();
        assert.equal(new MvccStore({ backend, leases }).keyCount, counted(store), `seed ${seed}`);
      };
      // Half of the actions are puts.
      const actions: (() => unknown)[] = [
        ...Array(4).fill(() => put(key())),
        () => remove(key(), random.chance(0.3) ? key() : ""),
        () => txn({ success: ["x", "y", key()].map((name) => ({ kind: "put", put: putRequest(name) })) }),
        () => remove("x", "z"),
        flushAndReopen,
      ];

      for (let i = 0; i < 300; i++) {
        random.pick(actions)();
        assert.equal(store.keyCount, counted(store), `seed ${seed}`);
      }
    });
  }

  it("is recomputed during concurrent writes if the stored row is missing or stale", () => {
    const { put, store, backend, next } = storeFixture();
    for (let i = 0; i < 20_000; i++) put(`k${i}`);
    const withCount = store.seal()!;
    // Simulate writes by a binary that does not maintain the row, then by one that does, then again by one
    // that does not.
    backend.writeNow({ ...withCount, meta: [] });
    store.dropSealed();
    assert.equal(new MvccStore({ backend, leases }).keyCount, undefined);
    put("one more");
    backend.writeNow(store.seal()!);
    store.dropSealed();
    assert.equal(new MvccStore({ backend, leases }).keyCount, 20_001);
    put("and one");
    backend.writeNow({ ...store.seal()!, meta: [] });

    const again = new MvccStore({ backend, leases });
    assert.equal(again.keyCount, undefined);
    const steps = again.countKeys();
    let pauses = 0;
    for (; !steps.next().done; pauses++) again.applyPut(putRequest(`during ${pauses}`), next(), term);
    assert.ok(pauses > 0);
    assert.equal(again.keyCount, 20_002 + pauses);
    assert.equal(again.keyCount, counted(again));
  });
});
