/**
 * The tables of the SQLite backend. See DESIGN.md for a diagram and the rationale.
 *
 * log        every retained version, in transaction order, with the seq of its key's previous version.
 * cur        one row per live key: the metadata of its latest version and that version's lineage.
 * tombstone  the same for each deleted key, until compaction removes it. Scans of `cur` never meet these
 *            rows.
 * leased     keys attached to a lease. A table, because index rows have no checksum.
 * milestone  the lineage of every 8th version of a key, so that historical reads need not follow links
 *            in `log`.
 * stem       the start of the stored form of long keys, and the number of its row in `tail` (long-keys.ts).
 * tail       the next bytes of the first key that had a stem. It is not part of an index, so no search
 *            reads it.
 * meta       the durable rows of other modules.
 * state      one row: the position, written in the same transaction as the data.
 *
 * The columns named `record` hold a version and its checksums (record.ts). The other tables have `row_check`
 * (checksums.ts).
 *
 * A link refers to a missing row only if compaction removed it (see past.ts).
 *
 * Parameters outside VALUES and SET are written `+?`. With a bare `?` in a comparison or LIMIT, the planner
 * inspects the value and SQLite (3.54) re-prepares the statement on every execution, which makes a point
 * read about five times as slow.
 */

/** PRAGMA application_id of an etclite database: "etcl". */
export const applicationId = 0x6574636c;
/** PRAGMA user_version. Any other format is rejected. */
export const schemaVersion = 7;
export const fileName = "store.db";

/** Smaller values stay in their row. SQLite fits at most one value of this size into a page. */
export const largeValueBytesMin = 2048;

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
  "CREATE TABLE log (seq INTEGER PRIMARY KEY, record BLOB NOT NULL)",
  "CREATE TABLE cur (key BLOB PRIMARY KEY, record BLOB NOT NULL) WITHOUT ROWID",
  "CREATE TABLE tombstone (key BLOB PRIMARY KEY, record BLOB NOT NULL) WITHOUT ROWID",
  `CREATE TABLE leased (
    lease BLOB NOT NULL, key BLOB NOT NULL, row_check INTEGER NOT NULL, PRIMARY KEY (lease, key)) WITHOUT ROWID`,
  `CREATE TABLE milestone (
    key BLOB NOT NULL, seq INTEGER NOT NULL, record BLOB NOT NULL, PRIMARY KEY (key, seq)) WITHOUT ROWID`,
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

/** The unverified columns of `log`. */
export interface LogColumns {
  readonly seq: number;
  readonly record: Uint8Array;
}

/** The unverified columns of `cur` or `tombstone`. */
export interface KeyColumns {
  /** The stored key. `KeyCodec` converts it. */
  readonly key: Uint8Array;
  readonly record: Uint8Array;
}

export type MilestoneColumns = LogColumns & KeyColumns;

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
