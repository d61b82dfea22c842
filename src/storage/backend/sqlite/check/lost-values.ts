/** Finds the oldest latest version whose value no salvage can read. See DESIGN.md. */
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import type { VersionId } from "../../errors.ts";
import { pragmaValue } from "../format/connection.ts";
import { unlessUnreadable } from "../format/failures.ts";
import type { Row } from "../format/record.ts";
import type { LogColumns } from "../format/schema.ts";

/** The number of missing rows that are looked up. It exceeds the rows of a page. */
const missingRowsMax = 256;

interface Candidate {
  readonly seq: number;
  readonly version: VersionId;
}

const candidateOf = ({ seq, key, modRevision }: Row): Candidate => ({ seq, version: { key, modRevision } });

export class LostValues {
  #oldestCorrupt: Candidate | undefined;
  #missing: Candidate[] = [];

  /** `row` is its key's latest version, and its value fails the checksum. */
  addCorrupt(row: Row): void {
    const isOldest = row.seq < (this.#oldestCorrupt?.seq ?? Number.POSITIVE_INFINITY);
    if (isOldest) this.#oldestCorrupt = candidateOf(row);
  }

  /** The check has not found the row of `log` to which this row of `cur` or `tombstone` points. */
  addMissing(row: Row): void {
    // An empty value needs no other copy.
    if (row.valueBytes === 0) return;

    this.#missing.push(candidateOf(row));
    if (this.#missing.length >= 2 * missingRowsMax) this.#keepOldestMissing();
  }

  /**
   * SQLite can read the rows of some malformed pages, so a missing row is looked up as in a salvage. That
   * changes what `db` accepts, and must be its last use.
   */
  findOldest(db: SqliteDatabase): VersionId | undefined {
    this.#keepOldestMissing();
    const corruptSeq = this.#oldestCorrupt?.seq ?? Number.POSITIVE_INFINITY;
    const older = this.#missing.filter(({ seq }) => seq < corruptSeq);
    if (older.length === 0) return this.#oldestCorrupt?.version;

    pragmaValue(db, "cell_size_check = OFF");
    const select = db.prepare<LogColumns>("SELECT * FROM log WHERE seq >= +? ORDER BY seq LIMIT 1");
    const lost = older.find(({ seq }) => unlessUnreadable(() => select.get(seq))?.seq !== seq);
    return (lost ?? this.#oldestCorrupt)?.version;
  }

  #keepOldestMissing(): void {
    this.#missing = this.#missing.sort((a, b) => a.seq - b.seq).slice(0, missingRowsMax);
  }
}
