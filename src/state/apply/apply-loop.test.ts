import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { ApplyLoop } from "./apply-loop.ts";

const entries = (from: number, to: number): Entry[] =>
  Array.from({ length: to - from + 1 }, (_, i) => ({
    type: EntryType.normal,
    term: 1 as Term,
    index: (from + i) as RaftIndex,
    data: new Uint8Array(0),
  }));

function setUp(apply: (entry: Entry) => Generator<undefined, void, undefined> | undefined) {
  const clock = new FakeClock();
  const reported: number[] = [];
  const fatal: string[] = [];
  const loop = new ApplyLoop(0 as RaftIndex, {
    clock,
    applier: { apply },
    beforeApply: () => undefined,
    onApplied: (index) => reported.push(index),
    onFatal: (error) => fatal.push(error.message),
  });
  return { clock, reported, fatal, loop };
}

describe("apply loop", () => {
  it("applies short entries in order within the call", () => {
    const seen: number[] = [];
    const { loop, reported } = setUp((entry) => {
      seen.push(entry.index);
      return undefined;
    });
    loop.push(entries(1, 5));
    loop.push(entries(6, 6));
    assert.deepEqual(seen, [1, 2, 3, 4, 5, 6]);
    assert.deepEqual(reported, [5, 6]);
  });

  it("yields directly after an entry that waited for the disk", () => {
    const { loop, clock } = setUp(({ index }) => {
      if (index === 3) clock.iterationBudget.recordSlowCall(clock.monotonicMs() - 10);
      return undefined;
    });
    loop.push(entries(1, 20));
    assert.equal(loop.applied, 3);
  });

  it("yields when its time budget is spent and continues in the next iteration", () => {
    const { loop, clock } = setUp(() => undefined);
    clock.readCostMs = 3;
    loop.push(entries(1, 1000));
    assert.ok(loop.applied > 0 && loop.applied < 1000, `applied ${loop.applied}`);
    assert.equal(clock.pendingCallbacks, 1);
    for (let iterations = 0; loop.applied < 1000; iterations++) {
      assert.ok(iterations < 100);
      clock.runIteration();
    }
    assert.equal(clock.pendingCallbacks, 0);
  });

  it("spreads a long entry over several iterations and delays later entries", () => {
    const seen: string[] = [];
    function* long() {
      for (let i = 0; i < 10; i++) {
        seen.push(`step ${i}`);
        yield undefined;
      }
    }
    const { loop, clock } = setUp((entry) => {
      if (entry.index === 2) return long();
      seen.push(`entry ${entry.index}`);
      return undefined;
    });
    clock.readCostMs = 3;
    loop.push(entries(1, 3));
    loop.push(entries(4, 4));
    assert.equal(loop.applied, 1);
    while (clock.pendingCallbacks > 0) clock.runIteration();
    assert.equal(loop.applied, 4);
    assert.equal(seen[0], "entry 1");
    assert.deepEqual(seen.slice(-2), ["entry 3", "entry 4"]);
    assert.equal(seen.length, 13);
  });

  it("runs once per iteration, even if each run causes more entries to be pushed", () => {
    const { loop, clock } = setUp(() => undefined);
    clock.readCostMs = 3;
    loop.push(entries(1, 10_000));

    // Raft hands over more committed entries whenever some have been applied.
    for (let round = 1; round <= 10; round++) {
      const index = 10_000 + round;
      loop.whenApplied((loop.applied + 1) as RaftIndex, () => loop.push(entries(index, index)));
      clock.runIteration();
      assert.equal(clock.pendingCallbacks, 1, `round ${round}`);
    }
  });

  it("wakes waiters in index order when their index is applied", () => {
    const { loop } = setUp(() => undefined);
    const woken: number[] = [];
    for (const index of [3, 1, 2, 9]) loop.whenApplied(index as RaftIndex, () => woken.push(index));
    loop.push(entries(1, 3));
    assert.deepEqual(woken, [1, 2, 3]);
    loop.whenApplied(2 as RaftIndex, () => woken.push(22));
    assert.deepEqual(woken, [1, 2, 3, 22]);
  });

  it("stops permanently when an entry cannot be applied", () => {
    const { loop, fatal } = setUp((entry) => {
      if (entry.index === 2) throw new Error("corruption");
      return undefined;
    });
    loop.push(entries(1, 3));
    loop.push(entries(4, 4));
    assert.deepEqual(fatal, ["corruption"]);
    assert.equal(loop.applied, 1);
  });

  it("wakes many waiters over several iterations, in order, with new waiters last", () => {
    const { loop, clock } = setUp(() => undefined);
    clock.readCostMs = 0.1;
    const woken: number[] = [];
    for (let i = 0; i < 10_000; i++) loop.whenApplied(1 as RaftIndex, () => woken.push(i));
    loop.push(entries(1, 1));
    assert.ok(woken.length < 5_000, `${woken.length} at once`);
    loop.whenApplied(1 as RaftIndex, () => woken.push(10_000));
    while (clock.pendingCallbacks > 0) clock.runIteration();
    assert.deepEqual(
      woken,
      Array.from({ length: 10_001 }, (_, i) => i),
    );
  });
});
