/** The part of `checkStore` that checks the value file against the references and the free list. */
import { statSync } from "node:fs";
import type { SqliteDatabase } from "../../../../lib/runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { readBlockTotals, readFreeExtents } from "../format/free-blocks.ts";
import type { Row } from "../format/record.ts";
import { blockBytes, referenceOf, ValueReader, valueFileOf } from "../format/value-file.ts";

export class ValueFileCheck {
  readonly #file: string;
  readonly #reader: ValueReader;
  /** The bounds of all extents seen so far. */
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];

  /** `file` is the path of the database. */
  constructor(file: string) {
    this.#file = file;
    this.#reader = new ValueReader(file);
  }

  /** Reads and verifies the row's value if it is in the value file. */
  valueProblem(row: Row): string | undefined {
    const reference = referenceOf(row);
    if (reference === undefined) return undefined;

    for (const { start, end } of reference.extents) {
      this.#starts.push(start);
      this.#ends.push(end);
    }
    try {
      this.#reader.valueOf(row);
      return undefined;
    } catch (error) {
      if (!(error instanceof BackendCorruptError)) throw error;
      return `log row ${row.seq}: the value fails its checksum in ${error.file}`;
    }
  }

  /**
   * Checks that no block has two uses. Call once, after all references. A block without any use is not a
   * problem: compaction leaves such blocks behind when it removes a corrupt reference.
   * @throws BackendCorruptError if a row of the free list is corrupt.
   */
  allocationProblems(db: SqliteDatabase): string[] {
    const totals = readBlockTotals(db, this.#file);
    const path = valueFileOf(this.#file);
    const problems: string[] = [];
    let free = 0;
    for (const { start, end } of readFreeExtents(db, this.#file)) {
      this.#starts.push(start);
      this.#ends.push(end);
      free += end - start;
    }
    if (free !== totals.free) problems.push(`${path}: ${free} free blocks, ${totals.free} expected`);
    const starts = Float64Array.from(this.#starts).sort();
    const ends = Float64Array.from(this.#ends).sort();
    const shared = ends.find((end, i) => end > (starts[i + 1] ?? totals.end));
    if (shared !== undefined)
      problems.push(`${path}: block ${shared - 1} is allocated twice, or is also free`);
    const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    if (fileBytes < totals.end * blockBytes) {
      problems.push(`${path}: the file has ${fileBytes} bytes, ${totals.end * blockBytes} expected`);
    }
    return problems;
  }

  close(): void {
    this.#reader.close();
  }
}
