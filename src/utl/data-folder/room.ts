/**
 * Whether there is room for a copy of etcd's data, asked before anything of it is made: a disk that fills up half way stops
 * whoever else writes to it, and takes as long.
 */
import { DatabaseFile } from "../../bbolt/database-file.ts";
import { readBuckets, readLeaves } from "../../bbolt/read-rows.ts";
import { decodeKeyValue } from "../../codec/key-value.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { nodeDisk } from "../../runtime/disk.ts";
import { diskSpace } from "../../runtime/disk-space.ts";
import { existingDir } from "../../runtime/exists.ts";
import { keyBucket } from "../../server/snapshot/etcd-buckets.ts";

/** On each disk, for the log's first entries and for a server to run: who has less is about to stop anyway. */
export const spareBytes = 16 * 1024 * 1024;
/** A store takes at most this many times the pages of etcd's database. Measured: 4.4 for keys of 1,000 bytes without values. */
const growthMax = 5;

export interface RoomWanted {
  /** etcd's database. */
  readonly database: string;
  /** Where the store and the log will be. */
  readonly store: string;
  readonly log: string;
}

/** Gives the bytes that are free where a folder is. */
export type FreeBytes = (dir: string) => Promise<number>;

/** Rejects with an Error that says what is needed and where. */
export async function refuseWithoutRoom(
  wanted: RoomWanted,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<void> {
  const refuse = async (dir: string, neededBytes: number): Promise<void> => {
    const free = await freeBytes(dir);
    if (free >= neededBytes) return;
    throw new Error(
      `no room for a copy of the data of etcd: about ${humanBytes(neededBytes)} are needed in ${dir}, and ` +
        `${humanBytes(free)} are free there. Nothing was changed: etcd can go on with its data`,
    );
  };
  const [store, log] = [await existingDir(wanted.store), await existingDir(wanted.log)];
  await refuse(log, spareBytes);
  const file = await DatabaseFile.open(nodeDisk, wanted.database);
  try {
    if ((await freeBytes(store)) < growthMax * file.bytes + spareBytes) {
      await refuse(store, (await storeBytes(file)) + spareBytes);
    }
  } finally {
    await file.close();
  }
}

/** Some file systems do not say how large they are: they have room until they say otherwise. */
export async function freeOnDisk(dir: string): Promise<number> {
  return (await diskSpace(dir))?.availableBytes ?? Number.POSITIVE_INFINITY;
}

/** About as much as the store of a database will take, and hardly ever less. A database may be mostly free pages, which only
 * reading it tells. */
export async function storeBytes(file: DatabaseFile): Promise<number> {
  const { pageBytes } = file.meta;
  let bytes = 0;
  for (const [name, root] of await readBuckets(file)) {
    for await (const { rows } of readLeaves(file, root)) {
      const used = rows.reduce((sum, { key, value }) => sum + key.length + value.length + rowHeadBytes, 0);
      bytes += Math.ceil(used / pageBytes) * pageBytes;
      if (name !== keyBucket) continue;
      for (const { value } of rows) bytes += keyBytes(decodeKeyValue(value).key.length);
    }
  }
  return Math.ceil(1.03 * bytes);
}

/** bbolt's, of a row in a page. */
const rowHeadBytes = 16;

/** What a key takes in the table of keys, with its part of what pages leave free. SQLite gives a long one a page of its own. */
function keyBytes(length: number): number {
  const row = length + 30;
  return row <= 1000 ? 1.1 * row : row + 4096;
}
