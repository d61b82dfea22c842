/**
 * Physical compaction, in time slices.
 *
 * Each version at or before the compact revision supersedes its predecessor, which is deleted. A tombstone
 * before that revision is deleted too, along with the key's row in `tombstone` unless the key was recreated.
 * One pass over `log`, starting where the last compaction ended, is therefore enough. Only the versions at
 * the compact revision are scanned again by the next compaction.
 *
 * Superseded versions are scattered across the file, so each round first collects them and then deletes them
 * in `seq` order, which writes each page once. A version is always deleted after those it superseded, so a
 * round interrupted by a crash can be repeated. `compact_seq` advances in the transaction of a round's last
 * deletion, which lets `PastReader` tell a compacted row from a lost one.
 *
 * A corrupt version is deleted like any other, once the scan has reached its successor. Its own link is lost,
 * so its predecessor is taken from the key's lineage. A corrupt version without such a successor fails the
 * compaction.
 *
 * Reads at or above the compact revision never need a deleted row and can run concurrently.
 */

import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { KeyTable } from "../format/key-tables.ts";
import { LogTable } from "../format/log-table.ts";
import { StemWriter } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import { isMilestone, type KeyColumns, type LogColumns, type MilestoneColumns } from "../format/schema.ts";
import type { State } from "../format/state.ts";
import {
  CorruptRowError,
  corruptVersion,
  intactKeyRow,
  intactLogRow,
  verifyMilestone,
} from "../format/verify-row.ts";
import type { ValueWriter } from "./value-writer.ts";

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
  /** Corrupt rows whose successors the scan has yet to reach. The round cannot end before that. */
  readonly corrupt: Set<number>;
  /** The seqs of `obsolete`, sorted, once the scan is complete. */
  ordered: Float64Array | undefined;
  /** The number of entries of `ordered` already processed. */
  done: number;
}

function newRound(revision: number, at: number, compactSeq: number): Round {
  return {
    revision,
    at,
    compactSeq,
    isLast: false,
    obsolete: [],
    corrupt: new Set(),
    ordered: undefined,
    done: 0,
  };
}

export class Compactor {
  readonly #file: string;
  readonly #log: LogTable;
  readonly #stems: StemWriter;
  readonly #values: ValueWriter;
  #round: Round | undefined;
  readonly #select: SqliteStatement<LogColumns>;
  readonly #cur: KeyTable;
  readonly #tombstones: KeyTable;
  readonly #milestoneFrom: SqliteStatement<MilestoneColumns>;
  readonly #deleteLog: SqliteStatement;
  readonly #deleteTombstone: SqliteStatement;
  readonly #deleteMilestone: SqliteStatement;
  /** Statements for a row whose key is corrupt. They scan the entire table. */
  readonly #allTombstones: SqliteStatement<KeyColumns>;
  readonly #deleteMilestoneOf: SqliteStatement;

  constructor(db: SqliteDatabase, file: string, values: ValueWriter) {
    this.#file = file;
    this.#values = values;
    this.#log = new LogTable(db, file);
    this.#stems = new StemWriter(db, file);
    this.#select = db.prepare("SELECT * FROM log WHERE seq = +?");
    this.#cur = new KeyTable(db, file, "cur");
    this.#tombstones = new KeyTable(db, file, "tombstone");
    this.#milestoneFrom = db.prepare(
      "SELECT * FROM milestone WHERE key = +? AND seq >= +? ORDER BY seq LIMIT 1",
    );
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
    round.isLast = this.#scanOrSkip(round);

    const [corruptSeq] = round.corrupt;
    if (round.isLast && corruptSeq !== undefined) throw corruptVersion(corruptSeq, this.#file);

    const isFull = round.obsolete.length >= roundRows && corruptSeq === undefined;
    if (!round.isLast && !isFull) return;

    round.ordered = Float64Array.from(round.obsolete).sort();
    round.obsolete = [];
  }

  /** Like `#scan`, but a corrupt row only ends the batch. */
  #scanOrSkip(round: Round): boolean {
    try {
      return this.#scan(round);
    } catch (error) {
      // Any other seq may itself be corrupt, and the scan would then resume at the wrong row.
      const nextSeq = round.at + 1;
      const row = error instanceof CorruptRowError ? error.row : undefined;
      if (row?.table !== "log" || row.seq !== nextSeq) throw error;

      round.corrupt.add(nextSeq);
      round.at = nextSeq;
      return false;
    }
  }

  /** Scans one batch, and returns whether it has reached the compact revision. */
  #scan(round: Round): boolean {
    const { revision, obsolete } = round;
    let scanned = 0;
    for (const row of this.#log.batchAfter(round.at, rowsPerBatch)) {
      if (row.modRevision > revision) break;
      scanned++;
      round.at = row.seq;
      if (row.chain > 0) this.#collectPredecessors(round, row);

      // A tombstone at the compact revision is kept, so the next compaction must scan that revision again.
      if (row.modRevision === revision) continue;
      round.compactSeq = row.seq;
      if (row.version === 0) obsolete.push(row.seq);
    }
    return scanned < rowsPerBatch;
  }

  /** Collects the version that `row` supersedes, and those that corrupt rows before it have superseded. */
  #collectPredecessors({ obsolete, corrupt }: Round, row: Row): void {
    let seq: number | undefined = row.link;
    while (seq !== undefined) {
      obsolete.push(seq);
      const wasCorrupt = corrupt.delete(seq);
      seq = wasCorrupt ? this.#predecessorOf(seq, row.storedKey()) : undefined;
    }
  }

  /**
   * Finds the link of row `seq` of `log` without reading that row. Undefined for the key's first version.
   * @throws BackendCorruptError if the key's lineage lacks the row.
   */
  #predecessorOf(seq: number, key: Uint8Array): number | undefined {
    const columns = this.#milestoneFrom.get(key, seq);
    const newer = columns
      ? verifyMilestone(columns, this.#file)
      : (this.#cur.get(key) ?? this.#tombstones.get(key));

    const seqs = newer === undefined ? [] : [newer.seq, ...newer.older];
    const index = seqs.indexOf(seq);
    // The seqs end with the first version, or else with a milestone, which the search should have found.
    const isAtMilestone = index === seqs.length - 1 && newer?.chain !== index;
    if (index < 0 || isAtMilestone) throw corruptVersion(seq, this.#file);
    return seqs[index + 1];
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
        // A corrupt row must be rebuilt first. If it outlived the others, it would be the neighbor of every
        // absent key.
        const tombstone = this.#tombstones.get(key) ?? this.#tombstones.verifyAround(key);
        if (tombstone?.seq === seq) this.#deleteTombstone.run(key);
        this.#stems.release(key);
      }
      if (isMilestone(row.chain)) this.#deleteMilestone.run(row.storedKey(), seq);
    }
    return removed;
  }

  /**
   * Deletes the tombstone that refers to row `seq` of `log`, if any. A corrupt one stays, because it may
   * refer to a later row.
   */
  #removeTombstoneOf(seq: number): void {
    let key: Uint8Array | undefined;
    for (const columns of this.#allTombstones.iterate()) {
      if (intactKeyRow(columns, "tombstone")?.seq === seq) key = columns.key;
    }
    if (key !== undefined) this.#deleteTombstone.run(key);
  }
}
