/**
 * Chooses the copy that replaces a corrupt database, for the recovery loop and for `utl repair`. They differ
 * only in `Terms.lossMax`. No other file compares two copies. Pure. DESIGN.md has the order as a table.
 */

import type { Entry, LogPosition } from "../codec/raftpb/entry.ts";
import { timesBucket } from "../state/persistence/revision-times.ts";
import type { Failed, Loss, Reach, RepairFailure } from "./facts.ts";
import type { LostWrites, RepairReport } from "./report.ts";
import type { RebaseStep, RepairStep, ReplaceStep } from "./steps.ts";

export type CopyStep = RepairStep | RebaseStep | ReplaceStep;

/** The results of the steps so far, and what the member could serve without any of them. */
export type Tried = Pick<Failed, "repair" | "rebase" | "restore" | "servedRevision">;

export interface Terms {
  /** The most that the last resort may lose. Only an operator gives up a key. */
  readonly lossMax: "last writes" | "keys";
  readonly hasBackup: boolean;
  /** @see RepairStep.isListedAlone */
  readonly isListedAlone: boolean;
}

const nowhere: Reach = { index: 0, revision: 0 };

// ---- the order of the copies ----

/** Returns the next copy to try for a single member, or undefined if there is none. */
export function nextCopy(tried: Tried, { lossMax, hasBackup, isListedAlone }: Terms): CopyStep | undefined {
  const { repair, rebase, restore, servedRevision = 0 } = tried;

  // 1. Its own files, if they lose nothing.
  if (repair === undefined) return { action: "repair", lossMax: "nothing", isListedAlone };
  if (repair.kind === "blocked" || repair.kind === "has peers") return undefined;

  const reachMin = reachToMatch(repair, servedRevision);
  // If its own files have every key, only a copy that reaches further is worth its download.
  const toExceed = repair.kind === "loses last writes" ? repair.reach : undefined;

  // 2. A base, and the WAL after it.
  const indexMin = toExceed ? toExceed.index + 1 : 0;
  if (rebase === undefined) return { action: "rebase", isSingle: true, indexMin, reachMin };

  // 3. The backup alone. That sets the WAL aside, so it must be certain that the WAL continues no base.
  const mayRestore = hasBackup && rebase.kind === "unfit" && restore === undefined;
  const revisionMin = Math.max(reachMin.revision, toExceed ? toExceed.revision + 1 : 0);
  if (mayRestore) return { action: "replace", revisionMin };

  // 4. Its own files, at a loss.
  const loss = repair.kind === "loses keys" ? "keys" : "last writes";
  const isAcceptable = repair.reach !== undefined && isWithin(loss, lossMax);
  return isAcceptable ? { action: "repair", lossMax, isListedAlone } : undefined;
}

/** Returns how far another copy must reach to lose no more than the member's own files. */
function reachToMatch(
  repair: Exclude<RepairFailure, { kind: "blocked" | "has peers" }>,
  servedRevision: number,
): Reach {
  const hasBreakEven = repair.kind === "loses keys" && repair.breakEvenRevision !== undefined;
  if (hasBreakEven) return { index: 0, revision: repair.breakEvenRevision };

  const { index, revision } = repair.reach ?? nowhere;
  return { index, revision: Math.max(revision, servedRevision) };
}

/** The rows of a cluster member could make it diverge, so its only copy is a base that reaches `indexMin`. */
export function baseInCluster(indexMin = 0): RebaseStep {
  return { action: "rebase", isSingle: false, indexMin, reachMin: nowhere };
}

/**
 * Chooses between a member's own files: the WAL alone if it has every entry of the old database, and
 * otherwise the rows of that database with the entries after them.
 * @param entries The readable entries from the first one.
 * @param applied The position of the old database. Undefined if that is unreadable.
 */
export function ownSource(entries: readonly Entry[], applied: LogPosition | undefined): "wal" | "database" {
  if (applied === undefined || applied.index === 0) return "wal";
  return entries[applied.index - 1]?.term === applied.term ? "wal" : "database";
}

// ---- what a copy loses ----

const losses: readonly Loss[] = ["nothing", "last writes", "keys"];

export const isWithin = (loss: Loss, lossMax: Loss): boolean =>
  losses.indexOf(loss) <= losses.indexOf(lossMax);

/**
 * Old versions and the times of revisions do not count: without them, the state is one that the member had.
 */
export function lossOf(report: RepairReport): Loss {
  const { keys, unidentifiedRows, writes, incompleteBuckets } = report;
  const lostBuckets = incompleteBuckets.filter((name) => name !== timesBucket);
  const keepsEveryKey = [keys, unidentifiedRows, writes, lostBuckets].every(({ length }) => length === 0);
  if (!keepsEveryKey) return "keys";

  // A WAL that has lost whole frames at its end looks intact. Only the old database shows that loss.
  const { walLoss, hasPeers, recoveredRevision, revisionBefore = 0 } = report;
  const endsEarlier = !hasPeers && recoveredRevision < revisionBefore;
  return walLoss !== undefined || endsEarlier ? "last writes" : "nothing";
}

/** Returns why a repair loses too much for its step, or undefined if its result may be installed. */
export function shortfallOf(
  { lossMax }: RepairStep,
  report: RepairReport,
  lostWrites: LostWrites,
): RepairFailure | undefined {
  const loss = lossOf(report);
  if (isWithin(loss, lossMax)) return undefined;

  const reach = { index: report.recoveredIndex, revision: report.recoveredRevision };
  if (loss === "last writes") {
    const reason = `a repair may lose the last writes: ${report.walLoss}`;
    return { kind: "loses last writes", reason, reach };
  }

  const breakEven = breakEvenOf(lostWrites);
  const breakEvenRevision = breakEven < reach.revision ? breakEven : undefined;
  return { kind: "loses keys", reason: "a repair would lose data", reach, breakEvenRevision };
}

/**
 * Returns the lowest revision at which an intact copy has more of the lost writes than it lacks of the
 * readable ones; Infinity if none is lost. One lost key so never costs a readable write, and a lost table
 * does not outweigh a copy that lacks only the last writes.
 */
export function breakEvenOf({ lost, latestReadable }: LostWrites): number {
  let lowest = Number.POSITIVE_INFINITY;

  // A copy that has `count + 1` of the lost writes may lack `count` readable ones.
  for (const [count, lostRevision] of lost.entries()) {
    const readableRevision = latestReadable[count] ?? 0;
    lowest = Math.min(lowest, Math.max(lostRevision, readableRevision));
  }
  return lowest;
}

// ---- whether another copy is good enough ----

/**
 * Returns why a base with the WAL must not replace the old database, or undefined if it may.
 * @param loadableIndex The applied index of the old database; 0 if no start could load that.
 */
export function objectionTo(
  { reachMin }: RebaseStep,
  { hasPeers, recoveredIndex, recoveredRevision }: RepairReport,
  loadableIndex: number,
): string | undefined {
  // A cluster member has tried no repair, but can still use its own rows after a forced start.
  const indexMin = hasPeers ? loadableIndex : reachMin.index;
  if (recoveredIndex < indexMin)
    return `the WAL continues it up to entry ${recoveredIndex}, and the old database has entry ${indexMin}`;

  if (recoveredRevision < reachMin.revision)
    return `the WAL continues it up to revision ${recoveredRevision}, and must reach ${reachMin.revision}`;
  return undefined;
}
