/**
 * Inserts many rows with one statement, which saves about a third of the time that one statement per row
 * takes.
 */

import type { SqliteDatabase, SqliteParameter, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";

const rowsPerStatement = 32;

export class BulkInsert {
  readonly #one: SqliteStatement;
  readonly #prepareMany: () => SqliteStatement;
  /** Prepared on first use, because a small table never needs it. */
  #many: SqliteStatement | undefined;
  readonly #rowParameters: number;

  /** `target` is a table with its columns, and `row` the tuple for one row, such as `(?, 0, ?)`. */
  constructor(db: SqliteDatabase, target: string, row: string) {
    // A statement that cannot abort needs no statement journal.
    const insert = `INSERT OR IGNORE INTO ${target} VALUES`;
    this.#one = db.prepare(`${insert} ${row}`);
    this.#prepareMany = () => db.prepare(`${insert} ${Array(rowsPerStatement).fill(row).join()}`);
    this.#rowParameters = row.split("?").length - 1;
  }

  /**
   * Takes the parameters of all rows in sequence. Returns the number of inserted rows, which excludes those
   * that conflict.
   */
  run(parameters: readonly SqliteParameter[]): number {
    const manyParameters = rowsPerStatement * this.#rowParameters;
    let inserted = 0;
    for (let at = 0; at < parameters.length;) {
      const hasMany = at + manyParameters <= parameters.length;
      const end = at + (hasMany ? manyParameters : this.#rowParameters);
      if (hasMany) this.#many ??= this.#prepareMany();
      const statement = hasMany ? this.#many! : this.#one;
      inserted += Number(statement.run(...parameters.slice(at, end)).changes);
      at = end;
    }
    return inserted;
  }
}
