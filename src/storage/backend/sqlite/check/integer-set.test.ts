import assert from "node:assert/strict";
import { it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import { IntegerSet } from "./integer-set.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);

for (const [name, first, spread] of [
  ["dense", 60_000, 15_000],
  ["sparse", 2 ** 40, 2 ** 22],
] as const) {
  it(`agrees with a Set on ${name} integers (seed ${seed})`, () => {
    const random = new Prng(seed);
    const set = new IntegerSet();
    const expected = new Set<number>();
    for (let i = 0; i < 12_000; i++) {
      const integer = first + random.below(spread);
      set.add(integer);
      expected.add(integer);
    }

    const probes = [...expected].flatMap((integer) => [integer, integer + 1, integer + 2 ** 32]);
    const wrong = probes.filter((integer) => set.has(integer) !== expected.has(integer));
    assert.deepEqual(wrong, []);

    const sorted = [...expected].sort((a, b) => a - b);
    const visited: number[] = [];
    for (const integer of set) {
      visited.push(integer);
      if (integer % 3 === 0) set.delete(integer);
    }
    assert.deepEqual(visited, sorted);

    set.delete(first - 1);
    assert.deepEqual(
      [...set],
      sorted.filter((integer) => integer % 3 !== 0),
    );
  });
}
