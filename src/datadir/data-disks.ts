/**
 * The disks that hold a data directory. Each has a `reserve` file, next to the backend or the WAL, that is
 * released when the disk fills up.
 */

import { stat } from "node:fs/promises";
import { join } from "node:path";
import { isNoSpaceError } from "../lib/disk.ts";
import { rename, rm, truncate, writeFile } from "../runtime/disk/claimed-files.ts";
import { diskSpace, diskSpaceBlocking, probeSpace } from "../runtime/disk/disk-space.ts";
import { preallocate } from "../runtime/disk/preallocate.ts";
import { existingDir } from "../runtime/files/exists.ts";
import type { DataDisk } from "../state/persistence/disk-space-monitor.ts";
import type { DataPaths } from "./layout.ts";
import { names } from "./layout.ts";

/** Enough to flush in-memory state and checkpoint SQLite's WAL. */
const reserveBytesMax = 64 * 1024 * 1024;
/** Fraction of the disk to reserve when that is less than `reserveBytesMax`. */
const reserveFraction = 1 / 16;

/** Returns one entry per distinct device. The backend directory must exist; the WAL directory need not. */
export async function dataDisksOf({ stores, log }: DataPaths): Promise<DataDisk[]> {
  const logDir = await existingDir(log);
  const isSameDevice = (await stat(stores)).dev === (await stat(logDir)).dev;
  return Promise.all((isSameDevice ? [stores] : [stores, logDir]).map(openDisk));
}

async function openDisk(dir: string): Promise<DataDisk> {
  const path = join(dir, names.reserve);
  const tempPath = `${path}.tmp`;
  const { totalBytes } = (await diskSpace(dir).catch(() => undefined)) ?? {
    totalBytes: Number.POSITIVE_INFINITY,
  };
  const reserveBytes = Math.floor(Math.min(reserveBytesMax, totalBytes * reserveFraction));
  /** Set once the reserve was deleted, after which not even an empty file may fit. */
  let wasDeleted = false;
  let releaseCount = 0;

  const createReserve: DataDisk["createReserve"] = async (bytes, signal) => {
    // A release deletes the temporary file. Further writes to it would take the released space.
    const releasesBefore = releaseCount;
    const wasReleased = () => releaseCount !== releasesBefore;
    const untilReleased = {
      get aborted() {
        return signal.aborted || wasReleased();
      },
    };

    try {
      await preallocate(tempPath, bytes, untilReleased);
      if (wasReleased()) return false;

      if (!signal.aborted) await rename(tempPath, path);
      return true;
    } catch (error) {
      const lacksSpace = wasReleased() || isNoSpaceError(error);
      if (!lacksSpace) throw error;
      return false;
    } finally {
      await rm(tempPath, { force: true });
    }
  };

  const shrink = async (toBytes: number) => {
    releaseCount++;
    await rm(tempPath, { force: true });
    const found = await stat(path).catch(() => undefined);
    if (found === undefined || found.size <= toBytes) return;

    try {
      // Truncate instead of deleting: an empty file records that a reserve existed.
      await truncate(path, Math.floor(toBytes));
    } catch (error) {
      if (!isNoSpaceError(error)) throw error;

      // Btrfs rejects a truncation once a quota is used up, but not a deletion.
      await rm(path);
      wasDeleted = true;
      await writeFile(path, "", { mode: 0o600 }).catch(() => {});
      if (toBytes > 0) await createReserve(Math.floor(toBytes), { aborted: false });
    }
  };
  /** The WAL and the database may both find the disk full, and one must not undo the other's release. */
  let shrinking = Promise.resolve();

  return {
    dir,
    reserveBytes,
    space: () => diskSpace(dir),
    spaceBlocking: () => diskSpaceBlocking(dir),
    probe: (bytes) => probeSpace(tempPath, bytes),
    async reservedBytes() {
      const found = await stat(path).catch(() => undefined);
      if (found === undefined) return wasDeleted ? 0 : undefined;
      // In a copied data directory the file may be sparse, and then reserves nothing.
      return found.blocks > 0 || process.platform === "win32" ? found.size : 0;
    },
    createReserve,
    shrinkReserve(toBytes) {
      shrinking = shrinking.catch(() => {}).then(() => shrink(toBytes));
      return shrinking;
    },
  };
}
