/** Replaces the keys of a range tombstone with tombstones, in batches, inside the caller's transaction. */

import { noBytes } from "../../../lib/bytes.ts";
import { noLease } from "../../../lib/ids.ts";
import type { SqliteDatabase, SqliteParameter, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import type { RangeTombstone } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import { BulkInsert } from "./bulk-insert.ts";
import { curChecksum, metadataChecksum, valueChecksum } from "./checksums.ts";
import { leaseBytes, leaseOf } from "./key-metadata.ts";
import type { KeyTableWriter } from "./key-tables.ts";
import type { KeyCollector } from "./known-keys.ts";
import { lineageAfter } from "./lineage.ts";
import { type CurRow, isMilestone } from "./schema.ts";
import { keyName, verifyCur } from "./verify-row.ts";

const batchRows = 256;

export class RangeRemover {
  readonly #file: string;
  readonly #ofSpan: SqliteStatement<CurRow>;
  readonly #ofLease: SqliteStatement<CurRow>;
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
    this.#ofSpan = db.prepare(`SELECT * FROM cur WHERE ${inSpan} ORDER BY key LIMIT ${batchRows}`);
    this.#ofLease = db.prepare(`SELECT c.* FROM leased l CROSS JOIN cur c ON c.key = l.key
      WHERE l.lease = +? AND l.key >= +? AND l.key <= +? ORDER BY l.key LIMIT ${batchRows}`);
    this.#removeSpan = db.prepare(`DELETE FROM cur WHERE ${inSpan}`);
    this.#removeOfLease = db.prepare(`DELETE FROM cur WHERE key IN (SELECT key ${leased})`);
    this.#detach = db.prepare(`DELETE ${leased}`);

    const columns = "version, create_rev, key, seq, main, sub, chain, head_check";
    const values = "0, 0, ?, ?, ?, ?, ?, ?";
    this.#insertTombstones = new BulkInsert(db, `tombstone (${columns}, older)`, `(${values}, ?)`);
    this.#insertLog = new BulkInsert(
      db,
      `log (${columns}, prev, value_check, value)`,
      `(${values}, ?, ?, x'')`,
    );
  }

  /**
   * Appends to `log` from `firstSeq` on. `first` and `last` are the stored forms of the range's keys.
   * @throws BackendCorruptError if a row is corrupt, or if the tables do not have exactly `range.count` such keys.
   */
  remove(range: RangeTombstone, first: Uint8Array, last: Uint8Array, firstSeq: number): void {
    const lease = range.lease === noLease ? undefined : leaseBytes(range.lease);
    let removed = 0;
    // Adjacent keys need no search each, and the keys of a large lease are often adjacent.
    let areAdjacent = true;
    for (let from = first; ; ) {
      let rows: CurRow[] = areAdjacent ? this.#ofSpan.all(from, last) : [];
      if (lease !== undefined) {
        areAdjacent &&= rows.every((row) => leaseOf(row.lease) === range.lease);
        if (!areAdjacent) rows = this.#ofLease.all(lease, from, last);
      }
      if (rows.length === 0) break;
      for (const row of rows) verifyCur(row, row.key, this.#file);

      const to = rows.at(-1)!.key;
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

  #addTombstones(rows: readonly CurRow[], main: number, firstSub: number, firstSeq: number): void {
    const tombstones: SqliteParameter[] = [];
    const versions: SqliteParameter[] = [];
    for (let at = 0; at < rows.length; at++) {
      const { key, seq: prev } = rows[at]!;
      const { seq, chain, older } = lineageAfter(rows[at], firstSeq + at);
      const sub = firstSub + at;
      const metadata = { seq, main, sub, create_rev: 0, version: 0, lease: null, chain, older };
      if (isMilestone(chain)) this.#keyTables.addMilestone(key, metadata);
      this.#keys.add(key);

      const checksum = metadataChecksum(metadata, prev, key);
      tombstones.push(key, seq, main, sub, chain, curChecksum(metadata, key), older);
      versions.push(key, seq, main, sub, chain, checksum, prev, valueChecksum(noBytes, checksum));
    }
    this.#checkCount("tombstone", rows[0]!.key, this.#insertTombstones.run(tombstones), rows.length);
    this.#checkCount("log", rows[0]!.key, this.#insertLog.run(versions), rows.length);
  }

  /** Deletes the rows of `leased`, with one statement for each run of keys that share a lease. */
  #detachAll(rows: readonly CurRow[]): void {
    for (let start = 0, end = 0; start < rows.length; start = end) {
      const { lease, key } = rows[start]!;
      const id = leaseOf(lease);
      while (end < rows.length && leaseOf(rows[end]!.lease) === id) end++;
      if (lease === null) continue;

      const { changes } = this.#detach.run(lease, key, rows[end - 1]!.key);
      this.#checkCount("leased", key, Number(changes), end - start);
    }
  }

  #checkCount(table: string, from: Uint8Array, found: number, expected: number): void {
    if (found === expected) return;
    const reason = `a deletion of ${expected} keys changed ${found} rows in the ${table} table`;
    throw new BackendCorruptError(this.#file, `key ${keyName(from)}`, reason);
  }
}
