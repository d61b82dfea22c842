/**
 * Earlier database formats and their upgrade. The writer upgrades a database when it opens it. Read-only tools
 * (check.ts, salvage.ts) accept every format.
 *
 *                                          without a value file   with a value file
 *   tombstones in `cur`, with an index     1                      2
 *   tombstones in their own table          3                      4
 */
import type { SqliteDatabase } from "../../runtime/sqlite.ts";
import {
  type HeadTableName,
  schema,
  schemaVersion,
  schemaVersionWithValueFile,
  tombstoneTable,
} from "./schema.ts";

const tombstoneIndex = "CREATE INDEX cur_tombstone ON cur (key) WHERE version = 0";

/** Returns the CREATE statements of a format, or undefined if this release does not know it. */
export function schemaOf(format: number): readonly string[] | undefined {
  if (format === schemaVersion || format === schemaVersionWithValueFile) return schema;
  if (format !== 1 && format !== 2) return undefined;
  return schema.map((sql) => (sql === tombstoneTable ? tombstoneIndex : sql));
}

/** The tables that hold heads in a database of the given format. */
export function headTablesOf(format: number): readonly HeadTableName[] {
  return format < schemaVersion ? ["cur"] : ["cur", "tombstone"];
}

/** Whether a database of this format has stored a large value. */
export function formatHasValueFile(format: number): boolean {
  return format === 2 || format === schemaVersionWithValueFile;
}

/**
 * Upgrades a database of format 1 or 2 in one transaction, so that a crash or a full disk leaves it unchanged. Only
 * the tombstones are read. They move with their checksums, so corruption remains detectable. If this throws, the
 * caller must close `db`.
 */
export function upgrade(db: SqliteDatabase, format: number): void {
  const statements = [
    "BEGIN IMMEDIATE",
    tombstoneTable,
    "INSERT INTO tombstone SELECT * FROM cur INDEXED BY cur_tombstone WHERE version = 0",
    "DELETE FROM cur INDEXED BY cur_tombstone WHERE version = 0",
    "DROP INDEX cur_tombstone",
    `PRAGMA user_version = ${formatHasValueFile(format) ? schemaVersionWithValueFile : schemaVersion}`,
    "COMMIT",
  ];
  for (const statement of statements) db.exec(statement);
}
