import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { LeaseClock } from "./lease-clock.ts";

const tickMs = 100;

function setUp() {
  const clock = new FakeClock();
  const log = { stalled: false };
  const leaseClock = new LeaseClock({ clock, tickMs, isLogStalled: () => log.stalled });
  const pass = (ms: number) => {
    for (let passed = 0; passed < ms; passed += tickMs) {
      clock.pause(tickMs);
      leaseClock.tick();
    }
  };
  return { clock, log, leaseClock, pass };
}

describe("LeaseClock", () => {
  it("follows real time even if ticks are late", () => {
    const { clock, leaseClock, pass } = setUp();
    pass(10_000);
    assert.equal(leaseClock.nowMs(), 10_000);
    for (let i = 0; i < 10; i++) {
      clock.pause(3 * tickMs);
      leaseClock.tick();
    }
    assert.equal(leaseClock.nowMs(), 13_000);
  });

  it("follows real time in a process that runs only every 1.9 s", () => {
    const { clock, leaseClock } = setUp();
    for (let i = 0; i < 10; i++) {
      clock.pause(1_900);
      leaseClock.tick();
    }
    assert.equal(leaseClock.nowMs(), 19_000);
  });

  it("excludes a process pause, even before the next tick", () => {
    const { clock, leaseClock, pass } = setUp();
    pass(1_000);
    clock.pause(3_600_000);
    assert.equal(leaseClock.nowMs(), 1_100);
    pass(1_000);
    assert.equal(leaseClock.nowMs(), 2_100);
  });

  it("pauses while the log confirms no renewal", () => {
    const { log, leaseClock, pass } = setUp();
    pass(1_000);
    log.stalled = true;
    pass(tickMs);
    const pausedAtMs = leaseClock.nowMs();
    pass(60_000);
    assert.equal(leaseClock.nowMs(), pausedAtMs);
    log.stalled = false;
    pass(tickMs);
    pass(1_000);
    assert.equal(leaseClock.nowMs(), pausedAtMs + 1_000);
  });
});
