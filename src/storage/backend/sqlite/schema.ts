/**
 * The tables of the SQLite backend. See ../DESIGN.md for a diagram and the rationale.
 *
 * log        every retained version, in transaction order. `prev` is the seq of the key's previous version
 *            (0 if none); `chain` counts its predecessors since the key was first stored.
 * cur        one row per live key: the metadata of its latest version and that version's lineage.
 * tombstone  the same for each deleted key, until compaction removes it. Scans of `cur` never meet these rows.
 * leased     keys attached to a lease. A table, because index rows have no checksum.
 * milestone  the lineage of every 8th version of a key, so that historical reads need not follow `prev` links.
 * stem       the start of the stored form of long keys, and the number of its row in `tail` (long-keys.ts).
 * tail       the remainder of the first key that had a stem. It is not part of an index, so no search reads it.
 * meta       the durable rows of other modules.
 * state      one row: the position, written in the same transaction as the data.
 *
 * The columns named `*_check` hold checksums (checksums.ts). `head_check` covers the key and its metadata.
 *
 * `prev` refers to a missing row only if compaction removed it (see past.ts).
 *
 * Parameters outside VALUES and SET are written `+?`. With a bare `?` in a comparison or LIMIT, the planner
 * inspects the value and SQLite (3.54) re-prepares the statement on every execution, which raised a point
 * read from 2.5 us to 12 us.
 */

/** PRAGMA application_id of an etclite database: "etcl". */
export const applicationId = 0x6574636c;
/** PRAGMA user_version. Any other format is rejected. */
export const schemaVersion = 6;
export const isEarlierFormat = (version: number): boolean => version > 0 && version < schemaVersion;
export const fileName = "store.db";

/** A version whose `chain` is a positive multiple of this has a row in `milestone`. */
export const milestoneEvery = 8;

export function isMilestone(chain: number): boolean {
  return chain > 0 && chain % milestoneEvery === 0;
}

export const headTableNames = ["cur", "tombstone"] as const;
export type KeyTableName = (typeof headTableNames)[number];

/** The table that holds the metadata of a key whose latest version has this version number. */
export function tableOf(version: number): KeyTableName {
  return version === 0 ? "tombstone" : "cur";
}

export const schema: readonly string[] = [
  `CREATE TABLE log (
    seq INTEGER PRIMARY KEY, main INTEGER NOT NULL, sub INTEGER NOT NULL, create_rev INTEGER NOT NULL,
    version INTEGER NOT NULL, lease BLOB, prev INTEGER NOT NULL, chain INTEGER NOT NULL,
    head_check INTEGER NOT NULL, value_check INTEGER NOT NULL, key BLOB NOT NULL, value BLOB NOT NULL)`,
  `CREATE TABLE cur (
    key BLOB PRIMARY KEY, version INTEGER NOT NULL, main INTEGER NOT NULL, sub INTEGER NOT NULL,
    create_rev INTEGER NOT NULL, lease BLOB, seq INTEGER NOT NULL, chain INTEGER NOT NULL,
    head_check INTEGER NOT NULL, older BLOB) WITHOUT ROWID`,
  `CREATE TABLE tombstone (
    key BLOB PRIMARY KEY, version INTEGER NOT NULL, main INTEGER NOT NULL, sub INTEGER NOT NULL,
    create_rev INTEGER NOT NULL, lease BLOB, seq INTEGER NOT NULL, chain INTEGER NOT NULL,
    head_check INTEGER NOT NULL, older BLOB) WITHOUT ROWID`,
  `CREATE TABLE leased (
    lease BLOB NOT NULL, key BLOB NOT NULL, row_check INTEGER NOT NULL, PRIMARY KEY (lease, key)) WITHOUT ROWID`,
  `CREATE TABLE milestone (
    key BLOB NOT NULL, seq INTEGER NOT NULL, chain INTEGER NOT NULL, older BLOB NOT NULL,
    row_check INTEGER NOT NULL, PRIMARY KEY (key, seq)) WITHOUT ROWID`,
  "CREATE TABLE stem (key BLOB PRIMARY KEY, seq INTEGER NOT NULL, row_check INTEGER NOT NULL) WITHOUT ROWID",
  "CREATE TABLE tail (seq INTEGER PRIMARY KEY, row_check INTEGER NOT NULL, key BLOB NOT NULL)",
  `CREATE TABLE meta (
    bucket TEXT NOT NULL, key BLOB NOT NULL, value BLOB NOT NULL, row_check INTEGER NOT NULL,
    PRIMARY KEY (bucket, key)) WITHOUT ROWID`,
  `CREATE TABLE state (
    id INTEGER PRIMARY KEY CHECK (id = 0), revision INTEGER NOT NULL, applied_index INTEGER NOT NULL,
    applied_term INTEGER NOT NULL, compact_revision INTEGER NOT NULL, compacted_revision INTEGER NOT NULL,
    next_seq INTEGER NOT NULL, compact_seq INTEGER NOT NULL, row_check INTEGER NOT NULL)`,
];

/** The columns of a key's metadata, in `log` and in `cur`. */
export interface KeyMetadataRow {
  /** The stored key. `KeyCodec` converts it. */
  readonly key: Uint8Array;
  readonly version: number;
  readonly main: number;
  readonly sub: number;
  readonly create_rev: number;
  /** Eight bytes, big-endian; null for no lease. */
  readonly lease: Uint8Array | null;
  readonly seq: number;
  readonly chain: number;
  readonly head_check: number;
}

/** Where a version and its nearest predecessors are in `log`. */
export interface Lineage {
  readonly seq: number;
  readonly chain: number;
  /** Null for a key's first version. See lineage.ts. */
  readonly older: Uint8Array | null;
}

/** A row of `cur` or `tombstone`. */
export interface CurRow extends KeyMetadataRow, Lineage {}

export interface MilestoneRow extends Lineage {
  readonly key: Uint8Array;
  readonly row_check: number;
}

/** A row of `log` without its value. */
export interface LogMetadataRow extends KeyMetadataRow {
  readonly prev: number;
}

export interface LogRow extends LogMetadataRow {
  readonly value_check: number;
  /** The value, or a reference to it (value-file.ts). `ValueReader.valueOf` resolves both. */
  readonly value: Uint8Array | string;
}

export interface StateRow {
  readonly revision: number;
  readonly applied_index: number;
  readonly applied_term: number;
  readonly compact_revision: number;
  readonly compacted_revision: number;
  /** The seq of the next row of `log`. Stored because compaction may remove the last row. */
  readonly next_seq: number;
  /** Compaction has processed all rows of `log` up to this seq. */
  readonly compact_seq: number;
  readonly row_check: number;
}

export interface LeasedRow {
  readonly lease: Uint8Array;
  readonly key: Uint8Array;
  readonly row_check: number;
}

/** A row of `stem` or `tail`. */
export interface KeyPartRow {
  readonly key: Uint8Array;
  readonly seq: number;
  readonly row_check: number;
}

export interface MetaRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly row_check: number;
}
