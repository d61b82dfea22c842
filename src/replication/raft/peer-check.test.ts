import assert from "node:assert/strict";
import { it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import { isChecking, watchProgress } from "./peer-check.ts";

const settings = { tickMs: 100, electionTicks: 10 };

it("a check is announced until its progress has not risen for a request timeout, and when it resumes", () => {
  let nowMs = 0;
  let count = 0;
  const isAdvancing = watchProgress(() => count, { monotonicMs: () => nowMs }, settings);
  const isAdvancingAt = (atMs: number) => {
    nowMs = atMs;
    return isAdvancing();
  };
  assert.deepEqual([6_999, 7_000].map(isAdvancingAt), [true, false]);

  count++;
  assert.deepEqual([8_000, 14_999, 15_000].map(isAdvancingAt), [true, true, false]);
});

it("a peer counts as checking for ten election timeouts, and between two dials even if those are short", () => {
  const isCheckingAt = (nowMs: number, tickMs: number) => {
    const observer = { peers: { checkingSeenMs: () => 0 }, clock: { monotonicMs: () => nowMs } };
    return isChecking({ ...observer, settings: { ...settings, tickMs } }, 1n as MemberId);
  };

  assert.equal(isCheckingAt(9_999, 100), true);
  assert.equal(isCheckingAt(10_000, 100), false);
  assert.equal(isCheckingAt(2_000, 5), true);
});
