import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "./testing/fake-clock.ts";
import { forEachYielding, iterateYielding, YieldingQueue } from "./yielding-queue.ts";

const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

/** Each clock read advances time by 0.2 ms to simulate work. */
function slowClock(): FakeClock {
  const clock = new FakeClock();
  clock.costOfLookMs = 0.2;
  return clock;
}

describe("YieldingQueue", () => {
  it("processes a small input in one batch", () => {
    const clock = slowClock();
    const done: number[] = [];
    forEachYielding(numbers(0, 32), clock, (n) => done.push(n));
    assert.deepEqual(done, numbers(0, 32));
    assert.equal(clock.pendingTurns, 0);
  });

  it("yields to the event loop and processes each item once, in order", () => {
    const clock = slowClock();
    const done: number[] = [];
    const portions = new YieldingQueue<number>(clock, (n) => done.push(n));
    portions.add(numbers(0, 5000));
    assert.ok(done.length > 0 && done.length < 2000, `${done.length} at once`);
    portions.add(numbers(5000, 6000));
    let turns = 0;
    while (clock.pendingTurns > 0) {
      const before = done.length;
      clock.turn();
      turns++;
      assert.ok(done.length - before < 2000);
    }
    assert.deepEqual(done, numbers(0, 6000));
    assert.ok(turns >= 4, `${turns} turns`);
    assert.ok(portions.isEmpty);
  });

  it("returns unprocessed items from takeRemaining", () => {
    const clock = slowClock();
    const done: number[] = [];
    const portions = new YieldingQueue<number>(clock, (n) => done.push(n));
    portions.add(numbers(0, 5000));
    const rest = portions.takeRemaining();
    while (clock.pendingTurns > 0) clock.turn();
    assert.deepEqual([...done, ...rest], numbers(0, 5000));
    portions.add([7]);
    assert.equal(done.at(-1), 7);
  });

  it("continues after an exception and accepts items added by the callback", () => {
    const clock = slowClock();
    const done: number[] = [];
    const portions: YieldingQueue<number> = new YieldingQueue<number>(clock, (n) => {
      if (n === 1) throw new Error("one");
      if (n === 2) portions.add([9]);
      done.push(n);
    });
    assert.throws(() => portions.add([0, 1, 2, 3]), /one/);
    clock.turn();
    assert.deepEqual(done, [0, 2, 3, 9]);
  });
});

describe("iterateYielding", () => {
  it("yields to the event loop even if the consumer never waits", async () => {
    const clock = slowClock();
    const steps = numbers(0, 300).map((n) => (n % 100 === 0 ? undefined : { n }));
    const seen: number[] = [];
    let isOver = false;
    const all = (async () => {
      for await (const { n } of iterateYielding(steps, clock)) seen.push(n);
      isOver = true;
    })();
    let turns = 0;
    for (; !isOver; turns++) {
      const before = seen.length;
      // All microtasks run before the immediate fires.
      await new Promise((resolve) => setImmediate(resolve));
      assert.ok(seen.length - before < 50, `${seen.length - before} in one turn`);
      clock.turn();
    }
    await all;
    assert.deepEqual(
      seen,
      numbers(0, 300).filter((n) => n % 100 !== 0),
    );
    assert.ok(turns > 10, `${turns} turns`);
  });
});
