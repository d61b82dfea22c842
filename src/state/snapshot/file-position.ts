/** Reads the position of a database file from its "meta" bucket. */

import { toBinaryKey } from "../../lib/binary-key.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { storageVersion } from "../../lib/versions.ts";
import type { BucketRoot, DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { readLeaves } from "../../storage/bbolt/read-rows.ts";
import { positionKeys } from "./etcd-buckets.ts";
import { decodeNumber, decodeRevisionKey, describeInvalidRevision } from "./revision-key.ts";

export interface FilePosition {
  /** Index of the last fully applied entry; 0 if the file does not record it. */
  readonly index: RaftIndex;
  readonly term: Term;
  /** 0 if there has been no compaction. */
  readonly scheduledCompaction: number;
  readonly finishedCompaction: number;
  /** Undefined in files from etcd 3.5 and earlier. */
  readonly storageVersion: string | undefined;
}

const names: ReadonlySet<string> = new Set(Object.values(positionKeys));

/** Whether a key in "meta" belongs to the position and is therefore not stored as a row. */
export function isPositionKey(key: Uint8Array): boolean {
  return names.has(toBinaryKey(key));
}

/**
 * Reads the position from the "meta" bucket at `root`.
 * @throws BboltCorruptError
 */
export async function readPosition(file: DatabaseFile, root: BucketRoot | undefined): Promise<FilePosition> {
  const found = new Map<string, { page: number; value: Uint8Array }>();
  if (root !== undefined) {
    for await (const { page, rows } of readLeaves(file, root)) {
      for (const { key, value } of rows) {
        const name = toBinaryKey(key);
        if (names.has(name)) found.set(name, { page, value });
      }
    }
  }
  const read = (name: string, decode: (value: Uint8Array) => number | undefined): number => {
    const row = found.get(name);
    if (row === undefined) return 0;
    return (
      decode(row.value) ??
      file.fail(row.page, describeInvalidRevision(row.value, `cannot decode the value of ${name}`))
    );
  };
  const decodeRevision = (value: Uint8Array) => decodeRevisionKey(value)?.main;
  const version = found.get(positionKeys.storageVersion);
  return {
    index: read(positionKeys.index, decodeNumber) as RaftIndex,
    term: read(positionKeys.term, decodeNumber) as Term,
    scheduledCompaction: read(positionKeys.scheduledCompaction, decodeRevision),
    finishedCompaction: read(positionKeys.finishedCompaction, decodeRevision),
    storageVersion: version && toBinaryKey(version.value),
  };
}

/** Throws if the file's storage version is newer than this binary supports. */
export function checkStorageVersion(path: string, version: string | undefined): void {
  const found = minorOf(version ?? "");
  const supported = minorOf(storageVersion);
  if (found === undefined || supported === undefined || found <= supported) return;
  throw new Error(
    `${path} has storage version ${version}, which is newer than the supported version ${storageVersion}; ` +
      `run "etcdctl downgrade enable ${storageVersion.replace(/\.0$/, "")}" on the etcd that wrote it to downgrade it`,
  );
}

/** Converts a version to a comparable number: "3.7.0" becomes 3007. */
function minorOf(version: string): number | undefined {
  const match = /^(\d+)\.(\d+)\./.exec(version);
  return match ? Number(match[1]) * 1000 + Number(match[2]) : undefined;
}
