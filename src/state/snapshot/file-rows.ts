/** Validates the rows of a database file and converts them to rows of the store. */

import { decodeKeyValue } from "../../codec/key-value.ts";
import { decodeLeaseRow, leaseIdOfRowKey } from "../../codec/lease-row.ts";
import { DecodeError } from "../../codec/protowire-read.ts";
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
import { decodeRevisionKey, describeInvalidRevision, type RevisionKey } from "./revision-key.ts";

/** The store keeps sub-revisions in 32 bits. */
const subMax = 0xffff_ffff;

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
 * Decodes a row of the "key" bucket.
 * @throws BboltCorruptError
 */
export function versionOf(file: DatabaseFile, page: number, { key, value }: Row): Version {
  const revisionKey =
    decodeRevisionKey(key) ??
    file.fail(page, describeInvalidRevision(key, "a row of bucket key has an invalid revision key"));
  const { main, sub, isTombstone } = revisionKey;
  const revision = main as Revision;
  if (sub > subMax) file.fail(page, `${nameOf(revisionKey)} has a sub-revision that exceeds 32 bits`);
  if (value.length === 0 && !isTombstone) return { ...bumpedTo(revision), sub };
  const kv = decoded(file, page, revisionKey, value);
  const metadata = { key: toBinaryKey(kv.key), modRevision: revision, sub };
  if (isTombstone) {
    const emptyFields = { createRevision: 0 as Revision, version: 0, lease: noLease, value: noBytes };
    return { ...metadata, ...emptyFields };
  }
  const { createRevision, version, lease } = kv;
  if (kv.modRevision !== main)
    file.fail(page, `${nameOf(revisionKey)} has mismatched mod revision ${kv.modRevision}`);
  if (!(version > 0 && createRevision > 0 && createRevision <= main && Number.isSafeInteger(version))) {
    file.fail(
      page,
      `${nameOf(revisionKey)} has version ${version} and was created at revision ${createRevision}`,
    );
  }
  return { ...metadata, createRevision: createRevision as Revision, version, lease, value: kv.value };
}

function decoded(file: DatabaseFile, page: number, revisionKey: RevisionKey, value: Uint8Array) {
  try {
    return decodeKeyValue(value);
  } catch (error) {
    if (error instanceof DecodeError)
      file.fail(page, `cannot decode ${nameOf(revisionKey)}: ${error.message}`);
    throw error;
  }
}

function nameOf({ main, sub }: RevisionKey): string {
  return `row ${main}_${sub} of bucket key`;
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
