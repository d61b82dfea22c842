/** The steps "repair" and "rebase". Loaded only when a member needs them. */

import { messageOf } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { confirmRead } from "../../lib/runtime/disk/confirm-read.ts";
import { DirInUseError, LockFailedError } from "../../lib/runtime/files/dir-lock.ts";
import { isMissing } from "../../lib/runtime/files/exists.ts";
import { isFileSystemCorrupt, systemErrorOf } from "../../lib/system-error.ts";
import { UnknownFormatError } from "../../lib/unknown-format-error.ts";
import { CopyTooLargeError } from "../../server/datadir/copy-space.ts";
import { hasEntry, takeInventory } from "../../server/datadir/inventory.ts";
import { type MemberDirs, names } from "../../server/datadir/layout.ts";
import { lockStopped } from "../../server/datadir/offline/open-stopped.ts";
import type { BackendPosition } from "../../storage/backend/backend.ts";
import { BackendCorruptError, BackendIoError } from "../../storage/backend/errors.ts";
import type { RepairFailure } from "../facts.ts";
import type { RebaseStep, RepairStep } from "../steps.ts";
import type { BaseSource } from "./base-source.ts";
import {
  ClusterMemberError,
  type RebaseFailure,
  type RepairReport,
  type RepairSite,
  rebaseMember,
  repairMember,
} from "./rebuild-member.ts";
import { keepsEveryKey } from "./rebuild-store.ts";
import { withRepairSite } from "./repair-site.ts";
import { surveyWal, type WalSurvey } from "./survey-wal.ts";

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
  const isUnreadable = failedCall.code === "EIO" && failedCall.syscall === "read";
  return !isUnreadable && !isFileSystemCorrupt(failedCall) && !isMissing(failedCall);
}

/** Runs `work` on the files of a member that has closed them. */
export type WithSite = <T>(work: (site: RepairSite) => Promise<T>) => Promise<T>;

export function withSiteIn(dirs: MemberDirs): WithSite {
  return async (work) => {
    const found = await takeInventory(dirs).catch((error: unknown) => {
      throw new UnavailableError(messageOf(error));
    });
    if (!found.isWalInside && !found.isBound)
      throw new UnavailableError(`the disk of ${found.log} or ${found.stores} may not be mounted`);
    if (hasEntry(found, names.repaired))
      throw new UnavailableError("the next start installs the repaired database");

    const locked = await lockStopped(dirs.dataDir, dirs.walDir, undefined, { mayLackDatabase: true });
    return withRepairSite(locked, work).finally(locked.release);
  };
}

export interface RepairEnvironment {
  readonly withSite: WithSite;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called if the new database may lack acknowledged writes. */
  readonly onLoss: (text: string) => void;
}

/**
 * Resolves with undefined if the database was replaced, and the old one kept beside it. Otherwise the data is
 * unchanged. Never rejects.
 */
export function repairData(
  step: RepairStep,
  environment: RepairEnvironment,
): Promise<RepairFailure | undefined> {
  // A loss can lead to a restore, which discards the writes after the backup. One failed call must not cause
  // that.
  const lossIn = (failure: RepairFailure | undefined) =>
    failure?.kind === "blocked" || failure?.kind === "has peers" ? undefined : failure?.reason;
  return confirmRead(() => repairOnce(step, environment), { clock: environment.clock, findingOf: lossIn });
}

async function repairOnce(
  { mayLoseLastWrites, isListedAlone }: RepairStep,
  environment: RepairEnvironment,
): Promise<RepairFailure | undefined> {
  const accepts = (report: RepairReport) =>
    keepsEveryKey(report) && (mayLoseLastWrites || report.walLoss === undefined);

  // The stored membership decides. The settings do only if that is lost.
  let hasPeers = !isListedAlone;
  try {
    const report = await environment.withSite(async (site) => {
      hasPeers = (await surveyWal(site.files))?.hasPeers ?? hasPeers;
      if (hasPeers) throw new ClusterMemberError();
      return repairMember(site, accepts);
    });
    if (report.quarantine === undefined) return lossOf(report);

    announce(report, environment);
    return undefined;
  } catch (error) {
    if (hasPeers || error instanceof ClusterMemberError) return { kind: "has peers", reason: "it has peers" };
    return { kind: isObstacle(error) ? "blocked" : "loses keys", reason: messageOf(error) };
  }
}

function lossOf(report: RepairReport): RepairFailure {
  const reach = { index: report.recoveredIndex, revision: report.recoveredRevision };
  if (!keepsEveryKey(report)) return { kind: "loses keys", reason: "a repair would lose data", reach };

  return { kind: "loses last writes", reason: `a repair may lose the last writes: ${report.walLoss}`, reach };
}

function announce(report: RepairReport, { logger, onLoss }: RepairEnvironment): void {
  const { revision, quarantine, walLoss, base, hasPeers, recoveredRevision } = report;
  const reach = hasPeers ? { "wal-kept-up-to-entry": report.recoveredIndex } : { revision };
  logger.warn("repaired the database", { ...reach, base, "old-database": quarantine, "wal-loss": walLoss });

  // A member of a cluster may still get the entries from its peers.
  if (walLoss !== undefined && !hasPeers)
    onLoss(
      `may have lost acknowledged writes: its WAL was readable only up to revision ${recoveredRevision}`,
    );
}

/** Calls `use` with the sources of a base, in order of preference. */
export type WithSources = <T>(
  wal: WalSurvey,
  use: (sources: readonly BaseSource[]) => Promise<T>,
) => Promise<T>;

/** Like `repairData`, but from a base. */
export async function rebaseData(
  step: RebaseStep,
  environment: RepairEnvironment,
  withSources: WithSources,
): Promise<RebaseFailure | undefined> {
  const rebase = async (site: RepairSite): Promise<RepairReport | RebaseFailure> => {
    const wal = await surveyWal(site.files);
    if (wal === undefined)
      return { kind: "unfit", reason: "the WAL is missing or unreadable", hasCopied: false };
    if (!step.isSingle && wal.hasPeers === false)
      return { kind: "blocked", reason: "a single member needs `recovery: automatic`", hasCopied: false };

    const options = { wal, indexMin: step.indexMin, objectionTo: objectionOf(step) };
    return withSources(wal, (sources) => rebaseMember(site, { ...options, sources }));
  };

  try {
    const result = await environment.withSite(rebase);
    if ("kind" in result) return result;

    announce(result, environment);
    return undefined;
  } catch (error) {
    return { kind: isLostFile(error) ? "unfit" : "blocked", reason: messageOf(error), hasCopied: false };
  }
}

/** No repair can open the WAL, or the record of its rejected entries. */
function isLostFile(error: unknown): boolean {
  const failedCall = systemErrorOf(error);
  return (
    error instanceof BackendCorruptError || (failedCall !== undefined && isFileSystemCorrupt(failedCall))
  );
}

/** Without an operator, a member gives up nothing that its old database still shows. */
function objectionOf({ isSingle, revisionMin }: RebaseStep) {
  return (report: RepairReport, old: BackendPosition | undefined): string | undefined => {
    const { hasPeers = false, recoveredIndex, recoveredRevision } = report;
    if (hasPeers === isSingle) return hasPeers ? "it has other members" : "it has no other member";

    if (old !== undefined && recoveredIndex < old.appliedIndex)
      return `the WAL continues it up to entry ${recoveredIndex}, and the old database has entry ${old.appliedIndex}`;
    if (recoveredRevision < revisionMin)
      return `the WAL continues it up to revision ${recoveredRevision}, and must reach ${revisionMin}`;
    return undefined;
  };
}
