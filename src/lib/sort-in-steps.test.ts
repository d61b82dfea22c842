import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sortInSteps } from "./sort-in-steps.ts";
import { finish } from "./steps.ts";
import { Prng } from "./testing/prng.ts";

describe("sortInSteps", () => {
  it("matches the built-in sort and is stable", () => {
    const seed = 7;
    const random = new Prng(seed);
    for (const length of [0, 1, 2048, 2049, 3 * 2048, 10_000]) {
      const items = Array.from({ length }, (_, at) => ({ at, key: random.below(500) }));
      const compare = (a: { key: number }, b: { key: number }) => a.key - b.key;
      const wanted = items.toSorted(compare);
      assert.deepEqual(finish(sortInSteps(items, compare)), wanted, `${length} items, seed ${seed}`);
      const texts = items.map(({ key }) => String(key));
      assert.deepEqual(finish(sortInSteps([...texts])), texts.toSorted(), `${length} strings, seed ${seed}`);
    }
  });

  it("bounds the number of comparisons per step", () => {
    let compared = 0;
    let most = 0;
    const items = Array.from({ length: 50_000 }, (_, at) => (at * 7919) % 50_000);
    const steps = sortInSteps(items, (a, b) => {
      compared++;
      return a - b;
    });
    for (let before = 0; !steps.next().done; before = compared) most = Math.max(most, compared - before);
    assert.ok(most > 0 && most <= 2048 * 11, `${most} comparisons`);
  });
});
