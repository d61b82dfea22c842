/** The disks that a data folder is on, each with its reserve: a file of that name beside the stores, or beside the log. */
import { rename, rm, stat, truncate } from "node:fs/promises";
import { join } from "node:path";
import { diskSpace } from "../../runtime/disk-space.ts";
import { existingDir } from "../../runtime/exists.ts";
import { takeBlocks } from "../../runtime/take-blocks.ts";
import type { DataDisk } from "../../server/disk/disk-room.ts";
import type { DataPlaces } from "../../utl/data-folder/places.ts";

export const reserveName = "reserve";

/** Enough to write down what is in memory, and to bring home what SQLite has written ahead. */
const reserveBytesMax = 64 * 1024 * 1024;
/** Of a small disk, so much. */
const reservePart = 1 / 16;

/** The stores' folder exists, the log's may not yet. */
export async function dataDisksOf({ stores, log }: DataPlaces): Promise<DataDisk[]> {
  const logDir = await existingDir(log);
  const isOne = (await stat(stores)).dev === (await stat(logDir)).dev;
  return Promise.all((isOne ? [stores] : [stores, logDir]).map(openDisk));
}

async function openDisk(dir: string): Promise<DataDisk> {
  const path = join(dir, reserveName);
  const unfinished = `${path}.tmp`;
  const { totalBytes } = (await diskSpace(dir).catch(() => undefined)) ?? {
    totalBytes: Number.POSITIVE_INFINITY,
  };
  const reserveBytes = Math.floor(Math.min(reserveBytesMax, totalBytes * reservePart));
  return {
    dir,
    reserveBytes,
    space: () => diskSpace(dir),
    async reservedBytes() {
      const found = await stat(path).catch(() => undefined);
      if (found === undefined) return undefined;
      // A copy of a data folder may have a hole in its place.
      return found.blocks > 0 || process.platform === "win32" ? found.size : 0;
    },
    async makeReserve(signal) {
      try {
        await takeBlocks(unfinished, reserveBytes, signal);
        if (!signal.aborted) await rename(unfinished, path);
        return true;
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code !== "ENOSPC" && code !== "EDQUOT") throw error;
        return false;
      } finally {
        await rm(unfinished, { force: true });
      }
    },
    async shrinkReserve(toBytes) {
      await rm(unfinished, { force: true });
      const found = await stat(path).catch(() => undefined);
      // An empty file says that there was a reserve.
      if (found !== undefined && found.size > toBytes) await truncate(path, Math.floor(toBytes));
    },
  };
}
