import assert from "node:assert/strict";
import { it } from "node:test";
import type { Steps } from "../../lib/steps.ts";
import { measure, runStep, runSteps } from "./text-stream.ts";

it("concurrent conversions share the time budget of an event-loop iteration", async () => {
  const stepsPerIteration = [0];
  let immediate = setImmediate(function count() {
    stepsPerIteration.unshift(0);
    immediate = setImmediate(count);
  });
  const step = () => {
    stepsPerIteration[0]!++;
    for (const endMs = performance.now() + 1; performance.now() < endMs;);
  };
  function* steps(): Steps<void> {
    step();
    yield;
    step();
  }
  await Promise.all(
    Array.from({ length: 80 }, (_, at) => (at % 2 === 0 ? runStep(step) : runSteps(steps()))),
  );
  clearImmediate(immediate);
  assert.ok(Math.max(...stepsPerIteration) <= 12, stepsPerIteration.join());
});

it("keeps the output of only a few of many concurrent measurements, and of a later one again", async () => {
  const measureOne = async () => {
    let runs = 0;
    const { length, parts } = await measure(function* () {
      runs++;
      for (let count = 0; count < 8; count++) yield new Uint8Array(100_000);
    });
    assert.deepEqual([length, Buffer.concat([...parts]).length], [800_000, 800_000]);
    return runs === 1 ? "kept" : "generated again";
  };

  const outcomes = await Promise.all(Array.from({ length: 20 }, measureOne));
  assert.ok(outcomes.filter((outcome) => outcome === "kept").length <= 3, outcomes.join());
  assert.equal(await measureOne(), "kept");
});
