/**
 * Chooses the copy that replaces a corrupt database, for the recovery loop and for `utl repair`. Pure.
 * DESIGN.md has the order as a table, the rules in which the two differ, and the other comparisons of copies.
 */

import type { LogPosition } from "../codec/raftpb/entry.ts";
import type { HistoryState } from "../datadir/history-state.ts";
import { retiredBucket } from "../state/mvcc/write/retired-lists.ts";
import { timesBucket } from "../state/persistence/revision-times.ts";
import { recoveryOfflineAfterMs } from "./decide-history.ts";
import type { Failed, Loss, RebaseFailure, RepairFailure, TailFacts } from "./facts.ts";
import { hasPeers } from "./failure.ts";
import type { Candidate, LostWrites, OldState, RepairReport } from "./report.ts";
import type { RebaseStep, RepairStep, RestoreOverStep } from "./steps.ts";

export type CopyStep = RepairStep | RebaseStep | RestoreOverStep;

/** The results of the steps so far, and what the member could serve without any of them. */
export type Tried = Pick<Failed, "repair" | "rebase" | "restore" | "servedRevision" | "corruptTail">;

export interface Terms {
  /** The most that the last resort may lose. Only an operator gives up a key. */
  readonly lossMax: Loss;
  readonly hasBackup: boolean;
  /** @see RepairStep.isListedAlone */
  readonly isListedAlone: boolean;
}

// ---- the order of the copies ----

/** Returns the next copy to try for a single member, or undefined if there is none. */
export function nextCopy(tried: Tried, terms: Terms): CopyStep | undefined {
  const { repair, rebase, corruptTail } = tried;
  const mayLose = terms.lossMax !== "nothing";

  // 1. Its own files, if they lose nothing.
  const first: RepairStep = {
    action: "repair",
    lossMax: "nothing",
    isListedAlone: terms.isListedAlone,
    ...(corruptTail && { corruptTail }),
  };
  const canServe = tried.servedRevision !== undefined && { canServe: true as const };
  if (repair === undefined) return mayLose ? first : { ...first, isOnlyRepair: true, ...canServe };
  if (repair.kind === "blocked" || repair.kind === "has peers") return undefined;
  if ("tail" in repair && repair.tail) return stepBeforeTail({ ...tried, repair }, repair.tail, terms);

  // 2. A base, with as much of the WAL as continues it.
  if (!mayLose)
    return rebase ? undefined : { ...baseInsteadOf(repair, tried.servedRevision), mustBeLossless: true };
  if (rebase !== undefined) return lastResortAfter({ ...tried, repair, rebase }, terms);

  const base = baseInsteadOf(repair, tried.servedRevision);
  return repair.kind === "loses last writes" ? { ...base, precedesLoss: true } : base;
}

/** Steps 2 and 3 for an intact database. No copy of it could apply an entry after the corrupt data. */
function stepBeforeTail(
  { repair, rebase, corruptTail }: Tried & { repair: RepairFailure },
  tail: TailFacts,
  { lossMax, isListedAlone }: Terms,
): CopyStep | undefined {
  const mayLose = lossMax !== "nothing";
  // Without such a change, the member could admit a client that it should reject.
  const mayDropTail = mayLose || !tail.changesAccess;

  if (tail.mayBeInBackup && rebase === undefined) {
    const base: RebaseStep = { ...baseInsteadOf(repair, undefined), isOldIntact: true };
    if (mayLose) return { ...base, precedesLoss: true };
    return mayDropTail ? base : { ...base, mustBeLossless: true };
  }

  const awaitsBackup = !mayLose && rebase?.kind === "blocked";
  if (awaitsBackup || !mayDropTail) return undefined;
  return { action: "repair", lossMax: "last writes", isListedAlone, corruptTail, truncates: tail };
}

/** Returns what the failure of a base adds to the results. If it has shown peers, the order starts again. */
export function afterBase(failure: RebaseFailure): Tried {
  return failure.hasPeers ? { repair: hasPeers } : { rebase: failure };
}

function lastResortAfter(
  { repair, rebase, restore, servedRevision = 0 }: Tried & { repair: RepairFailure; rebase: RebaseFailure },
  { lossMax, hasBackup, isListedAlone }: Terms,
): CopyStep | undefined {
  // 3. Its own files, at a loss.
  if (repair.kind !== "no result") {
    const loss = repair.kind === "loses keys" ? "keys" : "last writes";
    return isWithin(loss, lossMax) ? { action: "repair", lossMax, isListedAlone } : undefined;
  }

  // 4. A restore. That sets the WAL aside, so it must be certain that the WAL continues no base.
  const mayRestore = hasBackup && rebase.kind === "unfit" && restore === undefined;
  const revisionMin = Math.max(servedRevision, rebase.loadableRevision ?? 0);
  const { authIndex } = rebase;
  return mayRestore ? { action: "restore over", revisionMin, ...(authIndex && { authIndex }) } : undefined;
}

