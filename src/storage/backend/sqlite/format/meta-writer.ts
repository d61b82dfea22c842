/**
 * Writes rows of `meta` inside the caller's transaction, and keeps the seal's sum of their checksums current.
 */
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { metaRowChecksum } from "./checksums.ts";
import type { SealWriter } from "./seal.ts";

export class MetaWriter {
  readonly #seal: SealWriter;
  readonly #find: SqliteStatement<{ row_check: number }>;
  readonly #put: SqliteStatement;
  readonly #delete: SqliteStatement;

  constructor(db: SqliteDatabase, seal: SealWriter) {
    this.#seal = seal;
    this.#find = db.prepare("SELECT row_check FROM meta WHERE bucket = +? AND key = +?");
    this.#put = db.prepare(`INSERT INTO meta VALUES (?, ?, ?, ?)
      ON CONFLICT DO UPDATE SET value = excluded.value, row_check = excluded.row_check`);
    this.#delete = db.prepare("DELETE FROM meta WHERE bucket = +? AND key = +?");
  }

  /** An undefined `value` deletes the row. */
  set(bucket: string, key: Uint8Array, value: Uint8Array | undefined): void {
    const checksum = value === undefined ? 0 : metaRowChecksum(bucket, key, value);
    this.#seal.replaceMeta(this.#find.get(bucket, key)?.row_check ?? 0, checksum);
    if (value === undefined) this.#delete.run(bucket, key);
    else this.#put.run(bucket, key, value, checksum);
  }
}
