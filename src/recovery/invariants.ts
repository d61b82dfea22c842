/**
 * What must hold before a step that replaces or abandons data. It repeats the essence of `decide` in other
 * terms, so that a mistake in one rule stops the member instead of costing its data. Pure.
 */
import { assert } from "../lib/assert.ts";
import type { Facts, Failed, Policy } from "./facts.ts";
import type { Step } from "./steps.ts";

/** @throws AssertionError if `step` must not follow `facts`. */
export function assertMayPerform(step: Step, facts: Facts): void {
  const { member, policy, history, backup } = facts;

  switch (step.action) {
    case "rejoin":
      unusableData(facts, mayRejoin(policy), "rejoin");
      return;
    case "repair": {
      const { rebase } = unusableData(facts, policy.mayHeal, "heal");
      const hasTriedBackup = rebase !== undefined;
      assert(
        hasTriedBackup || step.lossMax === "nothing",
        "recovery: the backup may have what a repair loses",
      );
      assert(step.lossMax !== "keys", "recovery: only an operator gives up a key");
      return;
    }
    case "rebase": {
      const isPermitted = step.isSingle ? policy.mayHeal : mayRejoin(policy);
      const { hasUnusableFiles, hasFoundNoLeader } = unusableData(facts, isPermitted, "take a base");
      assert(
        step.isSingle || hasUnusableFiles,
        "recovery: a member that its peers have rejected keeps no ID",
      );
      assert(step.isSingle || hasFoundNoLeader === true, "recovery: a leader's copy is better than a base");
      return;
    }
    case "replace": {
      const { repair, rebase, servedRevision = 0 } = unusableData(facts, policy.mayHeal, "heal");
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

const mayRejoin = ({ onUnusable, asksPeers }: Policy): boolean =>
  onUnusable === "rejoin" || (onUnusable === "heal" && asksPeers);

/** Returns the failure of a member whose data is closed and unusable. */
function unusableData({ member }: Facts, isPermitted: boolean, remedy: string): Failed {
  assert(member.state === "failed", "recovery: only the data of a member that has failed is replaced");

  const isUnusable = member.kind === "corruption" || member.kind === "lost data";
  assert(isUnusable, "recovery: the failure does not show that the data is unusable");
  assert(isPermitted, `recovery: the settings forbid the member to ${remedy}`);
  return member;
}
