/** Performs the steps "repair" and "rebase", for the loop and for an operator. Loaded only when needed. */

import { CopyTooLargeError } from "../../datadir/copy-space.ts";
import { hasEntry, type Inventory, takeInventory } from "../../datadir/inventory.ts";
import { type MemberDirs, names } from "../../datadir/layout.ts";
import { lockStopped } from "../../datadir/offline/open-stopped.ts";
import { messageOf, toError } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { isFileSystemCorrupt, systemErrorOf } from "../../lib/system-error.ts";
import { UnknownFormatError } from "../../lib/unknown-format-error.ts";
import type { PeerView } from "../../replication/raft/auto/resolve-identity.ts";
import { describeTail } from "../../replication/raft/start/wal-tail.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { DirInUseError, LockFailedError } from "../../runtime/files/dir-lock.ts";
import { exists, isMissing } from "../../runtime/files/exists.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { BackendCorruptError, BackendIoError } from "../../storage/backend/errors.ts";
import { isUnreadable } from "../../storage/wal/salvage.ts";
import {
  disablesAuth,
  lossOf,
  mayLoseWrites,
  objectionTo,
  shortfallOf,
  withCorruptTail,
  withoutLastWrites,
} from "../decide-copy.ts";
import type { RebaseFailure, RepairFailure } from "../facts.ts";
import { hasPeers as ofClusterMember } from "../failure.ts";
import { type Candidate, describeLostWrites, type OldState, type RepairReport } from "../report.ts";
import type { RebaseStep, RepairStep } from "../steps.ts";
import type { SurveyWal } from "../survey-once.ts";
import { type BaseSource, UnfitBaseError } from "./base-source.ts";
import { reportingReadErrors } from "./read-errors.ts";
import {
  type BaseOptions,
  buildFromBase,
  buildFromOwnFiles,
  ClusterMemberError,
  confirmsEnd,
  IncompleteWalError,
  inspectOld,
  install,
  type RepairSite,
} from "./rebuild-member.ts";
import { withRepairSite } from "./repair-site.ts";
import { noWal, surveyWal, type WalSurvey } from "./survey-wal.ts";
import { findTail, previewTruncation, truncateTail } from "./truncate-tail.ts";
import { readingUntil } from "./until-aborted.ts";

/** The files cannot be changed now, which says nothing about the data. */
class UnavailableError extends Error {}

const obstacles = [
  UnavailableError,
  DirInUseError,
  LockFailedError,
  CopyTooLargeError,
  BackendIoError,
  UnknownFormatError,
];

/** Whether a repair has failed for a reason that does not show that the backup is the better copy. */
function isObstacle(error: unknown): boolean {
  if (obstacles.some((obstacle) => error instanceof obstacle)) return true;

  const failedCall = systemErrorOf(error);
  if (failedCall === undefined) return false;

  // A read that keeps failing with EIO means that the data is lost, and so does a corrupt inode.
  const isLostRead = failedCall.code === "EIO" && failedCall.syscall === "read";
  return !isLostRead && !isFileSystemCorrupt(failedCall) && !isMissing(failedCall);
}

/** Runs `work` on the files of a member that has closed them. */
export type WithSite = <T>(work: (site: RepairSite) => Promise<T>) => Promise<T>;

/** @param signal See `withRepairSite`. */
export function withSiteIn(dirs: MemberDirs, signal?: AbortSignal): WithSite {
  return async (work) => {
    const found = await inventoryOf(dirs);
    if (!found.isWalInside && !found.isBound)
      throw new UnavailableError(`the disk of ${found.log} or ${found.stores} may not be mounted`);
    if (hasEntry(found, names.repaired))
      throw new UnavailableError("the next start installs the repaired database");

    const locked = await lockStopped(dirs.dataDir, dirs.walDir, undefined, { mayLackDatabase: true });
    return withRepairSite(locked, work, signal).finally(locked.release);
  };
}

/** Surveys the WAL of a member that has closed it. Rejects once `signal` has aborted. */
export async function surveyWalIn(dirs: MemberDirs, signal?: AbortSignal): Promise<WalSurvey | undefined> {
  const { log } = await inventoryOf(dirs);
  if (!(await exists(log))) return undefined;

  return surveyWal({ disk: readingUntil(signal, nodeDisk), dir: log, clock: systemClock });
}

function inventoryOf(dirs: MemberDirs): Promise<Inventory> {
  return takeInventory(dirs).catch((error: unknown) => {
    throw new UnavailableError(messageOf(error));
  });
}

