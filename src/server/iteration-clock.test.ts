import assert from "node:assert/strict";
import { it } from "node:test";
import { IterationClock } from "./iteration-clock.ts";

it("reads the clock on the first calls of an iteration, then on every 64th", async () => {
  let reads = 0;
  const clock = new IterationClock({ monotonicMs: () => ++reads });
  const times = Array.from({ length: 129 }, () => clock.now());
  assert.deepEqual(times.slice(0, 5), [1, 2, 3, 4, 4]);
  assert.deepEqual(times.slice(62), [4, 4, ...new Array(64).fill(5), 6]);
  await Promise.resolve();
  assert.equal(clock.now(), 7);
});
