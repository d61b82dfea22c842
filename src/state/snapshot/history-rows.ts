/** Decodes the rows of the "key" bucket in place, by their leaf and their index in it. */
import { decodeKeyValue } from "../../codec/key-value.ts";
import type { KeyValue } from "../../codec/kv.ts";
import { DecodeError } from "../../codec/protowire-read.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { noBytes } from "../../lib/bytes.ts";
import { noLease, type Revision } from "../../lib/ids.ts";
import type { Version } from "../../storage/backend/backend.ts";
import type { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import type { NodePage } from "../../storage/bbolt/node-page.ts";
import { bumpedTo } from "./file-rows.ts";
import { decodeRevisionKey, describeInvalidRevision, type RevisionKey } from "./revision-key.ts";

/** The store keeps sub-revisions in 32 bits. */
const subMax = 0xffff_ffff;

/** @throws BboltCorruptError */
export function revisionOfRow(file: DatabaseFile, leaf: NodePage, row: number): RevisionKey {
  const problem = "a row of bucket key has an invalid revision key";
  return (
    decodeRevisionKey(leaf.bytes, leaf.keyAt(row), leaf.keyEnd(row)) ??
    file.fail(leaf.id, describeInvalidRevision(leaf.key(row), problem))
  );
}

/** @throws BboltCorruptError */
export function keyValueOfRow(file: DatabaseFile, leaf: NodePage, row: number): KeyValue {
  try {
    return decodeKeyValue(leaf.bytes, leaf.keyEnd(row), leaf.valueEnd(row));
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return file.fail(leaf.id, `cannot decode ${nameOf(revisionOfRow(file, leaf, row))}: ${error.message}`);
  }
}

/**
 * Validates a row, and converts it to a version of the store.
 * @throws BboltCorruptError
 */
export function versionOfRow(file: DatabaseFile, leaf: NodePage, row: number): Version {
  const revisionKey = revisionOfRow(file, leaf, row);
  const { sub, isTombstone } = revisionKey;
  const modRevision = revisionKey.main as Revision;
  if (sub > subMax) file.fail(leaf.id, `${nameOf(revisionKey)} has a sub-revision that exceeds 32 bits`);

  const isEmpty = leaf.valueEnd(row) === leaf.keyEnd(row);
  if (isEmpty && !isTombstone) return { ...bumpedTo(modRevision), sub };

  const kv = keyValueOfRow(file, leaf, row);
  const key = toBinaryKey(kv.key);
  if (isTombstone)
    return {
      key,
      modRevision,
      sub,
      createRevision: 0 as Revision,
      version: 0,
      lease: noLease,
      value: noBytes,
    };

  const { version, lease, value } = kv;
  const createRevision = kv.createRevision as Revision;
  if (kv.modRevision !== modRevision)
    file.fail(leaf.id, `${nameOf(revisionKey)} has mismatched mod revision ${kv.modRevision}`);

  const hasValidVersion = version > 0 && Number.isSafeInteger(version);
  if (!hasValidVersion || createRevision <= 0 || createRevision > modRevision) {
    const problem = `has version ${version} and was created at revision ${createRevision}`;
    file.fail(leaf.id, `${nameOf(revisionKey)} ${problem}`);
  }
  return { key, modRevision, sub, createRevision, version, lease, value };
}

function nameOf({ main, sub }: RevisionKey): string {
  return `row ${main}_${sub} of bucket key`;
}
