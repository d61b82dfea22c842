import assert from "node:assert/strict";
import { it } from "node:test";
import { orderByRank } from "./order-by-rank.ts";
import { finish } from "./steps.ts";
import { Prng } from "./testing/prng.ts";

it("orders ranks of any spread as a stable sort does", () => {
  const random = new Prng(1);
  for (const spread of [1, 2, 1024, 1025, 2 ** 20 + 1, 2 ** 33, 2 ** 52]) {
    for (const length of [0, 1, 2, 300]) {
      const lowest = random.pick([0, 1, 2 ** 40]);
      const rankAt = () =>
        lowest + random.pick([0, spread - 1, Math.floor((random.below(1e6) / 1e6) * spread)]);
      const ranks = Array.from({ length }, rankAt);

      for (const sign of [1, -1]) {
        const expected = [...ranks.keys()].sort((a, b) => sign * (ranks[a] - ranks[b]));
        assert.deepEqual([...finish(orderByRank(ranks, sign < 0))], expected, `spread ${spread}`);
      }
    }
  }
});

it("pauses in each pass over many ranks", () => {
  const ranks = Array.from({ length: 100_000 }, (_, at) => at % 7);
  assert.ok([...orderByRank(ranks, false)].length >= 15);
});
