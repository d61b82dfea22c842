/** The `Clock` implementation on the system clock and this process's event loop. */
import type { Clock } from "../lib/clock.ts";
import { IoAwareTimer } from "../lib/io-aware-timer.ts";
import { IterationBudget } from "../lib/iteration-budget.ts";

const loop: Pick<Clock, "monotonicMs" | "nextIteration"> = {
  monotonicMs: () => performance.now(),
  nextIteration: (callback) => {
    setImmediate(callback);
  },
};

export const systemClock: Clock = {
  ...loop,
  iterationBudget: new IterationBudget(loop),
  wallMs: () => Date.now(),
  after: (delayMs, callback) => new IoAwareTimer(delayMs, callback).unref(),
};
