import assert from "node:assert/strict";
import { it } from "node:test";
import { KeySlots } from "./key-slots.ts";

it("separates keys with the same hash", () => {
  // About 29 pairs of this many keys share their 32 bits.
  const count = 500_000;
  const slots = new KeySlots(count);
  const key = new Uint32Array(1);
  const bytes = new Uint8Array(key.buffer);
  for (; key[0]! < count; key[0]!++) slots.slotOf(bytes);
  assert.equal(slots.count, count);
});
