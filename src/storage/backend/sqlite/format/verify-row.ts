/** Checksum verification, applied to every row before it is used. */
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { encodeUtf8, tryDecodeUtf8 } from "../../../../lib/utf8.ts";
import type { SqliteValue } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { keyPartChecksum, leasedChecksum, metaRowChecksum } from "./checksums.ts";
import { decodeKeyedRecord, decodeRecord, type Row } from "./record.ts";
import {
  type KeyColumns,
  type KeyPartRow,
  type KeyTableName,
  type LeasedRow,
  type LogColumns,
  type MetaRow,
  type MilestoneColumns,
  tableOf,
} from "./schema.ts";

const keyNameBytesMax = 200;

/** Formats a key for an error message. A corrupt key may have any type. */
export function keyName(key: SqliteValue): string {
  const bytes = key instanceof Uint8Array ? key : encodeUtf8(String(key));
  const start = bytes.subarray(0, keyNameBytesMax);
  const text = tryDecodeUtf8(start) ?? toBinaryKey(start);
  return JSON.stringify(bytes.length > keyNameBytesMax ? `${text}...` : text);
}

/** Returns `error` with the key of `version`, which may be any version of that key. */
function withKeyOf(version: Row | undefined, error: BackendCorruptError): BackendCorruptError {
  error.key = version && keyName(version.storedKey());
  return error;
}

/** `file` is the one that has the value. */
export function corruptValue(row: Row, file: string): BackendCorruptError {
  const error = new BackendCorruptError(file, `row ${row.seq} of log`, "a value fails its checksum");
  error.version = { key: row.key, modRevision: row.modRevision };
  return withKeyOf(row, error);
}

/** A row whose key and fields may have a second copy. `key` is formatted by `keyName`. */
export type RowId =
  { readonly table: "log"; readonly seq: number } | { readonly table: KeyTableName; readonly key: string };

/** Corruption that `RowRebuilder` may be able to undo. */
export class CorruptRowError extends BackendCorruptError {
  readonly row: RowId;

  constructor(file: string, row: RowId, what: string) {
    super(file, row.table === "log" ? `row ${row.seq} of log` : `row of ${row.table}, key ${row.key}`, what);
    this.row = row;
  }
}

export function outOfOrder(file: string, table: string, key: SqliteValue): BackendCorruptError {
  const what = "keys are out of order";
  const isKeyTable = table === "cur" || table === "tombstone";
  if (isKeyTable) return new CorruptRowError(file, { table, key: keyName(key) }, what);
  return new BackendCorruptError(file, `row of ${table}, key ${keyName(key)}`, what);
}

/** Returns undefined unless the row passes its checksum and belongs in `table`. */
export function intactKeyRow({ key, record }: KeyColumns, table: KeyTableName): Row | undefined {
  const row = decodeKeyedRecord(key, record);
  return row !== undefined && tableOf(row.version) === table ? row : undefined;
}

/** @throws BackendCorruptError unless `intactKeyRow` accepts the row. */
export function verifyKeyRow(columns: KeyColumns, file: string, table: KeyTableName): Row {
  const row = intactKeyRow(columns, table);
  if (row !== undefined) return row;

  throw new CorruptRowError(file, { table, key: keyName(columns.key) }, "a key's entry fails its checksum");
}

/** Returns undefined unless the row's key and fields are intact. Its value is checked when it is used. */
export function intactLogRow({ seq, record }: LogColumns): Row | undefined {
  const row = decodeRecord(record);
  return row?.seq === seq ? row : undefined;
}

export function corruptVersion(seq: number, file: string): CorruptRowError {
  return new CorruptRowError(file, { table: "log", seq }, "a version fails its checksum");
}

/**
 * @param latest The row of `cur` or `tombstone` that has led to this one, if any.
 * @throws BackendCorruptError unless `intactLogRow` accepts the row.
 */
export function verifyLogRow(columns: LogColumns, file: string, latest?: Row): Row {
  const row = intactLogRow(columns);
  if (row !== undefined) return row;

  throw withKeyOf(latest, corruptVersion(columns.seq, file));
}

/** Verifies the stored value. A value in the value file is verified when it is read. */
export function verifyValue(row: Row, file: string): void {
  if (row.hasCorruptValue) throw corruptValue(row, file);
}

export function intactMilestone({ key, seq, record }: MilestoneColumns): Row | undefined {
  const row = decodeKeyedRecord(key, record);
  return row?.seq === seq ? row : undefined;
}

/** @throws BackendCorruptError unless `intactMilestone` accepts the row. */
export function verifyMilestone(columns: MilestoneColumns, file: string): Row {
  const row = intactMilestone(columns);
  if (row !== undefined) return row;

  const location = `row of milestone, key ${keyName(columns.key)}`;
  throw new BackendCorruptError(file, location, "a row fails its checksum");
}

export function verifyLeased(row: LeasedRow, file: string): void {
  if (leasedChecksum(row.lease, row.key) !== row.row_check) {
    throw new BackendCorruptError(file, `row of leased, key ${keyName(row.key)}`, "a row fails its checksum");
  }
}

export function verifyKeyPart(row: KeyPartRow, file: string, table: "stem" | "tail"): void {
  if (keyPartChecksum(row.key, row.seq) !== row.row_check) {
    throw new BackendCorruptError(
      file,
      `row ${row.seq} of ${table}`,
      "a part of a long key fails its checksum",
    );
  }
}

export function verifyMeta(row: MetaRow, bucket: string, file: string): void {
  if (metaRowChecksum(bucket, row.key, row.value) !== row.row_check) {
    throw new BackendCorruptError(
      file,
      `row of meta, ${bucket} ${keyName(row.key)}`,
      "a row fails its checksum",
    );
  }
}