/** How far a member's backup reaches. */
export interface Uploads {
  /** The last entry that the member has recorded as uploaded, or 0. */
  recordedIndex(): Promise<number>;
  /** The last entry in the target, or 0. Rejects if that does not respond in time. */
  endIndex(): Promise<number>;
}

/** What both steps need. */
export interface Rebuilder {
  readonly withSite: WithSite;
  readonly surveyWal: SurveyWal;
  readonly clock: Clock;
  /** Undefined without a backup. */
  readonly uploads?: Uploads | undefined;
  /** @see ReplayOptions.maxLearners */
  readonly maxLearners?: number;
  /**
   * Set for `utl repair`, which needs no setting's permission, and does not wait for a source that has
   * failed.
   */
  readonly operator?: { readonly onWarning: (text: string) => void };
  /** The new database is built and reported, but not installed. */
  readonly isDryRun?: boolean;
}

/**
 * Replaces the database, and keeps the old one beside it. An intact one stays, and the WAL loses its corrupt
 * tail instead. After a failure, the data is unchanged, or the next start completes the change.
 * Never rejects.
 */
export async function tryRepair(
  step: RepairStep,
  rebuilder: Rebuilder,
): Promise<RepairReport | RepairFailure> {
  const { withSite, clock, operator, isDryRun } = rebuilder;

  const withoutCopy = await tryWithoutCopy(step, rebuilder);
  if (withoutCopy !== undefined) return withoutCopy;

  // The stored membership decides. The settings do only if that is lost.
  let hasPeers = !step.isListedAlone;
  let wal: WalSurvey | undefined;
  let hasReadErrors = false;

  const repair = async (site: RepairSite) => {
    wal ??= await rebuilder.surveyWal();
    hasPeers = wal?.hasPeers ?? hasPeers;
    if (hasPeers) throw new ClusterMemberError();

    hasReadErrors ||= wal?.hasReadErrors === true;
    const observed = reportingReadErrors(site, () => (hasReadErrors = true));
    const rebuilt = await buildFromOwnFiles(observed, wal, step.isOnlyRepair);
    const shortfall = shortfallOf(step, rebuilt);
    if (shortfall !== undefined) return shortfall;
    return isDryRun ? rebuilt.report : install(site, rebuilt, operator === undefined);
  };

  // A loss leads to another copy, which may lack the last writes. One failed call must not cause that.
  // A member that can serve gives up nothing after this step, and a second copy would double its outage.
  const findingOf = (result: RepairReport | RepairFailure) => {
    const isFinal = step.canServe && !hasReadErrors;
    return "kind" in result && !isFinal ? result.reason : undefined;
  };
  try {
    return await confirmRead(() => withSite(repair), { clock, findingOf, isFinal: needsNoConfirmation });
  } catch (error) {
    if (hasPeers || error instanceof ClusterMemberError) return ofClusterMember;
    if (error instanceof IncompleteWalError) return withoutLastWrites(error, wal?.end.index ?? 0);

    const kind = isObstacle(error) ? "blocked" : "no result";
    return { kind, reason: messageOf(error), error: toError(error) };
  }
}

/** Resolves with undefined if the member needs a new database. Never rejects. */
async function tryWithoutCopy(
  step: RepairStep,
  rebuilder: Rebuilder,
): Promise<RepairReport | RepairFailure | undefined> {
  const { truncates, corruptTail } = step;
  const { withSite, operator } = rebuilder;

  if (truncates !== undefined) {
    return withSite((site) => dropTail(site, step, rebuilder)).catch((error: unknown) => ({
      kind: "blocked" as const,
      reason: messageOf(error),
      error: toError(error),
    }));
  }

  // An operator has no start that would have shown the state of the WAL.
  const isOperatorsFirstStep = operator !== undefined && step.lossMax === "nothing";
  if (corruptTail === undefined && !isOperatorsFirstStep) return undefined;

  // The repair that follows meets the same error, and classifies it.
  return withSite((site) => inspectTail(site, step, rebuilder)).catch(() => undefined);
}

async function inspectTail(
  site: RepairSite,
  { corruptTail }: RepairStep,
  { uploads, isDryRun }: Rebuilder,
): Promise<RepairReport | RepairFailure | undefined> {
  const tail = await findTail(site, corruptTail?.tail);
  if (tail === undefined) return undefined;

  const isIntact = corruptTail?.isDatabaseIntact || (await site.checkOld()).kind === "intact";
  if (!isIntact) return undefined;

  // Without a corrupt tail, the database only lacks a bump, which loses nothing.
  const { last, corrupt } = tail;
  if (corrupt === undefined) return isDryRun ? previewTruncation(tail) : truncateTail(site, tail);

  const mayBeInBackup = uploads !== undefined && (await mayReachBeyond(uploads, last.index));
  const facts = { index: last.index, mayBeInBackup, changesAccess: corrupt.changesAccess };
  return withCorruptTail(facts, describeTail(tail, corrupt));
}

