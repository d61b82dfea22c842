import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decide } from "./decide.ts";
import type { Serving } from "./facts.ts";
import { clusterVoter, factsOf, soleVoter, starting } from "./testing/examples.ts";

function stepAt(
  nowMs: number,
  ignoredForce: "after a restore" | "again" | undefined,
  changes: Partial<Serving> = {},
) {
  const member = starting({ data: { ...clusterVoter, ignoredForce }, requiredIndex: 0, ...changes });
  return decide(factsOf(member, { nowMs }));
}

const polls = { action: "watch", forMs: 500 };

describe("a member that has ignored --force-new-cluster", () => {
  it("applies it to restored data after 5 s without a peer", () => {
    assert.deepEqual(stepAt(4_999, "after a restore"), polls);
    assert.deepEqual(stepAt(5_000, "after a restore"), { action: "force" });
  });

  it("fails after 15 s without a peer if the flag may have acted before", () => {
    assert.deepEqual(stepAt(14_999, "again"), polls);
    assert.deepEqual(stepAt(15_000, "again"), { action: "reject force" });
  });

  it("neither forces nor fails beside a leader", () => {
    for (const ignoredForce of ["after a restore", "again"] as const)
      assert.deepEqual(stepAt(15_000, ignoredForce, { hasLeader: true }), polls);
  });

  it("fails beside a learner, but does not force restored data beside one", () => {
    assert.deepEqual(stepAt(15_000, "again", { peerSeenMs: 15_000 }), { action: "reject force" });
    assert.deepEqual(stepAt(15_000, "after a restore", { peerSeenMs: 15_000 }), polls);
  });

  it("first lets its witness take over", () => {
    const data = {
      ...clusterVoter,
      ignoredForce: "again",
      hasWitness: true,
      witnessDelayMs: 20_000,
    } as const;
    assert.deepEqual(stepAt(34_999, "again", { data }), polls);
    assert.deepEqual(stepAt(35_000, "again", { data }), { action: "reject force" });
  });

  it("does neither as the sole voter, which an automatic restore creates", () => {
    for (const ignoredForce of ["after a restore", "again"] as const) {
      const data = { ...soleVoter, ignoredForce };
      assert.deepEqual(stepAt(60_000, ignoredForce, { data }), { action: "watch" });
    }
  });

  it("does neither while a peer responds, nor once it has served", () => {
    for (const ignoredForce of ["after a restore", "again"] as const) {
      assert.deepEqual(stepAt(60_000, ignoredForce, { peerSeenMs: 59_000, voterSeenMs: 59_000 }), polls);
      assert.deepEqual(stepAt(60_000, ignoredForce, { isReady: true }), { action: "watch" });
    }
  });
});

it("a member without that flag waits for its peers", () => {
  assert.deepEqual(stepAt(60_000, undefined), { action: "watch" });
});
