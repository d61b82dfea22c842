/**
 * What must hold before a step that replaces or abandons data. It repeats the essence of `decide` in other
 * terms, so that a mistake in one rule stops the member instead of costing its data. Pure.
 */
import { assert } from "../lib/assert.ts";
import type { Facts, Failed } from "./facts.ts";
import type { Step } from "./steps.ts";

/** @throws AssertionError if `step` must not follow `facts`. */
export function assertMayPerform(step: Step, facts: Facts): void {
  const { member, policy, history, backup } = facts;

  switch (step.action) {
    case "rejoin":
      unusableData(facts, "rejoin");
      return;
    case "repair": {
      const { restore } = unusableData(facts, "heal");
      const hasTriedBackup = restore !== undefined;
      assert(hasTriedBackup || !step.mayLoseLastWrites, "recovery: the backup may have what a repair loses");
      return;
    }
    case "replace": {
      const { repair, servedRevision = 0 } = unusableData(facts, "heal");
      const hasTriedRepair = repair !== undefined && repair.kind !== "blocked";
      assert(hasTriedRepair, "recovery: the backup replaces only data that a repair cannot save");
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

/** Returns the failure of a member whose data is closed and unusable, and whose settings have `remedy`. */
function unusableData({ member, policy }: Facts, remedy: "rejoin" | "heal"): Failed {
  assert(member.state === "failed", "recovery: only the data of a member that has failed is replaced");
  assert(member.kind !== "other", "recovery: the failure does not show that the data is unusable");
  assert(policy.onUnusable === remedy, `recovery: the settings forbid the member to ${remedy}`);
  return member;
}
