/**
 * Checks for enough disk space before etcd's data is copied. Filling the disk halfway through would waste
 * time and disrupt other writers.
 */

import { decodeKeyValue } from "../../../codec/key-value.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { noLease } from "../../../lib/ids.ts";
import { nodeDisk } from "../../../lib/runtime/disk/disk.ts";
import { existingDir } from "../../../lib/runtime/files/exists.ts";
import { keyBucket } from "../../../state/snapshot/etcd-buckets.ts";
import { spaceToRun } from "../../../storage/backend/space.ts";
import { estimateStoredKey } from "../../../storage/backend/sqlite/format/long-keys.ts";
import { largeValueBytesMin } from "../../../storage/backend/sqlite/format/schema.ts";
import { blockBytes, blocksOf } from "../../../storage/backend/sqlite/format/value-file.ts";
import { DatabaseFile } from "../../../storage/bbolt/database-file.ts";
import { readBuckets, readLeaves } from "../../../storage/bbolt/read-rows.ts";
import { describeShortage, type FreeBytes, freeOnDisk } from "../copy-space.ts";

/** Upper bound on the ratio of backend size to etcd database size. */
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

  const store = await existingDir(locations.store);
  const log = await existingDir(locations.log);
  await requireSpace(log, spaceToRun(0));

  const file = await DatabaseFile.open(nodeDisk, locations.database);
  try {
    // The estimate reads the entire file, so it is skipped if even the worst case fits.
    const free = await freeBytes(store);
    if (free >= spaceToRun(growthMax * file.bytes)) return;

    const estimatedBytes = await storeBytes(file);
    await requireSpace(store, spaceToRun(estimatedBytes));
  } finally {
    await file.close();
  }
}

/**
 * Estimates the backend size for a database, rarely too low. The file is read because it may consist mostly
 * of free pages.
 */
export async function storeBytes(file: DatabaseFile): Promise<number> {
  const estimate = new SizeEstimate(file.meta.pageBytes);

  for (const [name, root] of await readBuckets(file)) {
    for await (const { rows } of readLeaves(file, root)) {
      for (const { key, value } of rows) estimate.addRow(name, key, value);
      estimate.endLeaf();
    }
  }
  return Math.ceil(1.03 * estimate.bytes);
}

/**
 * Adds up what etcd's rows take in the backend. Rows that keep their size are assumed to fill pages as they
 * do in bbolt.
 */
class SizeEstimate {
  readonly #pageBytes: number;
  /** The rows of the current bbolt leaf that keep their size. */
  #leafBytes = 0;
  #previousKey: Uint8Array = noBytes;
  bytes = 0;

  constructor(pageBytes: number) {
    this.#pageBytes = pageBytes;
  }

  addRow(bucket: string, key: Uint8Array, value: Uint8Array): void {
    const rowBytes = key.length + value.length + rowHeadBytes;
    if (bucket !== keyBucket) {
      this.#leafBytes += rowBytes;
      return;
    }

    const kv = decodeKeyValue(value);
    const { storedBytes, tailBytes } = estimateStoredKey(kv.key, this.#previousKey);
    this.#previousKey = kv.key.slice();
    if (tailBytes > 0) this.bytes += keyBytes(storedBytes) + tableRowBytes(tailBytes);

    // A leased key has a row in a second index.
    const indexRows = kv.lease === noLease ? 1 : 2;
    this.bytes += indexRows * keyBytes(storedBytes);

    if (kv.value.length >= largeValueBytesMin) {
      this.bytes += blocksOf(kv.value.length) * blockBytes + keyBytes(storedBytes + referenceBytes);
    } else if (storedBytes === kv.key.length) {
      this.#leafBytes += rowBytes;
    } else {
      // bbolt's pages do not show how the shortened rows fill SQLite's.
      this.bytes += tableRowBytes(rowBytes - kv.key.length + storedBytes);
    }
  }

  endLeaf(): void {
    this.bytes += Math.ceil(this.#leafBytes / this.#pageBytes) * this.#pageBytes;
    this.#leafBytes = 0;
  }
}

/** Size of bbolt's leaf element header. */
const rowHeadBytes = 16;
/** Size of the reference that replaces a large value in its row. */
const referenceBytes = 50;

const storePageBytes = 4096;

/** Estimates the size of a stored key's row in an index, including page slack. */
function keyBytes(length: number): number {
  return 1.15 * (length + 30);
}

/** Estimates a row's share of the pages of a table whose rows all have its length. */
function tableRowBytes(length: number): number {
  const pages = (length + 30) / storePageBytes;
  return pages > 1 ? Math.ceil(pages) * storePageBytes : storePageBytes / Math.floor(1 / pages);
}
