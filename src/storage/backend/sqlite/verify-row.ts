/** Checksum verification, applied to every row before it is used. */
import type { SqliteValue } from "../../../lib/runtime/sqlite.ts";
import { BackendCorruptError } from "../errors.ts";
import {
  curChecksum,
  keyPartChecksum,
  leasedChecksum,
  metadataChecksum,
  metaRowChecksum,
  milestoneChecksum,
  valueChecksum,
} from "./checksums.ts";
import {
  type CurRow,
  type KeyPartRow,
  type KeyTableName,
  type LeasedRow,
  type LogMetadataRow,
  type LogRow,
  type MetaRow,
  type MilestoneRow,
  tableOf,
} from "./schema.ts";

/** Formats a key for an error message. A corrupt key may have any type. */
export function keyName(key: SqliteValue): string {
  const text = key instanceof Uint8Array ? Buffer.from(key).toString("latin1") : String(key);
  return JSON.stringify(text.length > 200 ? `${text.slice(0, 200)}...` : text);
}

export function outOfOrder(file: string, table: string, key: SqliteValue): BackendCorruptError {
  return new BackendCorruptError(file, `row of ${table}, key ${keyName(key)}`, "keys are out of order");
}

/** Whether the row passes its checksum and belongs in `table`. */
export function isCurIntact(row: Omit<CurRow, "key">, key: Uint8Array, table: KeyTableName): boolean {
  return curChecksum(row, key) === row.head_check && tableOf(row.version) === table;
}

export function verifyCur(
  row: Omit<CurRow, "key">,
  key: Uint8Array,
  file: string,
  table: KeyTableName = "cur",
): void {
  if (!isCurIntact(row, key, table)) {
    throw new BackendCorruptError(
      file,
      `row of ${table}, key ${keyName(key)}`,
      "a key's entry fails its checksum",
    );
  }
}

export function isMetadataIntact(row: LogMetadataRow): boolean {
  return metadataChecksum(row, row.prev, row.key) === row.head_check;
}

export function verifyLogMetadata(row: LogMetadataRow, file: string): void {
  if (!isMetadataIntact(row)) {
    throw new BackendCorruptError(file, `row ${row.seq} of log`, "a version fails its checksum");
  }
}

export function verifyLogRow(row: LogRow, file: string): void {
  verifyLogMetadata(row, file);
  verifyValue(row, file);
}

/** Verifies the `value` column. A value in the value file is verified when it is read. */
export function verifyValue(
  row: Pick<LogRow, "seq" | "head_check" | "value_check" | "value">,
  file: string,
): void {
  if (valueChecksum(row.value, row.head_check) !== row.value_check) {
    throw new BackendCorruptError(file, `row ${row.seq} of log`, "a value fails its checksum");
  }
}

export function verifyMilestone(row: MilestoneRow, file: string): void {
  if (milestoneChecksum(row, row.key) !== row.row_check) {
    throw new BackendCorruptError(
      file,
      `row of milestone, key ${keyName(row.key)}`,
      "a row fails its checksum",
    );
  }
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
