/** `etclite utl repair`: performs the choice of decide-copy.ts for an operator, who accepts any loss. */

import { messageOf } from "../../lib/caught.ts";
import { baseInCluster, type CopyStep, nextCopy, type Tried } from "../decide-copy.ts";
import type { RepairReport } from "../report.ts";
import type { RebaseStep, ReplaceStep } from "../steps.ts";
import { surveyOnce } from "../survey-once.ts";
import { type Rebuilder, tryRebase, tryRepair, type WithSources } from "./perform.ts";

export interface OperatorOptions extends Omit<Rebuilder, "isForOperator"> {
  /** @throws if the member cannot get a base with these settings. */
  readonly sourcesOf: (hasPeers: boolean) => Promise<WithSources>;
  /**
   * Resolves with whether the backup has a history of this member that reaches `revisionMin`, and rejects if
   * it cannot be read. Undefined without a backup.
   */
  readonly backupReaches: ((revisionMin: number) => Promise<boolean>) | undefined;
  readonly onWarning: (text: string) => void;
}

/** The report of the new database, or the failure of a step. */
type Outcome = { readonly report: RepairReport } | Tried;

const withoutBackup = "repair without the backup: pass --data-dir instead of --config-file";

/**
 * Installs the copy that loses the least, unless it is a dry run.
 * @throws Error with a remedy if nothing has changed.
 */
export async function repairForOperator(given: OperatorOptions): Promise<RepairReport> {
  const options = { ...given, surveyWal: surveyOnce(given.surveyWal), isForOperator: true };
  const hasBackup = options.backupReaches !== undefined;

  let tried: Tried = {};
  for (;;) {
    const { repair } = tried;
    const step =
      repair?.kind === "has peers"
        ? baseInCluster()
        : nextCopy(tried, { lossMax: "keys", hasBackup, isListedAlone: true });
    if (step === undefined) throw repair?.error;

    const outcome = await perform(step, tried, options);
    if ("report" in outcome) return outcome.report;
    tried = { ...tried, ...outcome };
  }
}

async function perform(step: CopyStep, tried: Tried, options: OperatorOptions): Promise<Outcome> {
  if (step.action === "rebase") return rebase(step, options);
  if (step.action === "replace") return adviseRestore(step, tried, options);

  const result = await tryRepair(step, options);
  return "kind" in result ? { repair: result } : { report: result };
}

/** @throws Error if there is no base, and the repair must not continue without one. */
async function rebase(step: RebaseStep, options: OperatorOptions): Promise<Outcome> {
  const result = await tryRebase(step, options, await options.sourcesOf(!step.isSingle));
  if (!("kind" in result)) return { report: result };

  const problem = `found no database that the WAL continues (${result.reason})`;
  if (!step.isSingle) {
    throw new Error(
      `${problem}. Start the other members, or replace this one if they have a quorum. ` +
        "If no member has better data, start this one with --force-new-cluster, and repair it then",
    );
  }
  if (options.backupReaches === undefined) return { rebase: result };

  // The backup may be the only copy of what this repair would give up.
  if (result.kind === "blocked") throw new Error(`${problem}. Try again, or ${withoutBackup}`);

  options.onWarning(problem);
  return { rebase: result };
}

/**
 * A restore gives the member a new identity, so it is left to its own command.
 * @throws Error if the backup alone loses less than the repair, or may do so.
 */
async function adviseRestore(
  { revisionMin }: ReplaceStep,
  { repair }: Tried,
  { backupReaches }: OperatorOptions,
): Promise<Outcome> {
  const notRestored = { restore: { reason: "a repair does not restore the backup", bytes: 0 } };

  // A repair without a result has an error of its own, which advises a restore.
  if (repair?.error !== undefined) return notRestored;

  const isBetter = await backupReaches!(revisionMin).catch((error: unknown) => {
    throw new Error(`cannot read the backup (${messageOf(error)}). Try again, or ${withoutBackup}`);
  });
  if (!isBetter) return notRestored;

  throw new Error(
    `${repair?.reason}, and the backup alone loses less. ` +
      `Run \`etclite utl restore --replace\` with the same --config-file, or ${withoutBackup}`,
  );
}
