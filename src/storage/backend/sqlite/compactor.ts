/**
 * Physical compaction, in time slices.
 *
 * Each version at or before the compact revision supersedes its predecessor, which is deleted. A tombstone before
 * that revision is deleted too, along with the key's row in `tombstone` unless the key was recreated. One pass over
 * `log`, starting where the last compaction ended, is therefore enough. Only the versions at the compact
 * revision are scanned again by the next compaction.
 *
 * Superseded versions are scattered across the file, so each round first collects them and then deletes them
 * in `seq` order, which writes each page once. A version is always deleted after those it superseded, so a round
 * interrupted by a crash can be repeated. `compact_seq` advances in the transaction of a round's last deletion, which
 * lets `PastReader` tell a compacted row from a lost one.
 *
 * Reads at or above the compact revision never need a deleted row and can run concurrently.
 */

import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import { KeyTable } from "./key-tables.ts";
import { LogTable } from "./log-table.ts";
import { StemWriter } from "./long-keys.ts";
import { isMilestone, type KeyColumns, type LogColumns } from "./schema.ts";
import type { State } from "./state.ts";
import type { ValueWriter } from "./value-writer.ts";
import { intactKeyRow, intactLogRow } from "./verify-row.ts";

/** Rows processed between clock checks. */
const rowsPerBatch = 200;

/** Approximate number of versions removed per round. */
const roundRows = 1_000_000;

/** One slice of a compaction. */
export interface CompactRequest {
  readonly revision: number;
  readonly budgetMs: number;
  /** Maximum number of versions to remove. */
  readonly rowsMax: number;
}

export interface CompactionSlice {
  readonly state: State;
  readonly removed: number;
  readonly done: boolean;
}

interface Round {
  readonly revision: number;
  /** The seq after which the scan resumes. */
  at: number;
  /** The value of `compact_seq` once the round completes. */
  compactSeq: number;
  /** Whether this round reaches the compact revision. */
  isLast: boolean;
  /** The seqs to delete. */
  obsolete: number[];
  /** The same seqs, sorted, once the scan is complete. */
  ordered: Float64Array | undefined;
  /** The number of entries of `ordered` already processed. */
  done: number;
}

function newRound(revision: number, at: number, compactSeq: number): Round {
  return { revision, at, compactSeq, isLast: false, obsolete: [], ordered: undefined, done: 0 };
}

export class Compactor {
  readonly #log: LogTable;
  readonly #stems: StemWriter;
  readonly #values: ValueWriter;
  #round: Round | undefined;
  readonly #select: SqliteStatement<LogColumns>;
  readonly #tombstones: KeyTable;
  readonly #deleteLog: SqliteStatement;
  readonly #deleteTombstone: SqliteStatement;
  readonly #deleteMilestone: SqliteStatement;
  /** Statements for a row whose key is corrupt. They scan the entire table. */
  readonly #allTombstones: SqliteStatement<KeyColumns>;
  readonly #deleteMilestoneOf: SqliteStatement;

  constructor(db: SqliteDatabase, file: string, values: ValueWriter) {
    this.#values = values;
    this.#log = new LogTable(db, file);
    this.#stems = new StemWriter(db, file);
    this.#select = db.prepare("SELECT * FROM log WHERE seq = +?");
    this.#tombstones = new KeyTable(db, file, "tombstone");
    this.#deleteLog = db.prepare("DELETE FROM log WHERE seq = +?");
    this.#deleteTombstone = db.prepare("DELETE FROM tombstone WHERE key = +?");
    this.#deleteMilestone = db.prepare("DELETE FROM milestone WHERE key = +? AND seq = +?");
    this.#allTombstones = db.prepare("SELECT * FROM tombstone");
    this.#deleteMilestoneOf = db.prepare("DELETE FROM milestone WHERE seq = +?");
  }

  /**
   * Compacts for about `budgetMs` or until `rowsMax` versions are removed, inside the caller's transaction.
   * The caller must store the returned state.
   */
  slice(state: State, { revision, budgetMs, rowsMax }: CompactRequest): CompactionSlice {
    const start = performance.now();
    let { compact_seq, compacted_revision } = state;
    let removed = 0;

    while (revision > compacted_revision && removed < rowsMax && performance.now() - start < budgetMs) {
      if (this.#round?.revision !== revision) this.#round = newRound(revision, compact_seq, compact_seq);
      const round = this.#round;
      if (round.ordered === undefined) {
        this.#collect(round);
        continue;
      }

      removed += this.#remove(round, Math.min(rowsPerBatch, rowsMax - removed));
      if (round.done < round.ordered.length) continue;

      compact_seq = round.compactSeq;
      if (round.isLast) compacted_revision = revision;
      this.#round = round.isLast ? undefined : newRound(revision, round.at, compact_seq);
    }
    return {
      state: { ...state, compact_seq, compacted_revision },
      removed,
      done: revision <= compacted_revision,
    };
  }

  /** Discards the current round after a rollback. */
  resetRound(): void {
    this.#round = undefined;
  }

  /** Scans the next batch for versions to delete. */
  #collect(round: Round): void {
    const { revision, obsolete } = round;
    let scanned = 0;
    for (const row of this.#log.batchAfter(round.at, rowsPerBatch)) {
      if (row.modRevision > revision) break;
      scanned++;
      round.at = row.seq;
      if (row.chain > 0) obsolete.push(row.link);

      // A tombstone at the compact revision is kept, so the next compaction must scan that revision again.
      if (row.modRevision === revision) continue;
      round.compactSeq = row.seq;
      if (row.version === 0) obsolete.push(row.seq);
    }

    round.isLast = scanned < rowsPerBatch;
    if (!round.isLast && obsolete.length < roundRows) return;

    round.ordered = Float64Array.from(obsolete).sort();
    round.obsolete = [];
  }

  /** Deletes up to `limit` versions and their rows in other tables. Returns how many still existed. */
  #remove(round: Round, limit: number): number {
    const seqs = round.ordered!.subarray(round.done, round.done + limit);
    round.done += seqs.length;
    let removed = 0;
    for (const seq of seqs) {
      const columns = this.#select.get(seq);
      if (!columns) continue;
      this.#deleteLog.run(seq);
      removed++;

      const row = intactLogRow(columns);
      if (row === undefined) {
        // Corruption in an obsolete version is harmless, but its key cannot be trusted.
        this.#removeTombstoneOf(seq);
        this.#deleteMilestoneOf.run(seq);
        continue;
      }

      this.#values.free(row);
      if (row.version === 0) {
        const key = row.storedKey();
        // A corrupt row must be rebuilt first. If it outlived the others, it would be the neighbor of every absent key.
        const tombstone = this.#tombstones.get(key) ?? this.#tombstones.verifyAround(key);
        if (tombstone?.seq === seq) this.#deleteTombstone.run(key);
        this.#stems.release(key);
      }
      if (isMilestone(row.chain)) this.#deleteMilestone.run(row.storedKey(), seq);
    }
    return removed;
  }

  /** Deletes the tombstone that refers to row `seq` of `log`, if any. A corrupt one stays, because it may refer to a later row. */
  #removeTombstoneOf(seq: number): void {
    let key: Uint8Array | undefined;
    for (const columns of this.#allTombstones.iterate()) {
      if (intactKeyRow(columns, "tombstone")?.seq === seq) key = columns.key;
    }
    if (key !== undefined) this.#deleteTombstone.run(key);
  }
}
