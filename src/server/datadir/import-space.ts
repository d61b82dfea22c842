/**
 * Checks for enough disk space before etcd's data is copied. Filling the disk halfway through would waste
 * time and disrupt other writers.
 */

import { decodeKeyValue } from "../../codec/key-value.ts";
import { noLease } from "../../lib/ids.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { existingDir } from "../../lib/runtime/exists.ts";
import { keyBucket } from "../../state/snapshot/etcd-buckets.ts";
import { spaceToRun } from "../../storage/backend/space.ts";
import { blockBytes, blocksOf, largeValueBytesMin } from "../../storage/backend/sqlite/value-file.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { describeShortage, type FreeBytes, freeOnDisk } from "./copy-space.ts";

/**
 * Upper bound on the ratio of backend size to etcd database size. Measured: 4.4 for 1,000-byte keys with
 * empty values.
 */
const growthMax = 5;

export interface ImportLocations {
  /** Path of etcd's database. */
  readonly database: string;
  /** Destination directories of the backend and the WAL. */
  readonly store: string;
  readonly log: string;
}

/** @throws Error stating how much space is needed and where. */
export async function checkDiskSpaceForImport(
  locations: ImportLocations,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<void> {
  const requireSpace = async (dir: string, neededBytes: number): Promise<void> => {
    const free = await freeBytes(dir);
    if (free >= neededBytes) return;
    throw new Error(
      `not enough disk space to copy etcd's data: about ${describeShortage(dir, neededBytes, free)}. ` +
        "Nothing was changed: etcd can still use its data",
    );
  };
  const [store, log] = [await existingDir(locations.store), await existingDir(locations.log)];
  await requireSpace(log, spaceToRun(0));
  const file = await DatabaseFile.open(nodeDisk, locations.database);
  try {
    if ((await freeBytes(store)) < spaceToRun(growthMax * file.bytes)) {
      await requireSpace(store, spaceToRun(await storeBytes(file)));
    }
  } finally {
    await file.close();
  }
}

/**
 * Estimates the backend size for a database, rarely too low. The file is read because it may consist mostly
 * of free pages.
 */
export async function storeBytes(file: DatabaseFile): Promise<number> {
  const { pageBytes } = file.meta;
  let bytes = 0;
  for (const [name, root] of await readBuckets(file)) {
    for await (const { rows } of readLeaves(file, root)) {
      let used = 0;
      for (const { key, value } of rows) {
        const kv = name === keyBucket ? decodeKeyValue(value) : undefined;
        // A leased key has a row in a second index.
        if (kv !== undefined) bytes += (kv.lease === noLease ? 1 : 2) * keyBytes(kv.key.length);
        if (kv !== undefined && kv.value.length >= largeValueBytesMin) {
          bytes += blocksOf(kv.value.length) * blockBytes + keyBytes(kv.key.length + referenceBytes);
        } else {
          used += key.length + value.length + rowHeadBytes;
        }
      }
      bytes += Math.ceil(used / pageBytes) * pageBytes;
    }
  }
  return Math.ceil(1.03 * bytes);
}

/** Size of bbolt's leaf element header. */
const rowHeadBytes = 16;
/** Size of the reference that replaces a large value in its row. */
const referenceBytes = 50;

/**
 * Estimates a key's size in the keys table, including page slack. SQLite puts a long key on an overflow page.
 */
function keyBytes(length: number): number {
  const row = length + 30;
  return row <= 1000 ? 1.1 * row : row + 4096;
}
