import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { IdleTimer } from "./idle-timer.ts";

function timerOn(clock: FakeClock): { timer: IdleTimer; firedAt: number[] } {
  const firedAt: number[] = [];
  const timer = new IdleTimer(clock, 100, () => firedAt.push(clock.monotonicMs()));
  return { timer, firedAt };
}

/** Advances time and runs event-loop iterations, as in a running process. */
async function pass(clock: FakeClock, ms: number): Promise<void> {
  for (let i = 0; i < ms; i++) {
    await clock.advance(1);
    clock.runIteration();
  }
}

describe("IdleTimer", () => {
  it("fires when there is no activity", async () => {
    const clock = new FakeClock();
    const { timer, firedAt } = timerOn(clock);
    timer.start();
    await pass(clock, 500);
    assert.deepEqual(firedAt, [100]);
  });

  it("restarts on each activity", async () => {
    const clock = new FakeClock();
    const { timer, firedAt } = timerOn(clock);
    timer.start();
    for (let i = 0; i < 10; i++) {
      await pass(clock, 90);
      timer.touch();
    }
    assert.deepEqual(firedAt, []);
    await pass(clock, 200);
    assert.deepEqual(firedAt, [1000]);
  });

  it("does not fire once stopped, and can be restarted", async () => {
    const clock = new FakeClock();
    const { timer, firedAt } = timerOn(clock);
    timer.start();
    await pass(clock, 50);
    timer.stop();
    await pass(clock, 200);
    timer.start();
    await pass(clock, 99);
    assert.deepEqual(firedAt, []);
    await pass(clock, 1);
    assert.deepEqual(firedAt, [350]);
  });

  it("lets a paused process read pending data before it fires", async () => {
    const clock = new FakeClock();
    const { timer, firedAt } = timerOn(clock);
    timer.start();
    // The process is paused, so the timeout elapses before anything can be read.
    await clock.advance(5_000);
    timer.touch();
    clock.runIteration();
    await pass(clock, 99);
    assert.deepEqual(firedAt, []);
    await pass(clock, 200);
    assert.deepEqual(firedAt, [5_100]);
  });
});
