import type { OwnSnapshot } from "../../datadir/stop-snapshot-file.ts";
import { afterBase, baseInCluster, nextCopy, type Tried } from "../decide-copy.ts";
import type { RebaseFailure, RepairFailure } from "../facts.ts";
import type { RepairReport } from "../report.ts";
import type { RebaseStep, RepairStep } from "../steps.ts";
import { surveyOnce } from "../survey-once.ts";
import { type Rebuilder, tryRebase, tryRepair, type WithSources } from "./perform.ts";

export interface OperatorOptions extends Omit<Rebuilder, "operator"> {
  /** @throws if the member cannot get a base with these settings. */
  readonly sourcesOf: (hasPeers: boolean) => Promise<WithSources>;
  /** Resolves with the member's own snapshot from a clean stop, if it has an intact one. */
  readonly findSnapshot?: () => Promise<OwnSnapshot | undefined>;
  readonly onWarning: (text: string) => void;
}

/** The report of the new database, or the failure of a step. */
type Outcome = { readonly report: RepairReport } | Tried;

/**
 * Installs the copy that loses the least, unless it is a dry run.
 * @throws Error with a remedy if nothing has changed.
 */
export async function repairForOperator(given: OperatorOptions): Promise<RepairReport> {
  const options = { ...given, surveyWal: surveyOnce(given.surveyWal), operator: given };
  const hasBackup = options.uploads !== undefined;

  let tried: Tried = {};
  for (;;) {
    const { repair } = tried;
    const hasPeers = repair?.kind === "has peers";
    const step = hasPeers
      ? baseInCluster()
      : nextCopy(tried, { lossMax: "keys", hasBackup, isListedAlone: true });

    const mayLoseData = !hasPeers && repair?.kind !== "blocked";
    if (tried.rebase !== undefined && mayLoseData) await considerSnapshot(repair!, tried.rebase, options);

    // A restore is a command of its own, which the error of a repair without a result advises.
    if (step === undefined || step.action === "restore over") throw (repair as { error?: Error }).error;

    const outcome = await perform(step, options);
    if ("report" in outcome) {
      if (!hasPeers) await warnOfLaterSnapshot(outcome.report, options);
      return outcome.report;
    }
    tried = { ...tried, ...outcome };
  }
}

/**
 * A snapshot that has not served as a base may still have what the repair is about to give up.
 * @throws Error with the restore command if that snapshot is the better copy.
 */
async function considerSnapshot(
  repair: RepairFailure,
  rebase: RebaseFailure,
  options: OperatorOptions,
): Promise<void> {
  const snapshot = await options.findSnapshot?.();
  if (snapshot === undefined) return;

  const { appliedIndex, revision } = snapshot.position;
  const ownIndex = "result" in repair ? repair.result.index : 0;
  const keepsEveryKey = repair.kind === "loses last writes";
  if (keepsEveryKey && appliedIndex <= ownIndex) return;

  const finding = `${snapshot.path} is an intact snapshot of revision ${revision}, which the repair cannot use (${rebase.reason})`;
  if (appliedIndex < ownIndex) return options.onWarning(`${finding}. It may have the keys that are lost`);

  throw new Error(
    `${repair.reason}. ${finding}. Restore it with \`etclite utl snapshot restore ${snapshot.path} --data-dir NEW-DIRECTORY --bump-revision 1000000000 --mark-compacted\` ` +
      "and the member's flags, and start on that directory. To repair without it, move it out of the data directory",
  );
}

/** A disk can lose the same writes from the database and from the WAL, which then agree. */
async function warnOfLaterSnapshot(
  { recoveredIndex }: RepairReport,
  options: OperatorOptions,
): Promise<void> {
  const snapshot = await options.findSnapshot?.().catch(() => undefined);
  if (snapshot === undefined || snapshot.position.appliedIndex <= recoveredIndex) return;

  options.onWarning(
    `${snapshot.path} is an intact snapshot of revision ${snapshot.position.revision}, with writes that the member had lost before. ` +
      "To get them back, restore it with `etclite utl snapshot restore`",
  );
}

async function perform(step: RepairStep | RebaseStep, options: OperatorOptions): Promise<Outcome> {
  if (step.action === "rebase") return takeBase(step, options);

  const result = await tryRepair(step, options);
  return "kind" in result ? { repair: result } : { report: result };
}

/** @throws Error if there is no base, and the repair must not continue without one. */
async function takeBase(step: RebaseStep, options: OperatorOptions): Promise<Outcome> {
  const result = await tryRebase(step, options, await options.sourcesOf(!step.isSingle));
  if (!("kind" in result)) return { report: result };

  // The advice below gives up data, which may be intact.
  if (result.obstacle !== undefined) throw result.obstacle;

  const problem = `found no database that the WAL continues (${result.reason})`;
  if (!step.isSingle) {
    throw new Error(
      `${problem}. Start the other members, or replace this one if they have a quorum. ` +
        "If no member has better data, start this one with --force-new-cluster, and repair it then. " +
        "If that start fails too, restore a backup",
    );
  }
  if (options.uploads === undefined || result.hasPeers) return afterBase(result);

  // The backup may be the only copy of what this repair would give up.
  if (result.kind === "blocked") {
    const withoutBackup = "pass only --data-dir and any --wal-dir";
    throw new Error(
      `${problem}. Try again once the backup can be read. ` +
        `Only if it is lost for good, repair without the backup, which may lose writes: ${withoutBackup}`,
    );
  }

  options.onWarning(problem);
  return { rebase: result };
}
