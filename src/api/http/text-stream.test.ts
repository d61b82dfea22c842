import assert from "node:assert/strict";
import { it } from "node:test";
import type { Steps } from "../../lib/steps.ts";
import { runStep, runSteps } from "./text-stream.ts";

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