function baseInsteadOf(repair: RepairFailure, servedRevision: number | undefined): RebaseStep {
  const step: RebaseStep = {
    action: "rebase",
    isSingle: true,
    indexMin: 0,
    revisionMin: servedRevision ?? 0,
    // An offline device must boot.
    ...(servedRevision !== undefined && { responseMsMax: recoveryOfflineAfterMs }),
  };
  if (!("result" in repair)) return step;

  // If its own files have every key, only a base that reaches further is worth its download.
  const own = repair.result;
  const indexMin = repair.kind === "loses last writes" ? own.index + 1 : 0;
  return { ...step, indexMin, revisionMin: own.revisionMin, own };
}

/** The rows of a cluster member could make it diverge, so its only copy is a base that reaches `indexMin`. */
export function baseInCluster(indexMin = 0): RebaseStep {
  return { action: "rebase", isSingle: false, indexMin, revisionMin: 0 };
}

/**
 * The base for a single member that has uploaded the entries up to `index`, and has lost the last of them.
 */
export function ownUploads(index: number, { since }: HistoryState): RebaseStep {
  return {
    action: "rebase",
    isSingle: true,
    indexMin: index,
    revisionMin: 0,
    takesBack: since === undefined ? "with the WAL" : "alone",
  };
}

/**
 * Chooses between a member's own files: the WAL alone if it has every entry of the old database, and
 * otherwise the rows of that database with the entries after them.
 * @param applied The position of the old database. Undefined if that is unreadable.
 * @param termInWal The term of that entry, if the WAL is readable from the first entry up to it.
 */
export function ownSource(
  applied: LogPosition | undefined,
  termInWal: number | undefined,
): "wal" | "database" {
  if (applied === undefined || applied.index === 0) return "wal";
  return termInWal === applied.term ? "wal" : "database";
}

// ---- what a copy loses ----

const losses: readonly Loss[] = ["nothing", "last writes", "keys"];

const isWithin = (loss: Loss, lossMax: Loss): boolean => losses.indexOf(loss) <= losses.indexOf(lossMax);

/**
 * Old versions and the times of revisions do not count: without them, the state is one that the member had.
 */
export function lossOf(report: RepairReport): Loss {
  const { keys, unidentifiedRows, writes, incompleteBuckets, doubts } = report;
  const lostBuckets = incompleteBuckets.filter((name) => name !== timesBucket && name !== retiredBucket);
  const findings = [keys, unidentifiedRows, writes, lostBuckets, doubts];
  const keepsEveryKey = findings.every(({ length }) => length === 0);
  if (!keepsEveryKey) return "keys";

  // A WAL that has lost whole frames at its end looks intact. Only the old database shows that loss.
  const { walLoss, recoveredRevision, revisionBefore = 0 } = report;
  const endsEarlier = !report.hasPeers && recoveredRevision < revisionBefore;
  return walLoss !== undefined || endsEarlier ? "last writes" : "nothing";
}

/** Returns why a repair loses too much for its step, or undefined if its result may be installed. */
export function shortfallOf(
  { lossMax, canServe }: RepairStep,
  { report, auth, lostWrites, onlyDropsHistory }: Candidate,
): RepairFailure | undefined {
  const loss = lossOf(report);
  if (loss === "nothing" && canServe && onlyDropsHistory) {
    const reason = "a repair would discard the entire history, of which only single values are corrupt";
    return { kind: "no result", reason };
  }
  if (isWithin(loss, lossMax)) return undefined;

  const revisionMin = Math.min(report.recoveredRevision, breakEvenOf(lostWrites));
  const result = { index: report.recoveredIndex, auth, revisionMin };
  const { doubts } = report;
  if (doubts.length > 0) {
    const reason = "a repair may return outdated data, because the rows do not match the last transaction";
    return { kind: "loses keys", reason, result: { ...result, doubts } };
  }
  if (loss === "keys") return { kind: "loses keys", reason: "a repair would lose data", result };

  return {
    kind: "loses last writes",
    reason: `a repair may lose the last writes: ${report.walLoss}`,
    result,
  };
}

/**
 * The failure of a repair that has not read the rows, because its WAL is incomplete. A base must then have
 * all entries of the member's own files, so their users and revision do not matter.
 * @param own `index` is the last entry that those files reach, and `message` says what the WAL lacks.
 * @param walEnd The last readable entry of the WAL.
 */
