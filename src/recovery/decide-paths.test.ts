import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { messageOf } from "../lib/caught.ts";
import { noAttempts } from "./attempts.ts";
import { decide } from "./decide.ts";
import type { Attempts, Facts } from "./facts.ts";
import { assertMayPerform } from "./invariants.ts";
import { initialFacts } from "./loop.ts";
import type { Step } from "./steps.ts";
import { error } from "./testing/examples.ts";
import { describePath, failuresUnder, type Path, pathsFrom, validPolicies } from "./testing/paths.ts";

/** What the process has tried before the failure. */
const earlierAttempts: readonly Attempts[] = [
  noAttempts,
  { ...noAttempts, heals: 1, healDueMs: 5_000 },
  { ...noAttempts, failedStarts: 1, haltError: error },
  { ...noAttempts, failedRejoins: 2 },
];

const starts = validPolicies().flatMap((policy) =>
  failuresUnder(policy).flatMap((member) =>
    earlierAttempts.map((attempts) => ({ ...initialFacts(policy), member, attempts })),
  ),
);

function checkInvariants(path: Path): void {
  try {
    for (const { step, facts } of path) assertMayPerform(step, facts);
  } catch (cause) {
    assert.fail(`${messageOf(cause)}: ${describePath(path)}`);
  }
}

/** Returns the actions with which the paths end, and all actions on them. */
function checkEveryPath(decideStep: (facts: Facts) => Step) {
  const ends = new Set<string>();
  const actions = new Set<string>();

  for (const start of starts) {
    for (const path of pathsFrom(start, decideStep)) {
      checkInvariants(path);
      ends.add(path.at(-1)!.step.action);
      for (const { step } of path) actions.add(step.action);
    }
  }
  return { ends: [...ends].sort(), actions: [...actions].sort() };
}

describe("the paths of decide after a failure", () => {
  it("all end, and satisfy the invariants, under every valid policy", () => {
    const { ends, actions } = checkEveryPath(decide);

    assert.deepEqual(ends, ["exit", "halt", "open", "rejoin"]);
    assert.deepEqual(actions, ["exit", "halt", "open", "rebase", "rejoin", "repair", "restore over"]);
  });

  it("reveal a decision that repeats a failed restore", () => {
    const ignoresRestore = (facts: Facts) => {
      const member = { ...facts.member, restore: undefined };
      return decide({ ...facts, member });
    };
    assert.throws(() => checkEveryPath(ignoresRestore), /a path does not end/);
  });

  it("reveal a decision that loses writes without permission", () => {
    const losesWrites = (facts: Facts) => {
      const policy = { ...facts.policy, mayLose: facts.policy.mayRepair };
      return decide({ ...facts, policy });
    };
    assert.throws(() => checkEveryPath(losesWrites), /the settings forbid the member to give up writes/);
  });
});
