/**
 * Historical lookups: from a revision to its seq in `log`, and from a key's latest version to the one current
 * at a revision.
 *
 * `log` is ordered by (main, sub), so a revision is found by searching over seq. The version that was current
 * there is in the lineage of the key's latest version, or else in that of the first milestone after it.
 */

import { sameBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { LogTable } from "../format/log-table.ts";
import type { Row } from "../format/record.ts";
import { type MilestoneColumns, milestoneEvery } from "../format/schema.ts";
import { readState } from "../format/state.ts";
import { keyName, verifyMilestone } from "../format/verify-row.ts";
import type { Horizon } from "./horizon.ts";

/**
 * Maximum number of keys of one table whose history a scan or count searches per call. Each can take 20 us.
 */
export const pastVisitsMax = 256;

/** A sub-revision greater than any real one. */
const lastSub = Number.POSITIVE_INFINITY;

/** Where the version of a key that was current at some revision is in `log`. */
export interface VersionLocation {
  /** The key's row in `cur` or `tombstone`. */
  readonly latest: Row;
  readonly seq: number;
  /** The seq of the key's next version; 0 for the latest. */
  readonly successor: number;
}

export class PastReader {
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #horizon: Horizon;
  readonly #log: LogTable;
  readonly #milestone: SqliteStatement<MilestoneColumns>;
  /** The last result of `seqOf` that cannot change. */
  #memo = { main: 0, sub: lastSub, seq: 0 };

  constructor(db: SqliteDatabase, file: string, horizon: Horizon) {
    this.#db = db;
    this.#file = file;
    this.#horizon = horizon;
    this.#log = new LogTable(db, file);
    this.#milestone = db.prepare("SELECT * FROM milestone WHERE key = +? AND seq > +? ORDER BY seq LIMIT 1");
  }

  /** Returns a seq such that the rows at or below it are exactly those at or before (main, sub). */
  seqOf(main: number, sub: number): number {
    const memo = this.#memo;
    if (memo.main === main && memo.sub === sub) return memo.seq;

    const seq = main < 1 ? 0 : this.#search(main, sub);
    // A revision that is still being written may get more rows.
    if (main <= this.#horizon.writtenRevision) this.#memo = { main, sub, seq };
    return seq;
  }

  #search(main: number, sub: number): number {
    let above = this.#beyond(main, sub);
    if (above === undefined) return this.#log.floor(Number.MAX_SAFE_INTEGER)?.seq ?? 0;

    // Invariant: rows up to `low` are at or before (main, sub), and row `above` is after it.
    let low = 0;
    let lowest: Row | undefined;
    for (let step = 0; above.seq - low > 1; step++) {
      const at = guess(step, low, above, main);
      const row = this.#log.floor(at);
      if (row?.modRevision === main && row.sub === sub) return row.seq;
      if (row !== undefined && isAfter(row, main, sub)) {
        above = row;
      } else {
        low = at;
        lowest = row;
      }
    }

    // Corrupt interior pages can misdirect the search, so only compaction may explain a missing row at `low`.
    const isMissing = low > 0 && lowest?.seq !== low;
    if (isMissing && !this.#mayBeCompacted(main, low)) {
      throw this.#corrupt(`row ${low} of log`, "a version is missing");
    }
    return low;
  }

  /**
   * Whether compaction may have removed row `seq`, the last one at or before a position in revision `main`.
   */
  #mayBeCompacted(main: number, seq: number): boolean {
    if (main <= this.#horizon.compactRevision) return true;

    // If the history skips `main` and the compact revision, the row precedes both. The horizon lags behind
    // the writer, so only the database knows how far a running compaction is.
    return seq <= readState(this.#db, this.#file).compact_seq;
  }

  /** Returns a position in `log` after (main, sub), or undefined if there is none. */
  #beyond(main: number, sub: number): Bound | undefined {
    const { writtenRevision, writtenSeq } = this.#horizon;
    if (main <= writtenRevision) return { seq: writtenSeq + 1, modRevision: writtenRevision + 1 };

    const latest = this.#log.floor(Number.MAX_SAFE_INTEGER);
    return latest !== undefined && isAfter(latest, main, sub) ? latest : undefined;
  }

  /**
   * Returns row `prev`, the predecessor of a verified version after revision `at`, if it was current at `at`.
   * Undefined if the row is missing or too recent, in which case the caller must search.
   */
  linkedVersion(key: Uint8Array, prev: number, at: number): Row | undefined {
    const row = this.#log.get(prev);
    if (row === undefined) return undefined;
    if (!sameBytes(row.storedKey(), key)) throw this.#otherKey(row, key);
    return row.seq === prev && row.modRevision <= at ? row : undefined;
  }

  /**
   * Returns the row of `log` that was current at revision `at`, given the key's row in `cur` or `tombstone`.
   */
  versionAt(latest: Row, at: number): Row | undefined {
    const location = this.locate(latest, at);
    return location && this.#confirm(location, this.#log.get(location.seq, latest), at);
  }

  /** Like `versionAt`, for the results of `locate`. Each row is fetched only when it is needed. */
  *versionsAt(locations: readonly VersionLocation[], at: number): Generator<Row | undefined> {
    if (locations.length === 0) return;

    let index = 0;
    for (const row of this.#log.each(locations)) {
      yield this.#confirm(locations[index++]!, row, at);
    }
  }

  /** Returns undefined if the key had no version at revision `at`. It reads at most a milestone. */
  locate(latest: Row, at: number): VersionLocation | undefined {
    if (latest.modRevision <= at) return { latest, seq: latest.seq, successor: 0 };

    const location = this.#around(latest, at);
    return location?.seq === 0 ? undefined : location;
  }

  /** Returns the revision of the key's first version after `at`, given its row in `cur` or `tombstone`. */
  nextChange(latest: Row, at: number): number | undefined {
    if (latest.modRevision <= at) return undefined;

    // A compaction has passed `at`, so the key may have changed at any time.
    const successor = this.#around(latest, at)?.successor;
    if (successor === undefined) return at + 1;
    if (successor === latest.seq) return latest.modRevision;

    const row = this.#log.get(successor);
    if (row?.seq !== successor) return this.#missing(successor, latest, at) ?? at + 1;
    if (row.key !== latest.key) throw this.#otherKey(row, latest.storedKey());
    if (row.modRevision <= at) throw this.#inconsistent(successor, at);
    return row.modRevision;
  }

  /**
   * Like `locate`, for a key that has changed after `at`. `seq` is 0 if it had no version then. Returns
   * undefined only if `at` is compacted.
   */
  #around(latest: Row, at: number): VersionLocation | undefined {
    if (latest.chain === 0) return { latest, seq: 0, successor: latest.seq };

    const targetSeq = this.seqOf(at, lastSub);
    let newer = latest;
    let { older } = latest;
    if (continuesAfter(newer, older, targetSeq)) {
      const columns = this.#milestone.get(latest.storedKey(), targetSeq);
      if (!columns) return this.#missing(older.at(-1)!, latest, at);

      newer = verifyMilestone(columns, this.#file);
      older = newer.older;
      if (newer.key !== latest.key) throw this.#otherKey(newer, latest.storedKey());
      if (continuesAfter(newer, older, targetSeq)) return this.#missing(older.at(-1)!, latest, at);
    }
    if (newer.seq <= targetSeq) throw this.#inconsistent(newer.seq, at);

    let successor = newer.seq;
    for (const seq of older) {
      if (seq <= targetSeq) return { latest, seq, successor };
      successor = seq;
    }
    return { latest, seq: 0, successor };
  }

  /** Verifies that `row` is the version that was located. */
  #confirm({ latest, seq, successor }: VersionLocation, row: Row | undefined, at: number): Row | undefined {
    if (row?.seq !== seq) {
      if (successor === 0) throw this.#latestMissing(latest);

      // If the successor created the key, the missing row was a tombstone, which compaction may have removed.
      const wasDeleted = this.#log.get(successor)?.version === 1;
      return wasDeleted ? undefined : this.#missing(seq, latest, at);
    }

    if (row.key !== latest.key) throw this.#otherKey(row, latest.storedKey());
    const isCurrent = successor === 0 ? row.modRevision === latest.modRevision : row.modRevision <= at;
    if (!isCurrent) throw this.#inconsistent(seq, at);
    return row;
  }

  /** A version that was current at an uncompacted revision is never removed, so its absence is corruption. */
  #missing(seq: number, latest: Row, at: number): undefined {
    if (at < this.#horizon.compactRevision) return undefined;
    throw this.#corrupt(`row ${seq} of log`, `a version of key ${keyName(latest.storedKey())} is missing`);
  }

  #latestMissing(latest: Row): BackendCorruptError {
    const what = `the key's latest version is missing from the log table (row ${latest.seq})`;
    return this.#corrupt(`row of cur, key ${keyName(latest.storedKey())}`, what);
  }

  #otherKey({ seq }: Row, key: Uint8Array): BackendCorruptError {
    return this.#corrupt(`row ${seq} of log`, `a link of key ${keyName(key)} points to another key`);
  }

  #inconsistent(seq: number, at: number): BackendCorruptError {
    return this.#corrupt(`row ${seq} of log`, `the row is inconsistent with a lookup at revision ${at}`);
  }

  #corrupt(location: string, what: string): BackendCorruptError {
    return new BackendCorruptError(this.#file, location, what);
  }
}

/** Whether all `older` seqs of a row are after `targetSeq`, and the key has even earlier versions. */
function continuesAfter({ chain }: Row, older: readonly number[], targetSeq: number): boolean {
  return chain > milestoneEvery && older.at(-1)! > targetSeq;
}

/** A position in `log` that is after the one being searched. */
interface Bound {
  readonly seq: number;
  readonly modRevision: number;
}

/**
 * Picks the next seq to probe between `low` and `above`. Every revision has at least one row. If most have
 * exactly one, stepping back one row per revision finds the target and the following row confirms it.
 * Bisection is the fallback.
 */
function guess(step: number, low: number, above: Bound, main: number): number {
  const oneRowPerRevision = above.seq - (above.modRevision - main);
  const following = low + 1;
  const middle = Math.floor((low + above.seq) / 2);

  const seq = [oneRowPerRevision, following, middle][step % 3]!;
  return Math.min(Math.max(seq, following), above.seq - 1);
}

function isAfter(row: Row, main: number, sub: number): boolean {
  return row.modRevision > main || (row.modRevision === main && row.sub > sub);
}
