import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../codec/errors/table.ts";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { CooperativeScheduler } from "./cooperative-scheduler.ts";

function* count(to: number, log: string[], name: string) {
  for (let i = 0; i < to; i++) {
    log.push(name);
    yield undefined;
  }
  return to;
}

const never = () => false;
const unexpected = (error: Error) => {
  throw error;
};

describe("CooperativeScheduler", () => {
  it("finishes short work synchronously", () => {
    const scheduler = new CooperativeScheduler(new FakeClock());
    const results: number[] = [];
    scheduler.run(count(3, [], ""), (value) => results.push(value), unexpected, never);
    assert.deepEqual(results, [3]);
    assert.equal(scheduler.active, 0);
  });

  it("interleaves long jobs and yields to the event loop", () => {
    const clock = new FakeClock();
    clock.readCostMs = 0.15;
    const scheduler = new CooperativeScheduler(clock);
    const log: string[] = [];
    const finished: string[] = [];
    scheduler.run(count(30, log, "a"), () => finished.push("a"), unexpected, never);
    scheduler.run(count(6, log, "b"), () => finished.push("b"), unexpected, never);
    let iterations = 0;
    while (clock.pendingCallbacks > 0) {
      clock.runIteration();
      assert.ok(++iterations < 100);
    }
    assert.ok(iterations > 3, `${iterations} iterations`);
    assert.deepEqual(finished, ["b", "a"]);
    assert.ok(log.lastIndexOf("b") < log.lastIndexOf("a"));
  });

  it("reports a job's error to its callback", () => {
    const scheduler = new CooperativeScheduler(new FakeClock());
    const results: string[] = [];
    function* failing(): Generator<undefined, number, undefined> {
      yield undefined;
      throw errors.compacted();
    }
    scheduler.run(
      failing(),
      () => results.push("done"),
      (error) => results.push(error.message),
      never,
    );
    assert.deepEqual(results, [errors.compacted.text]);
  });

  it("stops a cancelled job and runs its cleanup", () => {
    const clock = new FakeClock();
    clock.readCostMs = 2;
    const scheduler = new CooperativeScheduler(clock);
    let cleaned = false;
    let cancelled = false;
    function* work(): Generator<undefined, number, undefined> {
      try {
        for (;;) yield undefined;
      } finally {
        cleaned = true;
      }
    }
    scheduler.run(
      work(),
      () => assert.fail("ended"),
      unexpected,
      () => cancelled,
    );
    clock.runIteration();
    cancelled = true;
    clock.runIteration();
    assert.ok(cleaned);
    assert.equal(scheduler.active, 0);
    assert.equal(clock.pendingCallbacks, 0);
  });

  it("starts only as many jobs as fit in the iteration's budget", () => {
    const clock = new FakeClock();
    clock.readCostMs = 0.3;
    const scheduler = new CooperativeScheduler(clock);
    const log: string[] = [];
    let finished = 0;
    for (let i = 0; i < 100; i++) scheduler.run(count(3, log, "x"), () => finished++, unexpected, never);
    assert.ok(finished + scheduler.active === 100 && log.length < 60, `${log.length} steps`);
    while (clock.pendingCallbacks > 0) clock.runIteration();
    assert.equal(finished, 100);
  });

  it("matches the time taken by other work, up to a limit", () => {
    const stepsInOneIteration = (othersMs: number): number => {
      const clock = new FakeClock();
      clock.readCostMs = 0.1;
      const log: string[] = [];
      new CooperativeScheduler(clock).run(count(10_000, log, "x"), () => {}, unexpected, never);
      clock.runIteration();
      const before = log.length;
      clock.pause(othersMs);
      clock.runIteration();
      return log.length - before;
    };
    const idleSteps = stepsInOneIteration(0);
    assert.ok(
      stepsInOneIteration(3) > 2 * idleSteps,
      `${idleSteps} steps when idle, ${stepsInOneIteration(3)} under load`,
    );
    assert.ok(stepsInOneIteration(5) > stepsInOneIteration(3));
    assert.ok(stepsInOneIteration(100) <= stepsInOneIteration(5) + 1, "a limit");
  });

  it("does not queue a short job behind all long ones", () => {
    const clock = new FakeClock();
    clock.readCostMs = 0.2;
    const scheduler = new CooperativeScheduler(clock);
    const finished: string[] = [];
    for (let i = 0; i < 50; i++)
      scheduler.run(count(1_000, [], ""), () => finished.push("long"), unexpected, never);
    for (let i = 0; i < 1_000; i++) clock.runIteration();
    assert.equal(finished.length, 0);
    scheduler.run(count(10, [], ""), () => finished.push("short"), unexpected, never);
    let iterations = 0;
    for (; finished.length === 0; iterations++) clock.runIteration();
    assert.deepEqual(finished, ["short"]);
    assert.ok(iterations < 20, `${iterations} iterations`);
  });

  it("pauses a job at a closed gate until the gate opens or the job is cancelled", () => {
    const clock = new FakeClock();
    const scheduler = new CooperativeScheduler(clock);
    const finished: string[] = [];
    const resume: (() => void)[] = [];
    let isOpen = false;
    let cancelled = false;
    const gate = { canProceed: () => isOpen, wait: (callback: () => void) => void resume.push(callback) };
    scheduler.run(count(3, [], ""), () => finished.push("a"), unexpected, never, gate);
    scheduler.run(
      count(3, [], ""),
      () => finished.push("b"),
      unexpected,
      () => cancelled,
      gate,
    );
    assert.equal(scheduler.active, 2);
    assert.equal(clock.pendingCallbacks, 0);
    cancelled = true;
    resume[1]!();
    while (clock.pendingCallbacks > 0) clock.runIteration();
    assert.equal(scheduler.active, 1);
    isOpen = true;
    resume[0]!();
    while (clock.pendingCallbacks > 0) clock.runIteration();
    assert.deepEqual(finished, ["a"]);
    assert.equal(scheduler.active, 0);
  });
});

describe("jobs that wait for the disk", () => {
  it("pause one after the other, and do not delay other jobs", async () => {
    const clock = new FakeClock();
    const scheduler = new CooperativeScheduler(clock);
    const finished: string[] = [];
    function* job(name: string, pauseMs: number) {
      clock.iterationBudget.requestPause(pauseMs);
      yield;
      finished.push(name);
    }
    clock.readCostMs = 0.4;
    for (const steps of [job("first", 100), job("second", 100), job("cached", 0)])
      void scheduler.toPromise(steps);

    for (const expected of [["cached"], ["cached", "first"], ["cached", "first", "second"]]) {
      await clock.advance(80);
      for (let i = 0; i < 3; i++) clock.runIteration();
      assert.deepEqual(finished, expected);
    }
  });
});
