/**
 * Scans ranges in which most keys are uncompacted tombstones. SQLite filters these out ten times faster than
 * they can be fetched and verified.
 *
 * The checksums of skipped rows are not verified, so redundant data confirms each skip. `version`,
 * `create_rev` and the number of entries in `cur_tombstone` must agree that the key is deleted. `main` and
 * `seq`, which increase together, must agree that it was already deleted at the requested revision. If one of
 * these is corrupt, either the row is returned or the counts disagree. The caller then falls back to a
 * row-by-row scan, which finds the bad checksum.
 */
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import { lastSub, type PastReader } from "./past.ts";
import { curColumns, joinedLive } from "./points.ts";
import type { LogRow } from "./schema.ts";

/** Uses IS NOT TRUE because a column with a corrupt type makes the condition NULL. */
const notDead = "(c.version = 0 AND c.create_rev = 0 AND c.main <= +? AND c.seq <= +?) IS NOT TRUE";

export interface Segment {
  readonly from: Uint8Array;
  /** The exclusive end of the segment; a key that exists in the table. */
  readonly end: Uint8Array;
  /** The number of entries, or undefined if not counted. */
  readonly entries: number | undefined;
}

export class SparseReader {
  readonly #past: PastReader;
  readonly #bounded: SqliteStatement<Bounds>;
  readonly #unbounded: SqliteStatement<Bounds>;
  readonly #rows: SqliteStatement<LogRow>;
  readonly #heads: SqliteStatement<LogRow>;
  readonly #entries: SqliteStatement<{ n: number }>;
  readonly #tombstones: SqliteStatement<{ n: number }>;

  constructor(db: SqliteDatabase, past: PastReader) {
    this.#past = past;
    this.#bounded = db.prepare(boundsSql("key >= +? AND key < +?"));
    this.#unbounded = db.prepare(boundsSql("key >= +?"));
    const end = `WHERE c.key >= +? AND c.key < +? AND ${notDead} ORDER BY c.key LIMIT +?`;
    this.#rows = db.prepare(`${joinedLive} ${end}`);
    this.#heads = db.prepare(`SELECT ${curColumns} FROM cur c ${end}`);
    this.#entries = db.prepare("SELECT count(*) AS n FROM cur WHERE key >= +? AND key < +?");
    this.#tombstones = db.prepare(
      "SELECT count(*) AS n FROM cur INDEXED BY cur_tombstone WHERE version = 0 AND key >= +? AND key < +?",
    );
  }

  /**
   * Returns the next segment of at most `entriesMax` entries in [from, to), or undefined if only the span's
   * last entry remains. That entry is always excluded, because the walk that ends there must verify it.
   */
  nextSegment(from: Uint8Array, to: Uint8Array | undefined, entriesMax: number): Segment | undefined {
    const bounds =
      to === undefined
        ? this.#unbounded.get(from, entriesMax, from)
        : this.#bounded.get(from, to, entriesMax, from, to);
    if (bounds?.ahead instanceof Uint8Array) return { from, end: bounds.ahead, entries: entriesMax };
    if (!(bounds?.last instanceof Uint8Array) || Buffer.compare(bounds.last, from) <= 0) return undefined;
    return { from, end: bounds.last, entries: undefined };
  }

  /**
   * Returns the first `limit` entries that are not known to be deleted at revision `at`. The caller must
   * verify them.
   */
  rows({ from, end }: Segment, at: number, keysOnly: boolean, limit: number): Iterable<LogRow> {
    const seq = this.#past.seqOf(at, lastSub);
    return (keysOnly ? this.#heads : this.#rows).iterate(from, end, at, seq, limit);
  }

  /**
   * Returns the number of entries in a segment, given the number of non-tombstones that `rows` returned.
   * Undefined if the remainder differs from the tombstone count, which means that a live row was skipped.
   */
  entriesOf({ from, end, entries }: Segment, live: number): number | undefined {
    const all = entries ?? this.#entries.get(from, end)!.n;
    return all - live === this.#tombstones.get(from, end)!.n ? all : undefined;
  }
}

interface Bounds {
  /** The first entry after the requested number of entries. */
  readonly ahead: Uint8Array | null;
  readonly last: Uint8Array | null;
}

function boundsSql(span: string): string {
  return `WITH ahead(key) AS MATERIALIZED (SELECT key FROM cur WHERE ${span} ORDER BY key LIMIT 1 OFFSET +?)
    SELECT (SELECT key FROM ahead) AS ahead, iif((SELECT key FROM ahead) IS NULL,
      (SELECT key FROM cur WHERE ${span} ORDER BY key DESC LIMIT 1), NULL) AS last`;
}
