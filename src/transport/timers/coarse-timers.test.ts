import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { FakeTimerHost } from "../testing/fake-timer-host.ts";
import { CoarseTimers, type TimerEntry } from "./coarse-timers.ts";

function resolutionFor(delayMs: number): number {
  if (delayMs < 1_000) return 8;
  if (delayMs < 60_000) return 128;
  if (delayMs < 3_600_000) return 1_024;
  return 16_384;
}

describe("CoarseTimers", () => {
  it("fires once, never early, and at most one resolution step late", () => {
    const seed = randomSeed();
    const prng = new Prng(seed);
    const random = (below: number) => prng.below(below);
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    const fired: string[] = [];
    let expected = 0;
    for (let index = 0; index < 2_000; index++) {
      const delayMs = random(random(2) === 0 ? 2_000 : 7_200_000);
      const dueMs = host.nowMs + delayMs;
      const resolutionMs = resolutionFor(delayMs);
      const entry: TimerEntry = timers.arm(delayMs, {
        onTimer() {
          fired.push(`${index}`);
          assert.ok(host.nowMs >= dueMs, `seed ${seed}: early`);
          assert.ok(
            host.nowMs <= dueMs + resolutionMs + 1,
            `seed ${seed}: late by ${host.nowMs - dueMs} of ${delayMs}`,
          );
          entry.cancel();
        },
      });
      if (random(3) === 0) entry.cancel();
      else expected++;
      if (random(10) === 0) host.advanceTo(host.nowMs + random(500));
    }
    host.advanceTo(host.nowMs + 8_000_000);
    assert.equal(fired.length, expected, `seed ${seed}`);
    assert.equal(new Set(fired).size, expected, `seed ${seed}`);
    assert.equal(timers.size, 0);
  });

  it("disarms the runtime timer when no entries remain", () => {
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    timers.arm(100, { onTimer() {} }).cancel();
    timers.arm(50_000, { onTimer() {} }).cancel();
    host.advanceTo(10_000);
    assert.equal(host.isArmed, false);
    assert.ok(host.sleeps <= 2);
  });

  it("allows re-arming from a callback", () => {
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    let rounds = 0;
    const again = {
      onTimer() {
        if (++rounds < 5) timers.arm(100, again);
      },
    };
    timers.arm(100, again);
    host.advanceTo(3_000);
    assert.equal(rounds, 5);
  });

  it("yields to the event loop when many entries are due", () => {
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    let fired = 0;
    for (let index = 0; index < 2_500; index++) timers.arm(10, { onTimer: () => fired++ });
    host.advanceTo(1_016);
    assert.equal(fired, 1_000);
    host.advanceTo(1_018);
    assert.equal(fired, 2_500);
  });

  it("continues after a callback throws", () => {
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    let fired = 0;
    const thrower = {
      onTimer() {
        throw new Error("a bug");
      },
    };
    timers.arm(10, { onTimer: () => fired++ });
    timers.arm(10, thrower);
    timers.arm(100, { onTimer: () => fired++ });
    assert.throws(() => host.advanceTo(1_050), /a bug/);
    host.advanceTo(2_000);
    assert.equal(fired, 2);
    assert.equal(timers.size, 0);
  });

  it("supports delays beyond the runtime's timer limit", () => {
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    let fired = false;
    timers.arm(2 ** 33, {
      onTimer() {
        fired = true;
      },
    });
    host.advanceTo(2 ** 32);
    assert.equal(fired, false);
    host.advanceTo(2 ** 33 + 100_000);
    assert.equal(fired, true);
  });
});
