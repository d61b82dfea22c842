/**
 * The disk space for a new database: in a restore, a repair, an import, a rejoin and a shared log's download.
 * See docs/internals/disk-space.md.
 */

import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../lib/caught.ts";
import { humanBytes } from "../lib/human-bytes.ts";
import { systemErrorOf } from "../lib/system-error.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { diskSpace } from "../runtime/disk/disk-space.ts";
import { existingDir } from "../runtime/files/exists.ts";
import { type CopyLimits, isOutOfSpace, spaceForCopy, spaceToRun } from "../storage/backend/space.ts";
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

/** The disk on which a copy has not fitted. */
export interface Shortage {
  /** A path on that disk. It may not exist any more. */
  readonly path: string;
  /** The free space before the attempt; Infinity if it is unknown. */
  readonly freeBytes: number;
  /** About how much the attempt has downloaded. */
  readonly downloadBytes: number;
}

/** A new database does not fit on its disk. */
export class CopyTooLargeError extends Error {
  readonly shortage: Shortage;

  constructor(message: string, shortage: Shortage, options?: ErrorOptions) {
    super(message, options);
    this.shortage = shortage;
  }
}

/** Returns undefined unless `error` shows a full disk. The files beside a database may be on another one. */
export function shortageOf(error: unknown): Shortage | undefined {
  if (error instanceof CopyTooLargeError) return error.shortage;

  const failedCall = systemErrorOf(error);
  if (failedCall?.path === undefined || !isOutOfSpace(failedCall)) return undefined;
  return { path: failedCall.path, freeBytes: Number.POSITIVE_INFINITY, downloadBytes: 0 };
}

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
  /** The data directory of a member that needs its reserve, for the remedy. Default: `beside`. */
  readonly found?: Inventory | undefined;
  /** Whether it comes over a link that may be metered. A restore counts its own transfers instead. */
  readonly isDownload?: boolean | undefined;
}

/**
 * Runs `build`, which creates a database within the given limits. It is attempted whatever the estimate,
 * because the disk may compress it. The stopped member's reserve is released if space is short; a server
 * creates it again.
 * @throws CopyTooLargeError with the figures and a remedy if the database has not fitted. The caller removes
 * what was written.
 */
export async function withSpaceFor<T>(
  { purpose, dir, bytes, keptBytes = spaceForCopy(0), beside, found = beside, isDownload }: Copy,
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

    const remedy = `use a larger disk, or ${await howToFreeSpace(found)}`;
    const downloadBytes = isDownload && free >= keptBytes ? Math.min(bytes, free) : 0;
    const shortage = { path: dirname(dir), freeBytes: free, downloadBytes };
    const message = `not enough disk space to ${purpose}: ${reason}; ${remedy}`;
    return new CopyTooLargeError(message, shortage, { cause });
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
