import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { StopDeadline } from "./stop-deadline.ts";

/** Returns when a snapshot with these durations is given up, or undefined if it completes. */
function givenUpAtMs(planMs: number, writeMs: number): number | undefined {
  let nowMs = 0;
  let timer = { dueMs: 0, callback() {} };
  const after = (delayMs: number, callback: () => void) => {
    timer = { dueMs: nowMs + delayMs, callback };
    return { cancel() {} };
  };
  const deadline = new StopDeadline({ monotonicMs: () => nowMs, after }, 5000);

  for (; nowMs < planMs + writeMs; nowMs += 10) {
    if (nowMs === planMs) deadline.startWriting();
    if (nowMs > planMs) deadline.recordProgress(nowMs - planMs, writeMs);
    if (nowMs >= timer.dueMs) timer.callback();
    if (deadline.signal.aborted) return nowMs;
  }
  return undefined;
}

describe("the deadline of the snapshot at a stop", () => {
  it("lets a snapshot complete that just fits", () => {
    for (const planMs of [0, 500, 2400]) assert.equal(givenUpAtMs(planMs, 4990 - planMs), undefined);
  });

  it("ends a slow one after half a second of writing", () => {
    assert.equal(givenUpAtMs(300, 7000), 800);
  });

  it("ends one that has spent half of its time on measuring the rows", () => {
    assert.equal(givenUpAtMs(4000, 4000), 2500);
  });

  it("ends one that is slightly too slow within the timeout", () => {
    assert.ok(givenUpAtMs(300, 4800)! <= 5000);
  });
});
