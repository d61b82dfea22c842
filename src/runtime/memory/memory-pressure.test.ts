import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { noteGarbage, PressureCollector } from "./memory-pressure.ts";

const MiB = 1024 * 1024;

/**
 * Simulates 5 s of a process that allocates `garbageMiB` per 10 ms on top of `liveMiB`. A blocking collection
 * takes 100 ms.
 */
async function simulate(liveMiB: number, garbageMiB: number) {
  const clock = new FakeClock();
  const result = { concurrent: 0, blocking: 0, peakMiB: 0 };
  let usedMiB = liveMiB;
  const memory = {
    anonymousBytes: () => usedMiB * MiB,
    collectSoon: () => void result.concurrent++,
    collectNow: () => {
      result.blocking++;
      usedMiB = liveMiB;
      clock.pause(100);
    },
  };
  const running = new PressureCollector({
    readLimits: () => ({ limitBytes: 128 * MiB, collectAboveBytes: 80 * MiB }),
    memory,
    clock,
  });
  while (clock.monotonicMs() < 5_000) {
    usedMiB += garbageMiB;
    result.peakMiB = Math.max(result.peakMiB, usedMiB);
    await clock.advance(10);
  }
  running.stop();
  assert.equal(clock.pendingTimers, 0);
  return result;
}

describe("PressureCollector", () => {
  it("does nothing below the threshold, and does not block just above it", async () => {
    assert.deepEqual(await simulate(79, 0), { concurrent: 0, blocking: 0, peakMiB: 79 });
    assert.deepEqual(await simulate(81, 0), { concurrent: 1, blocking: 0, peakMiB: 81 });
  });

  function start(usedMiB: number, liveMiB: number) {
    const clock = new FakeClock();
    const seen = { usedMiB, collections: 0 };
    const memory = {
      anonymousBytes: () => seen.usedMiB * MiB,
      collectSoon() {},
      collectNow() {
        seen.collections++;
        seen.usedMiB = liveMiB;
        clock.pause(10);
      },
    };
    const readLimits = () => ({ limitBytes: 128 * MiB, collectAboveBytes: 80 * MiB });
    return { clock, seen, running: new PressureCollector({ readLimits, memory, clock }) };
  }

  it("collects between two batches of work, before any timer runs", () => {
    const { clock, seen, running } = start(100, 50);
    clock.iterationBudget.isOver();
    running.stop();
    assert.equal(seen.usedMiB, 50);
  });

  it("leaves the last 8 MiB for one batch, however much data is live", () => {
    const { seen, running } = start(119, 119);
    running.usedBytes();
    seen.usedMiB = 121;
    running.usedBytes();
    running.stop();
    assert.deepEqual([seen.usedMiB, seen.collections], [119, 2]);
  });

  it("repeats a requested collection only after a pause, or if the garbage since is all that is in the way", () => {
    const { clock, seen, running } = start(70, 70);
    const collectionsAfter = (pauseMs: number, grownMiB: number, wantedMiB = 70) => {
      clock.pause(pauseMs);
      seen.usedMiB += grownMiB;
      running.collect(wantedMiB * MiB);
      return seen.collections;
    };
    const counts = [
      collectionsAfter(0, 0),
      collectionsAfter(10, 1),
      collectionsAfter(0, 2),
      collectionsAfter(0, 2, 69),
      collectionsAfter(40, 0),
    ];
    running.stop();
    assert.deepEqual(counts, [1, 1, 2, 2, 3]);
  });

  it("follows the limit in both directions, also while load keeps its timer from firing", () => {
    const clock = new FakeClock();
    const seen = { reads: 0, collections: 0 };
    let limitMiB = 64;
    const readLimits = () => {
      seen.reads++;
      return { limitBytes: limitMiB * MiB, collectAboveBytes: (limitMiB * MiB) / 2 };
    };
    const collect = () => void seen.collections++;
    const memory = { anonymousBytes: () => 120 * MiB, collectSoon: collect, collectNow: collect };
    const running = new PressureCollector({ readLimits, memory, clock });

    const results = [1024, 128].map((nextMiB) => {
      limitMiB = nextMiB;
      clock.pause(1_000);
      for (let polls = 0; polls < 3; polls++) noteGarbage(2 * MiB);
      return { ...seen };
    });
    running.stop();
    assert.deepEqual(results, [
      { reads: 2, collections: 0 },
      { reads: 3, collections: 1 },
    ]);
  });

  it("does not repeat a collection while memory stays constant", async () => {
    assert.deepEqual(await simulate(120, 0), { concurrent: 0, blocking: 1, peakMiB: 120 });
  });

  it("blocks rarely once live data exceeds a limit that the kernel does not enforce", async () => {
    const { blocking } = await simulate(400, 1);
    assert.ok(blocking >= 5 && blocking <= 10, `${blocking} collections`);
  });

  it("collects a burst of garbage at once even if the last collection freed nothing", async () => {
    const clock = new FakeClock();
    let usedMiB = 115;
    const memory = {
      anonymousBytes: () => usedMiB * MiB,
      collectSoon() {},
      collectNow() {
        usedMiB = 115;
        clock.pause(50);
      },
    };
    const running = new PressureCollector({
      readLimits: () => ({ limitBytes: 128 * MiB, collectAboveBytes: 80 * MiB }),
      memory,
      clock,
    });
    await clock.advance(10);
    usedMiB += 10;
    noteGarbage(10 * MiB);
    running.stop();
    assert.equal(usedMiB, 115);
  });

  it("rarely blocks for a trickle of garbage on top of much live data", async () => {
    const { blocking, peakMiB } = await simulate(97, 0.1);
    assert.ok(blocking <= 6 && peakMiB < 112, `${blocking} collections, ${peakMiB} MiB`);
  });

  it("keeps a burst of garbage below the limit even if collections are slow", async () => {
    const { peakMiB } = await simulate(85, 5);
    assert.ok(peakMiB < 128, `${peakMiB} MiB`);
  });
});
