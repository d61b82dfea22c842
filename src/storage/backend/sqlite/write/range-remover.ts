/** Replaces the keys of a range tombstone with tombstones, in batches, inside the caller's transaction. */

import { copyOf } from "../../../../lib/bytes.ts";
import { noLease } from "../../../../lib/ids.ts";
import type { SqliteDatabase, SqliteParameter, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { RangeTombstone } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { leaseBytes, tombstoneFields } from "../format/key-metadata.ts";
import { justAbove, type KeyTableWriter } from "../format/key-tables.ts";
import type { KeyCollector } from "../format/known-keys.ts";
import { lineageAfter, linkTo } from "../format/lineage.ts";
import { encodeKeyedRecord, encodeRecord, type Row } from "../format/record.ts";
import { isMilestone, type KeyColumns } from "../format/schema.ts";
import { keyName, verifyKeyRow } from "../format/verify-row.ts";
import { BulkInsert } from "./bulk-insert.ts";

const batchRows = 256;

export class RangeRemover {
  readonly #file: string;
  readonly #ofLease: SqliteStatement<KeyColumns>;
  readonly #removeSpan: SqliteStatement;
  readonly #removeOfLease: SqliteStatement;
  readonly #detach: SqliteStatement;
  readonly #insertTombstones: BulkInsert;
  readonly #insertLog: BulkInsert;
  readonly #keyTables: KeyTableWriter;
  readonly #keys: KeyCollector;

  constructor(db: SqliteDatabase, file: string, keyTables: KeyTableWriter, keys: KeyCollector) {
    const inSpan = "key >= +? AND key <= +?";
    const leased = `FROM leased WHERE lease = +? AND ${inSpan}`;
    this.#file = file;
    this.#keyTables = keyTables;
    this.#keys = keys;
    this.#ofLease = db.prepare(`SELECT c.* FROM leased l CROSS JOIN cur c ON c.key = l.key
      WHERE l.lease = +? AND l.key >= +? AND l.key <= +? ORDER BY l.key LIMIT ${batchRows}`);
    this.#removeSpan = db.prepare(`DELETE FROM cur WHERE ${inSpan}`);
    this.#removeOfLease = db.prepare(`DELETE FROM cur WHERE key IN (SELECT key ${leased})`);
    this.#detach = db.prepare(`DELETE ${leased}`);

    this.#insertTombstones = new BulkInsert(db, "tombstone", "(?, ?)");
    this.#insertLog = new BulkInsert(db, "log", "(?, ?)");
  }

  /**
   * Appends to `log` from `firstSeq` on. `first` and `last` are the stored forms of the range's keys.
   * @throws BackendCorruptError if a row is corrupt, or if the tables do not have exactly `range.count` such
   * keys.
   */
  remove(range: RangeTombstone, first: Uint8Array, last: Uint8Array, firstSeq: number): void {
    const lease = range.lease === noLease ? undefined : leaseBytes(range.lease);
    let removed = 0;
    let from = first;
    // Adjacent keys need no search each, and the keys of a large lease are often adjacent.
    let areAdjacent = true;

    for (;;) {
      let rows: Row[] = areAdjacent ? this.#rowsOfSpan(from, last) : [];
      const hasOtherKeys = lease !== undefined && rows.some((row) => row.lease !== range.lease);
      if (hasOtherKeys) areAdjacent = false;
      if (!areAdjacent) rows = this.#rowsOfLease(lease!, from, last);
      if (rows.length === 0) break;

      const to = rows.at(-1)!.storedKey();
      const { changes } = areAdjacent
        ? this.#removeSpan.run(from, to)
        : this.#removeOfLease.run(lease!, from, to);
      this.#checkCount("cur", from, Number(changes), rows.length);
      this.#detachAll(rows);
      this.#addTombstones(rows, range.modRevision, range.sub + removed, firstSeq + removed);

      removed += rows.length;
      from = to;
    }
    this.#checkCount("cur", first, removed, range.count);
  }

  #rowsOfSpan(from: Uint8Array, last: Uint8Array): Row[] {
    const rows: Row[] = [];
    this.#keyTables.cur.walk({ from, to: justAbove(last) }, { rowsMax: batchRows }, (row) => {
      rows.push(row);
      return true;
    });
    return rows;
  }

  #rowsOfLease(lease: Uint8Array, from: Uint8Array, last: Uint8Array): Row[] {
    return this.#ofLease.all(lease, from, last).map((columns) => verifyKeyRow(columns, this.#file, "cur"));
  }

  #addTombstones(rows: readonly Row[], main: number, firstSub: number, firstSeq: number): void {
    const tombstones: SqliteParameter[] = [];
    const versions: SqliteParameter[] = [];
    for (const [at, row] of rows.entries()) {
      const key = row.storedKey();
      const lineage = lineageAfter(row, firstSeq + at);
      if (isMilestone(lineage.chain)) this.#keyTables.addMilestone(key, lineage);
      this.#keys.add(key);

      const sub = firstSub + at;
      tombstones.push(key, encodeKeyedRecord(key, tombstoneFields(main, sub, lineage)));

      const link = linkTo(row.seq, lineage.seq, lineage.chain);
      const record = encodeRecord(key, tombstoneFields(main, sub, link));
      // The next call of `encodeRecord` overwrites the record.
      versions.push(link.seq, copyOf(record, 0, record.length));
    }

    const firstKey = rows[0]!.storedKey();
    const insertedTombstones = this.#insertTombstones.run(tombstones);
    this.#checkCount("tombstone", firstKey, insertedTombstones, rows.length);

    const insertedVersions = this.#insertLog.run(versions);
    this.#checkCount("log", firstKey, insertedVersions, rows.length);
  }

  /** Deletes the rows of `leased`, with one statement for each run of keys that share a lease. */
  #detachAll(rows: readonly Row[]): void {
    for (let start = 0, end = 0; start < rows.length; start = end) {
      const { lease } = rows[start]!;
      while (end < rows.length && rows[end]!.lease === lease) end++;
      if (lease === noLease) continue;

      const key = rows[start]!.storedKey();
      const { changes } = this.#detach.run(leaseBytes(lease), key, rows[end - 1]!.storedKey());
      this.#checkCount("leased", key, Number(changes), end - start);
    }
  }

  #checkCount(table: string, from: Uint8Array, found: number, expected: number): void {
    if (found === expected) return;
    const reason = `a deletion of ${expected} keys changed ${found} rows in the ${table} table`;
    throw new BackendCorruptError(this.#file, `key ${keyName(from)}`, reason);
  }
}
