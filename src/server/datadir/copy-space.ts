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
import { type CopyLimits, isOutOfSpace, spaceForCopy, spaceToRun } from "../../storage/backend/space.ts";
import { entriesOfKind, type Inventory, takeInventory } from "./inventory.ts";
import { type MemberDirs, names, quarantinePrefix } from "./layout.ts";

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

/**
 * For a member that still serves, and would stop for the copy.
 * @throws Error with the figures and a remedy unless a database of `bytes` fits, and leaves room for writes.
 */
export async function requireSpaceForRepair(
  dirs: MemberDirs,
  bytes: number,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<void> {
  const found = await takeInventory(dirs);
  const needed = spaceToRun(bytes);
  const free = await freeBytes(found.stores);
  if (free >= needed) return;

  const shortage = describeShortage(found.stores, needed, free);
  throw new Error(
    `it lacks disk space for a new database: about ${shortage}; ${await howToFreeSpace(found)}`,
  );
}

/** A new database does not fit on its disk. */
export class CopyTooLargeError extends Error {}

export interface Copy {
  /** Completes "not enough disk space to". */
  readonly purpose: string;
  /** Where the database is created. */
  readonly dir: string;
  /** Its probable size, for the error message. */
  readonly bytes: number;
  /** The free space to leave. Default: what a member needs for its WAL. */
  readonly keptBytes?: number | undefined;
  /** The data directory of a stopped member on the same disk. */
  readonly beside?: Inventory | undefined;
}

/**
 * Runs `build`, which creates a database within the given limits. It is attempted whatever the estimate,
 * because the disk may compress it. The stopped member's reserve is released if space is short; a server
 * creates it again.
 * @throws CopyTooLargeError with the figures and a remedy if the database has not fitted. The caller removes
 * what was written.
 */
export async function withSpaceFor<T>(
  { purpose, dir, bytes, keptBytes = spaceForCopy(0), beside }: Copy,
  build: (limits: CopyLimits) => Promise<T>,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<T> {
  const parent = await existingDir(dirname(dir));
  const reserve = beside && join(beside.stores, names.reserve);
  const reservedBytes = reserve ? await sizeOrZero(reserve) : 0;
  const unreservedBytes = await freeBytes(parent);
  const free = unreservedBytes + reservedBytes;
  const needed = Math.max(bytes, beside ? databaseBytes(beside) : 0) + keptBytes;

  const tooLarge = async (cause?: unknown) => {
    const where = beside?.dataDir ?? parent;
    // If the estimate fits, the need is unknown: the disk may have a quota, other users or a fault.
    const figures =
      needed > free
        ? `about ${describeShortage(where, needed, free)}`
        : `the ${humanBytes(free)} that were free in ${where} did not suffice for an estimated ${humanBytes(needed)}`;
    const reason = cause === undefined ? figures : `${figures} (${messageOf(cause)})`;

    const remedy = `use a larger disk, or ${await howToFreeSpace(beside)}`;
    return new CopyTooLargeError(`not enough disk space to ${purpose}: ${reason}; ${remedy}`, { cause });
  };

  if (free < keptBytes) throw await tooLarge();

  const isTight = unreservedBytes < 2 * needed;
  if (reserve && isTight) await rm(reserve, { force: true });

  try {
    const result = await build({ quotaBytes: Math.floor(0.8 * free), keptBytes });

    // A server could not run on a disk that the copy has filled.
    const bytesLeft = await freeBytes(parent);
    if (bytesLeft >= keptBytes) return result;
  } catch (error) {
    throw isOutOfSpace(error) ? await tooLarge(error) : error;
  }
  throw await tooLarge();
}

async function sizeOrZero(path: string): Promise<number> {
  const stats = await stat(path).catch(() => undefined);
  return stats?.size ?? 0;
}