/** The disk may have lost the record too, so the target is queried. But an offline device must boot. */
async function mayReachBeyond(uploads: Uploads, index: number): Promise<boolean> {
  if ((await uploads.recordedIndex()) > index) return true;
  return (await uploads.endIndex().catch(() => 0)) > index;
}

/** @throws Error if the WAL does not have the tail that the decision was about. */
async function dropTail(
  site: RepairSite,
  { truncates, corruptTail }: RepairStep,
  { isDryRun }: Rebuilder,
): Promise<RepairReport> {
  const tail = await findTail(site, corruptTail?.tail);
  const isSameTail =
    tail?.last.index === truncates!.index && tail.corrupt?.changesAccess === truncates!.changesAccess;
  if (!isSameTail) throw new Error("the WAL has changed since it was read");

  return isDryRun ? previewTruncation(tail) : truncateTail(site, tail);
}

function needsNoConfirmation(error: unknown): boolean {
  const { isUnconfirmed = false } = error as { isUnconfirmed?: boolean };
  return error instanceof ClusterMemberError || (isObstacle(error) && !isUnconfirmed);
}

/** Calls `use` with the sources of a base, in order of preference, and with the peers of a cluster member. */
export type WithSources = <T>(
  wal: WalSurvey,
  use: (sources: readonly BaseSource[], peers?: PeerView) => Promise<T>,
) => Promise<T>;

/** Like `tryRepair`, but from a base. */
export async function tryRebase(
  step: RebaseStep,
  rebuilder: Rebuilder,
  withSources: WithSources,
): Promise<RepairReport | RebaseFailure> {
  let old: OldState | undefined;
  let peers: PeerView | undefined;

  const rebase = async (site: RepairSite): Promise<RepairReport | RebaseFailure> => {
    const survey = await rebuilder.surveyWal();
    const wal = survey ?? (step.own && noWal);
    if (wal === undefined) throw new UnfitBaseError("the WAL is missing or unreadable");

    // A check of the old database can take minutes, in which the peers must see this member.
    return withSources(wal, async (sources, view) => {
      peers = view;
      old = await inspectOld(site, survey);
      const options = await baseOptionsOf(step, rebuilder, site, { old, wal });

      const wouldWait = view?.hasSilentVoter && !options.isEndConfirmed;
      if (step.mayRejoin && wouldWait)
        return failureOf("blocked", "with a base, it would count in no quorum until every voter responds");

      const rebuilt = await buildFromBase(site, { ...options, sources });
      if ("kind" in rebuilt) return rebuilt;
      return rebuilder.isDryRun ? rebuilt.report : install(site, rebuilt, rebuilder.operator === undefined);
    });
  };

  // A restore may follow if no base fits, and must then reach the old database.
  const rebaseOrInspect = (opened: RepairSite) => {
    const site = step.isOldIntact ? withIntactOld(opened) : opened;
    return rebase(site).catch(async (error: unknown) => {
      if (isUnfit(error)) old ??= await inspectOld(site, undefined);
      throw error;
    });
  };

  const result = await rebuilder.withSite(rebaseOrInspect).catch(rebaseFailureOf);
  if (!("kind" in result)) return result;

  const loadableRevision = old?.isLoadable ? old.position!.revision : undefined;
  const authIndex = old?.auth.isEnabled ? old.position!.appliedIndex : undefined;
  return { ...result, peers, loadableRevision, authIndex };
}

const withIntactOld = (site: RepairSite): RepairSite => ({
  ...site,
  checkOld: async () => ({ kind: "intact" }),
});

