/** The "repair" step, on a real data directory. Loaded only when a member heals itself. */

import { messageOf } from "../lib/caught.ts";
import type { Logger } from "../lib/logger.ts";
import { confirmRead } from "../lib/runtime/disk/confirm-read.ts";
import { DirInUseError, LockFailedError } from "../lib/runtime/files/dir-lock.ts";
import { isMissing } from "../lib/runtime/files/exists.ts";
import { isFileSystemCorrupt, systemErrorOf } from "../lib/system-error.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import { CopyTooLargeError } from "../server/datadir/copy-space.ts";
import { hasEntry, takeInventory } from "../server/datadir/inventory.ts";
import { type MemberDirs, names } from "../server/datadir/layout.ts";
import { lockStopped } from "../server/datadir/offline/open-stopped.ts";
import {
  ClusterMemberError,
  keepsEveryKey,
  type RepairReport,
  repairDataDir,
} from "../server/datadir/offline/repair.ts";
import { BackendIoError } from "../storage/backend/errors.ts";
import type { RepairFailure } from "./facts.ts";

const obstacles = [
  ClusterMemberError,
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

/**
 * Resolves with undefined if the database was replaced, and the old one kept beside it. Otherwise the data is
 * unchanged. Never rejects.
 */
export function repairData(
  dirs: MemberDirs,
  mayLoseLastWrites: boolean,
  logger: Logger,
): Promise<RepairFailure | undefined> {
  // A loss leads to a restore, which discards the writes after the backup. One failed call must not cause
  // that.
  const lossIn = (failure: RepairFailure | undefined) =>
    failure?.kind === "blocked" ? undefined : failure?.reason;
  return confirmRead(() => repairOnce(dirs, mayLoseLastWrites, logger), { findingOf: lossIn });
}

async function repairOnce(
  dirs: MemberDirs,
  mayLoseLastWrites: boolean,
  logger: Logger,
): Promise<RepairFailure | undefined> {
  try {
    const found = await takeInventory(dirs);
    if (!found.isWalInside && !found.isBound) {
      return { kind: "blocked", reason: `the disk of ${found.log} or ${found.stores} may not be mounted` };
    }
    if (hasEntry(found, names.repaired)) {
      return { kind: "blocked", reason: "the next start installs the repaired database" };
    }
  } catch (error) {
    return { kind: "blocked", reason: messageOf(error) };
  }

  try {
    const accepts = (report: RepairReport) =>
      keepsEveryKey(report) && (mayLoseLastWrites || report.walLoss === undefined);
    const locked = await lockStopped(dirs.dataDir, dirs.walDir, undefined);
    const report = await repairDataDir(locked, { accepts, acceptsMissingWal: true }).finally(locked.release);
    if (report.quarantine === undefined) return lossOf(report);

    const { revision, quarantine, walLoss } = report;
    logger.warn("repaired the database", { revision, "old-database": quarantine, "wal-loss": walLoss });
    return undefined;
  } catch (error) {
    return { kind: isObstacle(error) ? "blocked" : "loses keys", reason: messageOf(error) };
  }
}

function lossOf(report: RepairReport): RepairFailure {
  if (!keepsEveryKey(report)) return { kind: "loses keys", reason: "a repair would lose data" };

  const reason = `a repair may lose the last writes: ${report.walLoss}`;
  return { kind: "loses last writes", reason, revision: report.recoveredRevision };
}
