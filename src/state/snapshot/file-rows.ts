/** Special and small rows of a database file. history-rows.ts reads the others. */

import { decodeLeaseRow, leaseIdOfRowKey } from "../../codec/lease-row.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { noBytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/caught.ts";
import { type ClusterId, noLease, noMember, type Revision } from "../../lib/ids.ts";
import type { BinaryKey, Version } from "../../storage/backend/backend.ts";
import type { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import type { Row } from "../../storage/bbolt/database-source.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { AuthState, authBuckets } from "../auth/auth-state.ts";
import { leaseBucket } from "../lease/lessor.ts";
import { Cluster, membershipBuckets } from "../membership/cluster.ts";
import { confStateFromJson, confStateKey, metaBucket } from "../membership/conf-state-row.ts";
import { Alarms, alarmBucket } from "../requests/alarm/alarms.ts";

/**
 * Returns the row that etcdutl writes to bump the revision: the empty key, which no client can write, without
 * a value. HashKV includes it, so it must be kept.
 */
export function bumpedTo(revision: Revision): Version {
  return {
    key: "",
    modRevision: revision,
    sub: 0,
    createRevision: revision,
    version: 1,
    lease: noLease,
    value: noBytes,
  };
}

/**
 * Parses a row of any bucket but "key" as the server does at startup, where an invalid row would stop it.
 * @throws BboltCorruptError
 */
export function checkPlainRow(file: DatabaseFile, page: number, bucket: string, { key, value }: Row): void {
  try {
    parsePlainRow(bucket, toBinaryKey(key), value);
  } catch (error) {
    file.fail(page, `cannot decode a row of bucket ${bucket}: ${messageOf(error)}`);
  }
}

function parsePlainRow(bucket: string, key: BinaryKey, value: Uint8Array): void {
  if (bucket === leaseBucket) {
    leaseIdOfRowKey(key);
    decodeLeaseRow(value);
    return;
  }
  if (bucket === metaBucket && key === confStateKey) confStateFromJson(value);

  // The other parsers take whole buckets. They get a store that has only this row.
  const rowsOf = (name: string) => new Map(name === bucket ? [[key, value]] : []);
  const { members, removed, cluster } = membershipBuckets;
  new Cluster(0n as ClusterId, noMember, 0).load(
    rowsOf(members),
    rowsOf(removed),
    rowsOf(cluster),
    undefined,
  );
  new Alarms().load(rowsOf(alarmBucket));
  new AuthState().load(rowsOf(authBuckets.auth), rowsOf(authBuckets.users), rowsOf(authBuckets.roles));
}

/**
 * Finds `key` with a linear scan, so use it only for small buckets.
 * @throws BboltCorruptError if the file is corrupt, or the row fails `checkPlainRow`.
 */
export async function readFileRow(
  file: DatabaseFile,
  bucket: string,
  key: string,
): Promise<Uint8Array | undefined> {
  const root = (await readBuckets(file)).get(bucket);
  if (root === undefined) return undefined;
  for await (const { page, rows } of readLeaves(file, root)) {
    const found = rows.find((row) => toBinaryKey(row.key) === key);
    if (found === undefined) continue;
    checkPlainRow(file, page, bucket, found);
    return found.value.slice();
  }
  return undefined;
}