/** @throws UnfitBaseError if no base can fit. */
async function baseOptionsOf(
  step: RebaseStep,
  { operator, maxLearners }: Rebuilder,
  site: RepairSite,
  { old, wal: survey }: { readonly old: OldState; readonly wal: WalSurvey },
): Promise<Omit<BaseOptions, "sources">> {
  if (step.takesBack && survey.hasPeers) throw new UnfitBaseError("it has other members");

  const accept: BaseOptions["accept"] = (candidate, source) => {
    const objection = objectionTo(step, candidate, old);
    if (objection !== undefined) throw new UnfitBaseError(objection);

    // The terms of the step hold for one kind of member only, and the peers may have a better base.
    if (step.isSingle && candidate.report.hasPeers) throw new ClusterMemberError();

    if (operator === undefined) requirePermitted(step, candidate, old);
    else if (disablesAuth(candidate, old)) operator.onWarning(withoutAuth);

    if (step.mustBeLossless && mayLoseWrites(candidate, survey.end.index, source.isPeer === true))
      throw new UnfitBaseError("it may lack the last writes, so only `etclite utl repair` installs it");
  };

  // The backup has shown that the WAL of a member which takes its uploads back has lost its end.
  const isEndConfirmed = step.takesBack === undefined && (await confirmsEnd(site));

  return {
    wal: step.takesBack === "alone" ? { ...noWal, baseIndexes: [0] } : survey,
    indexMin: step.indexMin,
    revisionWithoutWal: step.own && step.revisionMin,
    old: old.position,
    isEndConfirmed,
    maxLearners,
    accept,
    ignoresFailures: operator !== undefined || step.precedesLoss,
  };
}

const withoutAuth =
  "the new database ends before authentication was enabled: enable it again before you admit clients";

const failureOf = (kind: RebaseFailure["kind"], reason: string) => ({ kind, reason, hasCopied: false });

function rebaseFailureOf(error: unknown): RebaseFailure {
  if (isUnfit(error)) return failureOf("unfit", messageOf(error));

  const isOwnObstacle = obstacles.some((obstacle) => error instanceof obstacle);
  return { ...failureOf("blocked", messageOf(error)), ...(isOwnObstacle && { obstacle: toError(error) }) };
}

/** @throws if only an operator may install the candidate. */
function requirePermitted({ isSingle }: RebaseStep, candidate: Candidate, old: OldState): void {
  if (!isSingle && !candidate.report.hasPeers) throw new UnfitBaseError("it has no other member");

  // A restore would lack that too, so the base does not count as unfit.
  if (disablesAuth(candidate, old))
    throw new Error("it ends before authentication was enabled, so only `etclite utl repair` installs it");
}

const isUnfit = (error: unknown): boolean => error instanceof UnfitBaseError || isLostFile(error);

/** No repair can read the WAL, or the record of its rejected entries. */
function isLostFile(error: unknown): boolean {
  if (error instanceof BackendCorruptError || isUnreadable(error)) return true;

  const failedCall = systemErrorOf(error);
  return failedCall !== undefined && isFileSystemCorrupt(failedCall);
}

/** Where a member reports what the loop has done. */
export interface Announcer {
  readonly logger: Logger;
  /** Called if the new database may lack acknowledged writes. */
  readonly onLoss: (text: string) => void;
  /** Called instead after any other repair. */
  readonly onRepair?: (text: string) => void;
}

/** Announces a new database and returns undefined, or returns the failure of its step. */
export function announce<Failure extends RepairFailure | RebaseFailure>(
  result: RepairReport | Failure,
  { logger, onLoss, onRepair }: Announcer,
): Failure | undefined {
  if ("kind" in result) return result;

  const { revision, quarantine, walLoss, base, hasPeers, recoveredRevision, droppedEntries } = result;
  if (droppedEntries !== undefined) {
    const fields = { revision, "recovered-revision": recoveredRevision, "dropped-entries": droppedEntries };
    logger.warn("dropped the corrupt tail of the WAL", {
      ...fields,
      "wal-loss": walLoss,
      "kept-as": quarantine,
      ...(result.isCopyPartial && { "kept-part": "only the first MiB, for lack of disk space" }),
    });

    const dropped = `${droppedEntries} readable ${droppedEntries === 1 ? "entry" : "entries"}`;
    onLoss(`${describeLostWrites(recoveredRevision)}, and it has dropped ${dropped} after that`);
    return undefined;
  }

  const reach = hasPeers
    ? { "wal-kept-up-to-entry": result.recoveredIndex }
    : { revision, "recovered-revision": recoveredRevision };
  const losses = { "wal-loss": walLoss, "lost-history-before": result.historyBefore };
  logger.warn("repaired the database", { ...reach, base, "old-database": quarantine, ...losses });

  // A member of a cluster may still get the entries from its peers.
  if (lossOf(result) !== "nothing" && !hasPeers) onLoss(describeLostWrites(recoveredRevision));
  else onRepair?.(`has repaired its database; the old files are in ${quarantine}`);
  return undefined;
}
