import assert from "node:assert/strict";
import { it } from "node:test";
import { fromBinaryKey, toBinaryKey } from "../../../../lib/binary-key.ts";
import { Prng } from "../../../../lib/testing/prng.ts";
import { KeySlots } from "./key-slots.ts";

for (const seed of [1, 2, 3]) {
  it(`numbers and sorts keys as a Map and a sort of strings do (seed ${seed})`, () => {
    const random = new Prng(seed);
    const parts = ["", "\0", "\xff", "a", "b", "/registry/".repeat(seed)];
    const slots = new KeySlots(1000);

    for (const keysMax of [1000, 0, 1, 300]) {
      const expected = new Map();
      while (expected.size < keysMax) {
        const key = Array.from({ length: random.below(8) }, () => random.pick(parts)).join("");
        if (!expected.has(key)) expected.set(key, expected.size);
        assert.equal(slots.slotOf(fromBinaryKey(key)), expected.get(key));
      }

      const sorted = Array.from(slots.sorted(), (slot) => toBinaryKey(slots.keyOf(slot)));
      assert.deepEqual(sorted, [...expected.keys()].sort());
      assert.equal(slots.keyBytes, sorted.join("").length);
      slots.clear();
    }
  });
}
