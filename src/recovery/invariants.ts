/**
 * What must hold before a step that replaces or abandons data. It repeats the essence of `decide` in other
 * terms, so that a mistake in one rule stops the member instead of costing its data. Pure.
 */
import { assert } from "../lib/assert.ts";
import type { Facts, Failed, TailFacts } from "./facts.ts";
import type { RepairStep, Step } from "./steps.ts";

/** @throws AssertionError if `step` must not follow `facts`. */
export function assertMayPerform(step: Step, facts: Facts): void {
  const { member, policy, history, backup } = facts;

  switch (step.action) {
    case "rejoin":
      assert(
        unusableData(facts, policy.mayRejoin, "rejoin").rebase !== undefined || !isBaseDue(facts),
        "recovery: a member keeps its ID if a base fits",
      );
      return;
    case "repair":
      if (step.truncates === undefined) assertMayRepair(step, facts);
      else assertMayTruncate(facts);
      return;
    case "rebase": {
      const { hasUnusableFiles, indexInBackup } = unusableData(facts, policy.mayRepair, "take a base");
      assert(
        step.isSingle || hasUnusableFiles,
        "recovery: a member that its peers have rejected keeps no ID",
      );

      const isLossless = step.mustBeLossless || indexInBackup !== undefined;
      const mayLoseAlone = policy.mayLose || tailOf(facts)?.changesAccess === false;
      const mayLose = step.isSingle ? mayLoseAlone : policy.mayRejoin;
      assert(isLossless || mayLose, "recovery: the settings forbid the member to give up writes");
      return;
    }
    case "restore over": {
      const { repair, rebase, servedRevision = 0 } = unusableData(facts, policy.mayLose, "restore");
      assert(rebase?.kind === "unfit", "recovery: the backup replaces only a WAL that does not continue it");
      assert(repair?.kind === "no result", "recovery: only a base replaces rows that a repair can use");
      assert(
        step.revisionMin >= servedRevision,
        "recovery: the backup must have every write that was served",
      );
      return;
    }
    case "restore":
      assert(member.state === "empty", "recovery: only a member without data restores the backup");
      assert(policy.onEmpty === "restore", "recovery: the settings forbid an automatic restore");
      return;
    case "keep":
      assert(policy.onStale === "keep", "recovery: only an operator chooses stale data over the backup");
      return;
    case "serve": {
      const isSoleVoter = member.state === "loaded" && member.data.isSoleVoter;
      // Without `--backup-to`, the verdict is only kept for the day on which that setting returns.
      const isKnownStale = history.kind === "behind" && backup.state !== "disabled";
      assert(!(isSoleVoter && isKnownStale), "recovery: stale data would repeat the backup's revisions");
      return;
    }
    default:
      return;
  }
}

/** Returns the corrupt tail that a repair has found beside an intact database. */
function tailOf({ member }: Facts): TailFacts | undefined {
  const { repair } = member as Failed;
  return repair?.kind === "loses last writes" ? repair.tail : undefined;
}

function assertMayRepair({ lossMax }: RepairStep, facts: Facts): void {
  const { mayRepair, mayLose } = facts.policy;
  const { rebase } = unusableData(facts, lossMax === "nothing" ? mayRepair : mayLose, "repair");
  const hasTriedBackup = rebase !== undefined;
  assert(hasTriedBackup || lossMax === "nothing", "recovery: the backup may have what a repair loses");
  assert(lossMax !== "keys", "recovery: only an operator gives up a key");
}

function assertMayTruncate(facts: Facts): void {
  const { mayRepair, mayLose } = facts.policy;
  const { rebase } = unusableData(facts, mayRepair, "truncate its WAL");
  const tail = tailOf(facts);
  assert(tail !== undefined, "recovery: only a corrupt tail beside an intact database is dropped");
  assert(
    mayLose || !tail.changesAccess,
    "recovery: the settings forbid the member to undo a change of access",
  );

  const hasTriedBackup = mayLose ? rebase !== undefined : rebase?.kind === "unfit";
  assert(hasTriedBackup || !tail.mayBeInBackup, "recovery: the backup may have what the tail lacks");
}

/** Whether a member whose own files are unusable has yet to try a base, and need not wait for that. */
function isBaseDue({ member, policy, attempts, nowMs }: Facts): boolean {
  const { hasUnusableFiles, repair } = member as Failed;
  const mayHavePeers = repair === undefined || repair.kind === "has peers";
  return hasUnusableFiles && mayHavePeers && policy.mayRepair && nowMs >= attempts.healDueMs;
}

/** Returns the failure of a member whose data is closed and unusable. */
function unusableData({ member }: Facts, isPermitted: boolean, remedy: string): Failed {
  assert(member.state === "failed", "recovery: only the data of a member that has failed is replaced");

  const isUnusable = member.kind === "corruption" || member.kind === "lost data";
  assert(isUnusable, "recovery: the failure does not show that the data is unusable");
  assert(isPermitted, `recovery: the settings forbid the member to ${remedy}`);
  return member;
}
