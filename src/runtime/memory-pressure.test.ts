import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { collectUnderPressure } from "./memory-pressure.ts";

const MiB = 1024 * 1024;

/** Counts the collections in 5 s in which `garbageMiB` is freed and allocated in turn. A blocking collection takes 50 ms. */
async function collectionsAt(usedMiB: number, garbageMiB = 10) {
  const clock = new FakeClock();
  const counts = { concurrent: 0, blocking: 0 };
  let polls = 0;
  const memory = {
    anonymousBytes: () => (usedMiB - (polls++ % 2) * garbageMiB) * MiB,
    collectSoon: () => void counts.concurrent++,
    collectNow: () => {
      counts.blocking++;
      clock.pause(50);
    },
  };
  const running = collectUnderPressure({ limitBytes: 128 * MiB, collectAboveBytes: 80 * MiB }, memory, clock);
  while (clock.monotonicMs() < 5_000) await clock.advance(10);
  running.stop();
  assert.equal(clock.pendingTimers, 0);
  return counts;
}

describe("collectUnderPressure", () => {
  it("does nothing below the threshold, and does not block just above it", async () => {
    assert.deepEqual(await collectionsAt(79), { concurrent: 0, blocking: 0 });
    const { concurrent, blocking } = await collectionsAt(81);
    assert.ok(concurrent > 0 && blocking === 0, `${concurrent} and ${blocking}`);
  });

  it("does not repeat a collection while memory stays constant", async () => {
    assert.deepEqual(await collectionsAt(120, 0), { concurrent: 0, blocking: 1 });
  });

  it("blocks near the limit, for at most half of the time", async () => {
    const { blocking } = await collectionsAt(120);
    assert.ok(blocking >= 20 && blocking <= 51, `${blocking} collections`);
  });
});
