import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { PressureCollector } from "./memory-pressure.ts";
import { MemoryReclaimer } from "./memory-reclaimer.ts";

const MiB = 1024 * 1024;

/** A process with `liveMiB` of objects, whose full collection takes 1 ms per MiB of them. */
function start(liveMiB = 4) {
  const clock = new FakeClock();
  const state = { garbageMiB: 0, buffersMiB: 0, cpuMs: 0, collections: 0 };
  const memory = {
    anonymousBytes: () => (10 + liveMiB + state.garbageMiB + state.buffersMiB) * MiB,
    heapBytes: () => (liveMiB + state.garbageMiB) * MiB,
    cpuMs: () => state.cpuMs,
    collectSoon() {},
    collectNow() {
      state.collections++;
      state.garbageMiB = 0;
      state.cpuMs += liveMiB;
    },
  };
  const reclaimer = new MemoryReclaimer(memory, clock, () => {
    state.buffersMiB = 0;
  });
  const limits = { limitBytes: 64 * 1024 * MiB, collectAboveBytes: 40 * 1024 * MiB };
  new PressureCollector({ readLimits: () => limits, memory, clock, onTimer: () => reclaimer.poll() });

  async function run(seconds: number, { cpuMs = 1, garbageMiB = 0 } = {}) {
    for (let second = 0; second < seconds; second++) {
      state.cpuMs += cpuMs;
      state.garbageMiB += garbageMiB;
      await clock.advance(1000);
    }
  }
  return { clock, state, run };
}

describe("MemoryReclaimer", () => {
  it("costs an idle process no collection and no timer", async () => {
    const { clock, state, run } = start();
    await run(600);
    assert.deepEqual([state.collections, clock.pendingTimers], [0, 1]);
  });

  it("keeps old garbage small under light load", async () => {
    const { state, run } = start();
    for (let second = 0; second < 300; second++) {
      await run(1, { cpuMs: 50, garbageMiB: 0.05 });
      assert.ok(state.garbageMiB < 2, `${state.garbageMiB} MiB`);
    }
  });

  it("waits for the end of a burst, and frees what becomes garbage later within a minute", async () => {
    const { state, run } = start();
    await run(25, { cpuMs: 900, garbageMiB: 2 });
    assert.equal(state.collections, 0);

    await run(20);
    assert.equal(state.garbageMiB, 0);

    state.garbageMiB = 0.5;
    await run(40);
    assert.equal(state.garbageMiB, 0);

    await run(600);
    assert.equal(state.collections, 2);
  });

  it("frees native memory that the heap does not account for", async () => {
    const { state, run } = start();
    state.buffersMiB = 16;
    await run(11);
    assert.equal(state.buffersMiB, 0);
  });

  it("collects a large heap only after it has grown by a quarter, and rarely", async () => {
    const { state, run } = start(400);
    await run(90, { garbageMiB: 1 });
    assert.equal(state.collections, 0);

    await run(180, { garbageMiB: 20 });
    assert.equal(state.collections, 1);
  });
});
