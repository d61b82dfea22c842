import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../testing/fake-clock.ts";
import { busyWork, compileBriefly, noteWork, shrinkUnderLightLoad } from "./light-load.ts";

const MiB = 1024 * 1024;

function start(mayCompile = true) {
  const clock = new FakeClock();
  const state = { cpuMs: 0, usedMiB: 20, heapMiB: 5, isSuspended: false, collections: 0, discards: 0 };
  const engine = {
    cpuMs: () => state.cpuMs,
    anonymousBytes: () => state.usedMiB * MiB,
    heapBytes: () => state.heapMiB * MiB,
    collectSoon: () => void state.collections++,
    discardCode: () => void state.discards++,
    suspendCompilation(isSuspended: boolean) {
      state.isSuspended = isSuspended;
    },
  };
  const { stop } = shrinkUnderLightLoad(engine, clock, mayCompile);
  async function run(seconds: number, workPerSecond: number, cpuMsPerSecond = 20) {
    for (let second = 0; second < seconds; second++) {
      noteWork(workPerSecond);
      state.cpuMs += cpuMsPerSecond;
      await clock.advance(1_000);
    }
  }
  return { state, run, stop };
}

describe("shrinkUnderLightLoad", () => {
  it("compiles as soon as the thread is busy, and until it is quiet again", async () => {
    const { state, run, stop } = start();
    await run(10, 50, 300);
    assert.equal(state.isSuspended, true);
    noteWork(busyWork);
    assert.equal(state.isSuspended, false);
    await run(3, 0, 900);
    assert.equal(state.isSuspended, false);
    await run(2, 50);
    assert.equal(state.isSuspended, true);
    stop();
    assert.equal(state.isSuspended, false);
  });

  it("never compiles if there is no memory for code", async () => {
    const { state, run, stop } = start(false);
    await run(3, 10 * busyWork, 1_000);
    assert.equal(state.isSuspended, true);
    await run(45, 50);
    state.usedMiB += 1;
    await run(45, 50);
    assert.equal(state.discards, 2, "less garbage is tolerated");
    stop();
  });

  it("compiles on request until the next poll, even then", async () => {
    const { state, run, stop } = start(false);
    compileBriefly();
    assert.equal(state.isSuspended, false);
    await run(1, 0);
    assert.equal(state.isSuspended, true);
    stop();
  });

  it("discards code once, within a minute after a burst, although light load continues", async () => {
    const { state, run, stop } = start();
    await run(200, 50);
    assert.equal(state.discards--, 1, "the startup code");
    state.usedMiB = 60;
    for (let burst = 0; burst < 5; burst++) await run(1, busyWork).then(() => run(20, 50));
    assert.equal(state.discards, 0);
    await run(30, 50);
    assert.equal(state.discards, 1);
    await run(200, 50);
    assert.equal(state.discards, 1);
    stop();
  });

  it("starts no collection when it discards code, which the engine would then keep", async () => {
    const { state, run, stop } = start();
    await run(39, 50);
    state.collections = 0;
    await run(1, 50);
    assert.deepEqual([state.discards, state.collections], [1, 0]);
    stop();
  });

  it("does not block to collect a large heap", async () => {
    const { state, run, stop } = start();
    Object.assign(state, { usedMiB: 500, heapMiB: 400 });
    await run(100, 50);
    assert.equal(state.discards, 0);
    stop();
  });

  it("collects under light load, and stops once the thread is idle", async () => {
    const { state, run, stop } = start();
    await run(100, 50);
    assert.ok(state.collections >= 20);
    state.collections = 0;
    await run(100, 0);
    assert.ok(state.collections <= 1);
    stop();
  });
});
