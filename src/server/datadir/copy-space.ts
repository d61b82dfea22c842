/**
 * The disk space for a new database: in a restore, a repair, an import and a rejoin. See
 * docs/reference/limits.md.
 */

import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../../lib/caught.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { rm } from "../../lib/runtime/disk/claimed-files.ts";
import { nodeDisk } from "../../lib/runtime/disk/disk.ts";
import { diskSpace } from "../../lib/runtime/disk/disk-space.ts";
import { existingDir } from "../../lib/runtime/files/exists.ts";
import { isOutOfSpace, spaceForCopy } from "../../storage/backend/space.ts";
import { entriesOfKind, type Inventory } from "./inventory.ts";
import { names, quarantinePrefix } from "./layout.ts";

/** Returns the free bytes on the file system that holds `dir`. */
export type FreeBytes = (dir: string) => Promise<number>;

/** Returns Infinity for file systems that do not report their size. */
export async function freeOnDisk(dir: string): Promise<number> {
  return (await diskSpace(dir))?.availableBytes ?? Number.POSITIVE_INFINITY;
}

export const describeShortage = (dir: string, neededBytes: number, freeBytes: number): string =>
  `${humanBytes(neededBytes)} are needed in ${dir}, and ${humanBytes(freeBytes)} are free there`;

export const databaseBytes = ({ databases }: Inventory): number =>
  Math.max(0, ...databases.map(({ bytes }) => bytes));

/** Names the quarantined data, which only an operator may delete. */
export async function howToFreeSpace(found: Inventory | undefined): Promise<string> {
  const remedy = "free disk space there";
  if (found === undefined) return remedy;

  const outer = await nodeDisk.list(found.dataDir).catch(() => []);
  const kept = [
    ...outer.filter((name) => name.startsWith(quarantinePrefix)).map((name) => join(found.dataDir, name)),
    ...entriesOfKind(found, "quarantine").map(({ path }) => path),
  ];
  if (kept.length === 0) return remedy;
  return `remove earlier quarantined data if it is not needed: rm -r ${kept.join(" ")}`;
}

/** A new database does not fit on its disk. */
export class CopyTooLargeError extends Error {}

export interface Copy {
  /** Completes "not enough disk space to". */
  readonly purpose: string;
  /** Where the database is created. */
  readonly dir: string;
  /** A lower bound of its size, so that nothing is refused that would fit. */
  readonly bytesMin?: number;
  /** Its probable size, for the error message. */
  readonly bytes: number;
  /** The data directory of a stopped member on the same disk. */
  readonly beside?: Inventory | undefined;
}

/**
 * Runs `build`, which creates a database. Its argument is the backend's `quotaBytes`, which keeps the free
 * space inside the files from filling the disk. The stopped member's reserve is released if space is short; a
 * server creates it again.
 * @throws CopyTooLargeError with the figures and a remedy if the database does not fit, before `build` if
 * `bytesMin` shows that.
 */
export async function withSpaceFor<T>(
  { purpose, dir, bytesMin = 0, bytes, beside }: Copy,
  build: (quotaBytes: number) => Promise<T>,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<T> {
  const parent = await existingDir(dirname(dir));
  const reserve = beside && join(beside.stores, names.reserve);
  const reservedBytes = reserve ? await sizeOrZero(reserve) : 0;
  const unreservedBytes = await freeBytes(parent);
  const free = unreservedBytes + reservedBytes;
  const needed = spaceForCopy(Math.max(bytes, beside ? databaseBytes(beside) : 0));

  const tooLarge = async (cause?: unknown) => {
    const where = beside?.dataDir ?? parent;
    // If the estimate fits, the need is unknown: the disk may have a quota, other users or a fault.
    const figures =
      needed > free
        ? `about ${describeShortage(where, needed, free)}`
        : `the ${humanBytes(free)} that were free in ${where} did not suffice`;
    const reason = cause === undefined ? figures : `${figures} (${messageOf(cause)})`;

    const remedy = `use a larger disk, or ${await howToFreeSpace(beside)}`;
    return new CopyTooLargeError(`not enough disk space to ${purpose}: ${reason}; ${remedy}`, { cause });
  };

  const mayFit = free >= spaceForCopy(bytesMin);
  if (!mayFit) throw await tooLarge();

  const isTight = unreservedBytes < 2 * needed;
  if (reserve && isTight) await rm(reserve, { force: true });

  try {
    const result = await build(Math.floor(0.8 * free));

    // A server could not run on a disk that the copy has filled.
    const bytesLeft = await freeBytes(parent);
    if (bytesLeft >= spaceForCopy(0)) return result;
  } catch (error) {
    throw isOutOfSpace(error) ? await tooLarge(error) : error;
  }
  throw await tooLarge();
}

async function sizeOrZero(path: string): Promise<number> {
  const stats = await stat(path).catch(() => undefined);
  return stats?.size ?? 0;
}
