/**
 * Historical lookups: from a revision to its seq in `log`, and from a key's latest version to the one current
 * at a revision.
 *
 * `log` is ordered by (main, sub), so a revision is found by searching over seq. The version that was current there is
 * in the lineage of the key's latest version, or else in that of the first milestone after it.
 */

import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import { BackendCorruptError } from "../errors.ts";
import type { Horizon } from "./horizon.ts";
import { seqsOf } from "./lineage.ts";
import {
  type Lineage,
  type LogMetadataRow,
  type LogRow,
  type MilestoneRow,
  milestoneEvery,
} from "./schema.ts";
import { keyName, verifyLogMetadata, verifyLogRow, verifyMilestone } from "./verify-row.ts";

const metadataColumns = "seq, main, sub, create_rev, version, lease, prev, chain, head_check, key";

/** Maximum number of keys of one table whose history a scan or count searches per call. Each can take 20 us. */
export const pastVisitsMax = 200;

/** A sub-revision greater than any real one. */
export const lastSub = Number.POSITIVE_INFINITY;

export class PastReader {
  readonly #file: string;
  readonly #horizon: Horizon;
  readonly #floor: SqliteStatement<LogMetadataRow>;
  readonly #metadata: SqliteStatement<LogMetadataRow>;
  readonly #row: SqliteStatement<LogRow>;
  readonly #milestone: SqliteStatement<MilestoneRow>;
  /** The last result of `seqOf` that cannot change. */
  #memo = { main: 0, sub: lastSub, seq: 0 };

  constructor(db: SqliteDatabase, file: string, horizon: Horizon) {
    this.#file = file;
    this.#horizon = horizon;
    this.#floor = db.prepare(`SELECT ${metadataColumns} FROM log WHERE seq <= +? ORDER BY seq DESC LIMIT 1`);
    this.#metadata = db.prepare(`SELECT ${metadataColumns} FROM log WHERE seq = +?`);
    this.#row = db.prepare(`SELECT ${metadataColumns}, value_check, value FROM log WHERE seq = +?`);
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
    if (above === undefined) return this.#floorOf(Number.MAX_SAFE_INTEGER)?.seq ?? 0;
    // Invariant: rows up to `low` are at or before (main, sub), and row `above` is after it.
    let low = 0;
    let lowest: LogMetadataRow | undefined;
    for (let step = 0; above.seq - low > 1; step++) {
      const at = guess(step, low, above, main);
      const row = this.#floorOf(at);
      if (row?.main === main && row.sub === sub) return row.seq;
      if (row !== undefined && isAfter(row, main, sub)) {
        above = row;
      } else {
        low = at;
        lowest = row;
      }
    }
    // Corrupt interior pages can misdirect the search. There are no gaps above the compact revision, so the
    // row at `low` must exist.
    if (main > this.#horizon.compactRevision && low > 0 && lowest?.seq !== low) {
      throw this.#corrupt(`row ${low} of log`, "a version is missing");
    }
    return low;
  }

  /** Returns a position in `log` after (main, sub), or undefined if there is none. */
  #beyond(main: number, sub: number): { seq: number; main: number } | undefined {
    const { writtenRevision, writtenSeq } = this.#horizon;
    if (main <= writtenRevision) return { seq: writtenSeq + 1, main: writtenRevision + 1 };
    const latest = this.#floorOf(Number.MAX_SAFE_INTEGER);
    return latest !== undefined && isAfter(latest, main, sub) ? latest : undefined;
  }

  #floorOf(seq: number): LogMetadataRow | undefined {
    const row = this.#floor.get(seq);
    if (!row) return undefined;
    verifyLogMetadata(row, this.#file);
    return row;
  }

  /**
   * Returns row `prev`, the predecessor of a verified version after revision `at`, if it was current at `at`.
   * Undefined if the row is missing or too recent, in which case the caller must search.
   */
  linkedVersion(key: Uint8Array, prev: number, at: number): LogRow | undefined {
    const row = this.#row.get(prev);
    if (!row) return undefined;
    verifyLogRow(row, this.#file);
    this.#verifyKey(row, key);
    return row.seq === prev && row.main <= at ? row : undefined;
  }

  /** Returns the version of `key` that was current at revision `at`, starting from a newer version. */
  versionBefore(key: Uint8Array, newer: Lineage, at: number): LogRow | undefined {
    if (newer.chain === 0) return undefined;
    const targetSeq = this.seqOf(at, lastSub);
    let seqs = seqsOf(newer);
    if (continuesAfter(newer, seqs, targetSeq)) {
      const milestone = this.#milestone.get(key, targetSeq);
      if (!milestone) return this.#missing(seqs.at(-1)!, key, at);
      verifyMilestone(milestone, this.#file);
      this.#verifyKey(milestone, key);
      seqs = seqsOf(milestone);
      if (continuesAfter(milestone, seqs, targetSeq)) return this.#missing(seqs.at(-1)!, key, at);
    }

    const index = seqs.findIndex((seq) => seq <= targetSeq);
    if (index < 0) return undefined;
    const seq = seqs[index]!;
    if (index === 0)
      throw this.#corrupt(`row ${seq} of log`, `the row is inconsistent with a lookup at revision ${at}`);

    const row = this.#row.get(seq);
    if (row?.seq !== seq) {
      // If the successor created the key, the missing row was a tombstone, which compaction may have removed.
      const successor = this.#metadata.get(seqs[index - 1]!);
      if (successor) verifyLogMetadata(successor, this.#file);
      return successor?.version === 1 ? undefined : this.#missing(seq, key, at);
    }
    verifyLogRow(row, this.#file);
    this.#verifyKey(row, key);
    if (row.main > at)
      throw this.#corrupt(`row ${seq} of log`, `the row is inconsistent with a lookup at revision ${at}`);
    return row;
  }

  /** A version that was current at an uncompacted revision is never removed, so its absence is corruption. */
  #missing(seq: number, key: Uint8Array, at: number): undefined {
    if (at < this.#horizon.compactRevision) return undefined;
    throw this.#corrupt(`row ${seq} of log`, `a version of key ${keyName(key)} is missing`);
  }

  #verifyKey(row: LogMetadataRow | MilestoneRow, key: Uint8Array): void {
    if (Buffer.compare(row.key, key) === 0) return;
    throw this.#corrupt(`row ${row.seq} of log`, `a link of key ${keyName(key)} points to another key`);
  }

  #corrupt(location: string, what: string): BackendCorruptError {
    return new BackendCorruptError(this.#file, location, what);
  }
}

/** Whether all `seqs` of a lineage are after `targetSeq`, and the key has even earlier versions. */
function continuesAfter({ chain }: Lineage, seqs: readonly number[], targetSeq: number): boolean {
  return chain > milestoneEvery && seqs.at(-1)! > targetSeq;
}

/**
 * Picks the next seq to probe between `low` and `above`. Every revision has at least one row. If most have
 * exactly one, stepping back one row per revision finds the target and the following row confirms it.
 * Bisection is the fallback.
 */
function guess(step: number, low: number, above: { seq: number; main: number }, main: number): number {
  const kinds = [above.seq - (above.main - main), low + 1, Math.floor((low + above.seq) / 2)];
  return Math.min(Math.max(kinds[step % 3]!, low + 1), above.seq - 1);
}

function isAfter(row: { main: number; sub: number }, main: number, sub: number): boolean {
  return row.main > main || (row.main === main && row.sub > sub);
}
