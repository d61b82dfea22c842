/** The `Clock` implementation on the system clock and this process's event loop. */
import type { Clock } from "../lib/clock.ts";
import { IoAwareTimer } from "../lib/io-aware-timer.ts";
import { TurnBudget } from "../lib/turn-budget.ts";

const loop: Pick<Clock, "monotonicMs" | "nextTurn"> = {
  monotonicMs: () => performance.now(),
  nextTurn: (callback) => {
    setImmediate(callback);
  },
};

export const systemClock: Clock = {
  ...loop,
  turnBudget: new TurnBudget(loop),
  wallMs: () => Date.now(),
  after: (delayMs, callback) => new IoAwareTimer(delayMs, callback).unref(),
};
