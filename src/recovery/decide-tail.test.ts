/** A single member whose WAL has a corrupt tail beside an intact database. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../lib/assert.ts";
import { CorruptTailError, type WalTail } from "../replication/raft/start/wal-tail.ts";
import { decide } from "./decide.ts";
import { withCorruptTail } from "./decide-copy.ts";
import type { Facts, Policy, RebaseFailure, TailFacts } from "./facts.ts";
import { failedWith } from "./failure.ts";
import { assertMayPerform } from "./invariants.ts";
import type { RebaseStep, RepairStep, Step } from "./steps.ts";
import { factsOf } from "./testing/examples.ts";

const byDefault = { mayRepair: true };
const automatic = { mayRepair: true, mayLose: true };
const corruptTail = new CorruptTailError("the WAL is corrupt", {} as WalTail, true);
const member = failedWith(corruptTail, false);

const tailOf = (changes: Partial<TailFacts>): TailFacts => ({
  index: 9,
  mayBeInBackup: false,
  changesAccess: false,
  ...changes,
});

function afterFinding(
  policy: Partial<Policy>,
  tail: Partial<TailFacts>,
  base?: RebaseFailure["kind"],
): Facts {
  const repair = withCorruptTail(tailOf(tail), "");
  const rebase = base && { kind: base, reason: "", hasCopied: false };
  return factsOf({ ...member, repair, rebase }, { policy });
}

function stepOf(facts: Facts): Step {
  const step = decide(facts);
  assertMayPerform(step, facts);
  return step;
}

const truncation = (tail: Partial<TailFacts>): RepairStep => ({
  action: "repair",
  lossMax: "last writes",
  isListedAlone: true,
  corruptTail,
  truncates: tailOf(tail),
});

describe("a corrupt tail", () => {
  const uploaded = { mayBeInBackup: true };
  const withAccess = { changesAccess: true };

  it("is inspected with what the start has found", () => {
    const step = stepOf(factsOf(member, { policy: byDefault })) as RepairStep;
    assert.deepEqual([step.lossMax, step.corruptTail], ["nothing", corruptTail]);
  });

  it("is dropped at once if the backup has nothing later", () => {
    for (const policy of [byDefault, automatic])
      assert.deepEqual(stepOf(afterFinding(policy, {})), truncation({}));
  });

  it("first takes any base that reaches further, also one that lacks the last entries", () => {
    const step = stepOf(afterFinding(byDefault, uploaded)) as RebaseStep;
    assert.deepEqual([step.action, step.indexMin, step.isOldIntact], ["rebase", 10, true]);
    assert.equal(step.mustBeLossless, undefined);

    assert.deepEqual(stepOf(afterFinding(byDefault, uploaded, "unfit")), truncation(uploaded));
  });

  it("passes over a source that has failed only with `automatic`", () => {
    const precedesLoss = (policy: Partial<Policy>) =>
      (stepOf(afterFinding(policy, uploaded)) as RebaseStep).precedesLoss;
    assert.deepEqual([precedesLoss(byDefault), precedesLoss(automatic)], [undefined, true]);
  });

  it("waits for a backup that may have the entries, but not with `automatic`", () => {
    assert.equal(stepOf(afterFinding(byDefault, uploaded, "blocked")).action, "halt");
    assert.deepEqual(stepOf(afterFinding(automatic, uploaded, "blocked")), truncation(uploaded));
  });

  it("stays if it has a change of access, unless a base bridges it or `automatic` is set", () => {
    const both = { ...uploaded, ...withAccess };
    assert.equal(stepOf(afterFinding(byDefault, withAccess)).action, "halt");
    assert.equal((stepOf(afterFinding(byDefault, both)) as RebaseStep).mustBeLossless, true);
    assert.equal(stepOf(afterFinding(byDefault, both, "unfit")).action, "halt");
    assert.deepEqual(stepOf(afterFinding(automatic, withAccess)), truncation(withAccess));
  });

  it("halts a member that may not repair, and fails the start of an embedded one", () => {
    assert.equal(stepOf(factsOf(member)).action, "halt");
    assert.equal(stepOf(factsOf(member, { policy: { ownsProcess: false } })).action, "exit");
  });

  it("is protected by the invariants", () => {
    const forbidden = [
      factsOf(member, { policy: byDefault }),
      afterFinding({}, {}),
      afterFinding(byDefault, withAccess),
      afterFinding(byDefault, uploaded, "blocked"),
      afterFinding(automatic, uploaded),
    ];
    for (const facts of forbidden)
      assert.throws(() => assertMayPerform(truncation({}), facts), AssertionError);
  });
});
