import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { DeadlineHeap, type HeapEntry } from "./deadline-heap.ts";

/** Applies random operations to a heap and to a list, and compares them. */
function compareWithList(seed: number): void {
  const random = new Prng(seed);
  const heap = new DeadlineHeap<number>();
  const entries: HeapEntry<number>[] = [];

  for (let step = 0; step < 300; step++) {
    const action = random.below(5);
    if (action < 3 || entries.length === 0) {
      entries.push(heap.add(random.below(50), step));
    } else if (action === 3) {
      heap.rekey(random.pick(entries), random.below(50));
    } else {
      heap.remove(entries.splice(random.below(entries.length), 1)[0]!);
    }

    const earliest = Math.min(...entries.map((entry) => entry.keyMs));
    assert.equal(heap.size, entries.length, `seed ${seed}`);
    if (entries.length > 0) assert.equal(heap.head?.keyMs, earliest, `seed ${seed}, step ${step}`);
  }

  const drained: number[] = [];
  while (heap.head !== undefined) {
    drained.push(heap.head.keyMs);
    heap.remove(heap.head);
  }
  assert.deepEqual(
    drained,
    entries.map((entry) => entry.keyMs).sort((a, b) => a - b),
    `seed ${seed}`,
  );
}

describe("DeadlineHeap", () => {
  it("matches a sorted list under random adds, rekeys and removals", () => {
    for (let seed = 1; seed <= 100; seed++) compareWithList(seed);
  });

  it("rejects an entry that is not in the heap", () => {
    const heap = new DeadlineHeap<string>();
    const entry = heap.add(1, "a");
    heap.remove(entry);
    assert.equal(entry.index, -1);
    assert.throws(() => heap.remove(entry), /not in this heap/);
    assert.throws(() => heap.rekey(new DeadlineHeap<string>().add(1, "b"), 2), /not in this heap/);
  });
});
