import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "./testing/fake-clock.ts";
import { YieldingQueue } from "./yielding-queue.ts";

describe("IterationBudget", () => {
  it("starts at the first check and resets in the next iteration", () => {
    const clock = new FakeClock();
    clock.pause(100);
    assert.equal(clock.iterationBudget.isOver(), false);
    clock.pause(4);
    assert.equal(clock.iterationBudget.leftMs(), 1);
    clock.pause(1);
    assert.equal(clock.iterationBudget.isOver(), true);
    clock.runIteration();
    assert.equal(clock.iterationBudget.isOver(), false);
  });

  it("is shared by all work in an iteration, and every queue makes progress", () => {
    const clock = new FakeClock();
    const done = [0, 0, 0];
    const all = done.map((_, index) => {
      return new YieldingQueue<number>(clock, (ms) => {
        done[index]!++;
        clock.pause(ms);
      });
    });
    const items = new Array<number>(200).fill(0.1);
    const startMs = clock.monotonicMs();
    for (const queue of all) queue.add(items);
    // The first queue uses up the budget. The others yield after their first batch of 32.
    assert.ok(done[0]! > 50 && done[0]! < 100, `${done}`);
    assert.deepEqual(done.slice(1), [32, 32]);
    assert.ok(clock.monotonicMs() - startMs < 16);
    for (let iterations = 0; clock.pendingCallbacks > 0; iterations++) {
      assert.ok(iterations < 20);
      clock.runIteration();
    }
    assert.deepEqual(done, [200, 200, 200]);
  });
});
