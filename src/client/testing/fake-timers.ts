/**
 * A manual clock for the client, which has no `Clock` parameter because it uses only APIs that browsers have.
 */
import { FakeClock } from "../../lib/testing/fake-clock.ts";

/** Calls `run` with a clock that replaces `performance.now` and `setTimeout`. Network I/O remains real. */
export async function withFakeTimers(run: (clock: FakeClock) => Promise<void>): Promise<void> {
  const clock = new FakeClock();
  const { setTimeout, clearTimeout } = globalThis;
  const { now } = performance;
  clock.pause(Math.ceil(performance.now()));
  performance.now = () => clock.monotonicMs();
  Object.assign(globalThis, {
    setTimeout: (callback: () => void, delayMs = 0) => ({
      ...clock.after(delayMs, callback),
      unref() {
        return this;
      },
    }),
    clearTimeout: (timer?: NodeJS.Timeout & { cancel?(): void }) =>
      timer?.cancel ? timer.cancel() : clearTimeout(timer),
  });
  try {
    await run(clock);
  } finally {
    performance.now = now;
    Object.assign(globalThis, { setTimeout, clearTimeout });
  }
}
