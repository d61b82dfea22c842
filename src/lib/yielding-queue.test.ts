import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "./testing/fake-clock.ts";
import { forEachYielding, iterateYielding, YieldingQueue } from "./yielding-queue.ts";

const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

/** Each clock read advances time by 0.2 ms to simulate work. */
function slowClock(): FakeClock {
  const clock = new FakeClock();
  clock.readCostMs = 0.2;
  return clock;
}

describe("YieldingQueue", () => {
  it("processes a small input in one batch", () => {
    const clock = slowClock();
    const done: number[] = [];
    forEachYielding(numbers(0, 32), clock, (n) => done.push(n));
    assert.deepEqual(done, numbers(0, 32));
    assert.equal(clock.pendingCallbacks, 0);
  });

  it("yields directly after an item that waited for the disk", () => {
    const clock = new FakeClock();
    const done: number[] = [];
    forEachYielding(numbers(0, 20), clock, (n) => {
      done.push(n);
      if (n === 2) clock.iterationBudget.recordSlowCall(clock.monotonicMs() - 10);
    });
    assert.deepEqual(done, [0, 1, 2]);
  });

  it("yields to the event loop and processes each item once, in order", () => {
    const clock = slowClock();
    const done: number[] = [];
    const queue = new YieldingQueue<number>(clock, (n) => done.push(n));
    queue.add(numbers(0, 5000));
    assert.ok(done.length > 0 && done.length < 2000, `${done.length} at once`);
    queue.add(numbers(5000, 6000));
    let iterations = 0;
    while (clock.pendingCallbacks > 0) {
      const before = done.length;
      clock.runIteration();
      iterations++;
      assert.ok(done.length - before < 2000);
    }
    assert.deepEqual(done, numbers(0, 6000));
    assert.ok(iterations >= 4, `${iterations} iterations`);
    assert.ok(queue.isEmpty);
  });

  it("returns unprocessed items from takeRemaining", () => {
    const clock = slowClock();
    const done: number[] = [];
    const queue = new YieldingQueue<number>(clock, (n) => done.push(n));
    queue.add(numbers(0, 5000));
    const rest = queue.takeRemaining();
    while (clock.pendingCallbacks > 0) clock.runIteration();
    assert.deepEqual([...done, ...rest], numbers(0, 5000));
    queue.add([7]);
    assert.equal(done.at(-1), 7);
  });

  it("continues after an exception and accepts items added by the callback", () => {
    const clock = slowClock();
    const done: number[] = [];
    const queue: YieldingQueue<number> = new YieldingQueue<number>(clock, (n) => {
      if (n === 1) throw new Error("one");
      if (n === 2) queue.add([9]);
      done.push(n);
    });
    assert.throws(() => queue.add([0, 1, 2, 3]), /one/);
    clock.runIteration();
    assert.deepEqual(done, [0, 2, 3, 9]);
  });
});

describe("iterateYielding", () => {
  it("yields to the event loop even if the consumer never waits", async () => {
    const clock = slowClock();
    const steps = numbers(0, 300).map((n) => (n % 100 === 0 ? undefined : { n }));
    const seen: number[] = [];
    let isDone = false;
    const all = (async () => {
      for await (const { n } of iterateYielding(steps, clock)) seen.push(n);
      isDone = true;
    })();
    let iterations = 0;
    for (; !isDone; iterations++) {
      const before = seen.length;
      // All microtasks run before the immediate fires.
      await new Promise((resolve) => setImmediate(resolve));
      assert.ok(seen.length - before < 50, `${seen.length - before} in one iteration`);
      clock.runIteration();
    }
    await all;
    assert.deepEqual(
      seen,
      numbers(0, 300).filter((n) => n % 100 !== 0),
    );
    assert.ok(iterations > 10, `${iterations} iterations`);
  });
});