export function withoutLastWrites(
  own: { readonly index: number; readonly message: string },
  walEnd: number,
): RepairFailure {
  // Unread rows may be corrupt, so a base that ends with them is of use, unless the WAL shows later entries.
  const endsWithRows = own.index > walEnd;
  const index = endsWithRows ? own.index - 1 : own.index;

  const result = { index, auth: { isEnabled: false, revision: 0 }, revisionMin: 0 };
  return { kind: "loses last writes", reason: `a repair may lose the last writes: ${own.message}`, result };
}

/** The failure of a repair that may lose nothing, and has found a corrupt tail beside an intact database. */
export function withCorruptTail(tail: TailFacts, problem: string): RepairFailure {
  // A base must reach further than the member's own files, so their users and revision do not matter.
  const result = { index: tail.index, auth: { isEnabled: false, revision: 0 }, revisionMin: 0 };
  return { kind: "loses last writes", reason: `a repair may lose the last writes: ${problem}`, result, tail };
}

/**
 * Returns the lowest revision at which an intact copy certainly has more of the lost writes than it lacks of
 * the other ones; Infinity if none is lost. So one lost key never costs a readable key, and a lost table
 * does not outweigh a copy that lacks only the last writes.
 */
export function breakEvenOf({ lost, latestReadable, compactRevision }: LostWrites): number {
  let lowest = Number.POSITIVE_INFINITY;

  // A copy that has `count + 1` of the lost writes may lack `count` readable ones.
  for (const [count, lostRevision] of lost.entries()) {
    const readableRevision = latestReadable[count] ?? 0;
    lowest = Math.min(lowest, Math.max(lostRevision, readableRevision));
  }
  return Math.max(lowest, compactRevision);
}

// ---- whether another copy is good enough ----

const lacksUsers = "it lacks a change of users, roles or authentication";

/** Whether a candidate that ends at `index` has other users than the later result of the own rows. */
function revertsUsers(index: number, auth: Candidate["auth"], own: NonNullable<RebaseStep["own"]>): boolean {
  const hasSameUsers = auth.isEnabled === own.auth.isEnabled && auth.revision === own.auth.revision;
  return index < own.index && !hasSameUsers;
}

/** Returns why the candidate from a base must not replace the old database, or undefined if it may. */
export function objectionTo(
  { revisionMin, own, takesBack }: RebaseStep,
  { report: { recoveredIndex, recoveredRevision, walLoss }, auth }: Candidate,
  { position, isLoadable, auth: oldAuth }: OldState,
): string | undefined {
  // Such a change takes no revision, so the member has counted as idle.
  if (takesBack !== undefined) return auth.revision < oldAuth.revision ? lacksUsers : undefined;

  // The revision of a doubtful result may be too high, because the WAL was applied to other data.
  const doubts = own?.doubts ?? [];
  const hasEveryEntry = walLoss === undefined && recoveredIndex >= (own?.index ?? 0);
  if (doubts.length > 0 && hasEveryEntry) return undefined;

  if (recoveredRevision < revisionMin)
    return `the WAL continues it up to revision ${recoveredRevision}, and must reach ${revisionMin}`;

  if (doubts.includes("metadata")) return undefined;
  if (own !== undefined) return revertsUsers(recoveredIndex, auth, own) ? lacksUsers : undefined;

  // No repair has valued the old rows. But they can still be used, after a forced start or without the WAL.
  const loadableIndex = isLoadable ? position!.appliedIndex : 0;
  if (recoveredIndex < loadableIndex)
    return `the WAL continues it up to entry ${recoveredIndex}, and the old database has entry ${loadableIndex}`;
  return undefined;
}

/**
 * Whether the candidate may lack a write that this member has had.
 * @param walEnd The last readable entry of the WAL.
 * @param isFromPeer Whether its base is the database of a running peer, whose log has what this WAL lacks.
 */
export function mayLoseWrites({ report }: Candidate, walEnd: number, isFromPeer: boolean): boolean {
  if (lossOf(report) === "nothing") return false;
  if (report.hasPeers) return !isFromPeer;

  // The backup has uploads that the WAL has lost, and nothing readable is later.
  const { recoveredIndex, recoveredRevision, revisionBefore = 0 } = report;
  return recoveredIndex <= walEnd || recoveredRevision < revisionBefore;
}

/** Whether the candidate ends before authentication was enabled. Only an operator installs such a one. */
export function disablesAuth({ report, auth }: Candidate, { position, auth: oldAuth }: OldState): boolean {
  const endsEarlier = report.recoveredIndex < (position?.appliedIndex ?? 0);
  return !report.hasPeers && endsEarlier && oldAuth.isEnabled && !auth.isEnabled;
}
