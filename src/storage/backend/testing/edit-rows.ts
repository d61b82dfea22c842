/** Changes the records of a closed database, as a bug or a disk would. */
import assert from "node:assert/strict";
import type { SqliteDatabase } from "../../../runtime/sqlite/sqlite.ts";
import type { RecordFields } from "../sqlite/format/key-metadata.ts";
import {
  decodeKeyedRecord,
  decodeRecord,
  encodeKeyedRecord,
  encodeRecord,
  fieldsOf,
  type Row,
} from "../sqlite/format/record.ts";
import type { KeyColumns, LogColumns } from "../sqlite/format/schema.ts";

export function logRows(db: SqliteDatabase): Row[] {
  const rows = db.prepare<LogColumns>("SELECT * FROM log ORDER BY seq").all();
  return rows.map(({ record }) => decodeRecord(record)!);
}

export function latestLogRow(db: SqliteDatabase, key: string): Row {
  const row = logRows(db).findLast((candidate) => candidate.key === key);
  assert.ok(row, `${key} is in the store`);
  return row;
}

/** Changes the fields of a key's latest version, or its small value. The row gets valid checksums. */
export function rewriteRow(
  db: SqliteDatabase,
  table: "log" | "cur",
  key: string,
  { value, ...changes }: Partial<RecordFields> & { readonly value?: Uint8Array },
): void {
  const row = latestLogRow(db, key);
  const storedKey = row.storedKey();
  if (table === "log") {
    const fields = fieldsOf(row, { valueBytes: value?.length ?? row.valueBytes, ...changes });
    const record = encodeRecord(storedKey, fields, value ?? row.value);
    db.prepare("UPDATE log SET record = ? WHERE seq = ?").run(record, row.seq);
    return;
  }

  const { record } = db.prepare<KeyColumns>("SELECT * FROM cur WHERE key = ?").get(storedKey)!;
  const fields = fieldsOf(decodeKeyedRecord(storedKey, record)!, changes);
  db.prepare("UPDATE cur SET record = ? WHERE key = ?").run(encodeKeyedRecord(storedKey, fields), storedKey);
}

/** Flips one bit in a part of a row of `log`. */
export function corruptLogRow(db: SqliteDatabase, row: Row, part: "value" | "key" | "fields"): void {
  const offsets = { value: row.start, key: row.keyAt, fields: row.keyEnd + 1 };
  const record = Uint8Array.from(row.bytes);
  record[offsets[part]]! ^= 1;
  db.prepare("UPDATE log SET record = ? WHERE seq = ?").run(record, row.seq);
}
