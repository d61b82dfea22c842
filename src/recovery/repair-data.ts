/** The "repair" step, on a real data directory. Loaded only when a member heals itself. */

import { messageOf } from "../lib/caught.ts";
import type { Logger } from "../lib/logger.ts";
import { DirInUseError } from "../lib/runtime/files/dir-lock.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import { CopyTooLargeError } from "../server/datadir/copy-space.ts";
import { takeInventory } from "../server/datadir/inventory.ts";
import type { MemberDirs } from "../server/datadir/layout.ts";
import { lockStopped } from "../server/datadir/offline/open-stopped.ts";
import {
  ClusterMemberError,
  keepsEveryKey,
  type RepairReport,
  repairDataDir,
} from "../server/datadir/offline/repair.ts";
import { BackendFormatError } from "../storage/backend/errors.ts";
import type { RepairFailure } from "./facts.ts";

/** These do not show that the backup is the better copy. */
const obstacles = [
  ClusterMemberError,
  DirInUseError,
  CopyTooLargeError,
  UnknownFormatError,
  BackendFormatError,
];

/**
 * Resolves with undefined if the database was replaced, and the old one kept beside it. Otherwise the data is
 * unchanged. Never rejects.
 */
export async function repairData(
  dirs: MemberDirs,
  mayLoseLastWrites: boolean,
  logger: Logger,
): Promise<RepairFailure | undefined> {
  try {
    const found = await takeInventory(dirs);
    if (!found.isWalInside && !found.isBound) {
      return { kind: "blocked", reason: `the disk of ${found.log} or ${found.stores} may not be mounted` };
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
    const isBlocked = obstacles.some((obstacle) => error instanceof obstacle);
    return { kind: isBlocked ? "blocked" : "loses keys", reason: messageOf(error) };
  }
}

function lossOf(report: RepairReport): RepairFailure {
  if (!keepsEveryKey(report)) return { kind: "loses keys", reason: "a repair would lose data" };

  const reason = `a repair may lose the last writes: ${report.walLoss}`;
  return { kind: "loses last writes", reason, revision: report.recoveredRevision };
}
