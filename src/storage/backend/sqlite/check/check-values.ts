/** The part of `checkStore` that checks the value file against the references and the free list. */
import { Arena } from "../../../../lib/arena.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { unlessCorrupt } from "../../errors.ts";
import { unlessUnreadable } from "../format/failures.ts";
import { lengthOf } from "../format/file-length.ts";
import { readBlockTotals, readFreeExtents } from "../format/free-blocks.ts";
import { LogTable } from "../format/log-table.ts";
import type { Row } from "../format/record.ts";
import {
  blockBytes,
  type Extent,
  referenceOf,
  ValueReader,
  type ValueReference,
  valueFileOf,
} from "../format/value-file.ts";
import type { Findings } from "./findings.ts";
import { IntegerSet } from "./integer-set.ts";

/** Limits the memory for values that are yet to be read to about 8 MiB. More take several sweeps. */
const queuedValuesMax = 32_768;

interface QueuedValue {
  readonly seq: number;
  readonly isLatest: boolean;
  readonly reference: ValueReference;
}

export class ValueFileCheck {
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #findings: Findings;
  readonly #reader: ValueReader;
  readonly #onRead: () => void;
  #queue: QueuedValue[] = [];
  readonly #scratch = new Arena();
  /** The blocks of all extents so far. */
  readonly #blocks = new IntegerSet();
  #lastBlock = -1;
  /** A block that two extents contain. */
  #sharedBlock: number | undefined;

  /** `file` is the path of the database. `onRead` precedes each read of a value, and its errors propagate. */
  constructor(db: SqliteDatabase, file: string, findings: Findings, onRead: () => void) {
    this.#onRead = onRead;
    this.#db = db;
    this.#file = file;
    this.#findings = findings;
    this.#reader = new ValueReader(file);
  }

  /** If the value of this row of `log` is in the value file, it is verified by `readQueue` at the latest. */
  add(row: Row, isLatest: boolean): void {
    const reference = referenceOf(row);
    if (reference === undefined) return;

    for (const extent of reference.extents) this.#claim(extent);
    this.#queue.push({ seq: row.seq, isLatest, reference });
    if (this.#queue.length >= queuedValuesMax) this.readQueue();
  }

  /** Verifies the added values, in the order of the file. */
  readQueue(): void {
    const values = this.#queue.sort((a, b) => a.reference.extents[0]!.start - b.reference.extents[0]!.start);
    this.#queue = [];

    for (const { seq, isLatest, reference } of values) {
      this.#onRead();
      if (this.#isIntact(reference)) continue;

      const problem = `log row ${seq}: the value fails its checksum in ${valueFileOf(this.#file)}`;
      const row = unlessUnreadable(() => new LogTable(this.#db, this.#file).get(seq));
      if (row === undefined) this.#findings.report(problem);
      else this.#findings.corruptLargeValue(row, problem);

      if (row !== undefined && isLatest) this.#findings.lostValues.addCorrupt(row);
    }
  }

  /**
   * Checks that no block has two uses. Call once, after all references. A block without any use is not a
   * problem: compaction leaves such blocks behind when it removes a corrupt reference.
   * @throws BackendCorruptError if a row of the free list is corrupt.
   */
  checkAllocation(): void {
    const totals = readBlockTotals(this.#db, this.#file);
    const path = valueFileOf(this.#file);
    const contradict = (problem: string) => this.#findings.contradict(`${path}: ${problem}`);

    let free = 0;
    for (const extent of readFreeExtents(this.#db, this.#file)) {
      this.#claim(extent);
      free += extent.end - extent.start;
    }
    if (free !== totals.free) contradict(`${free} free blocks, ${totals.free} expected`);

    // All blocks after the end are free too.
    const shared = this.#lastBlock >= totals.end ? this.#lastBlock : this.#sharedBlock;
    if (shared !== undefined) contradict(`block ${shared} is allocated twice, or is also free`);

    const fileBytes = lengthOf(path) ?? 0;
    const expectedBytes = totals.end * blockBytes;
    if (fileBytes < expectedBytes)
      this.#findings.report(`${path}: the file has ${fileBytes} bytes, ${expectedBytes} expected`);
  }

  close(): void {
    this.#reader.close();
  }

  #claim({ start, end }: Extent): void {
    for (let block = start; block < end; block++) {
      if (this.#blocks.has(block)) this.#sharedBlock = block;
      this.#blocks.add(block);
    }
    this.#lastBlock = Math.max(this.#lastBlock, end - 1);
  }

  #isIntact(reference: ValueReference): boolean {
    this.#scratch.reset();
    const value = this.#scratch.allocate(reference.valueBytes);
    return unlessCorrupt(() => this.#reader.readVerified(reference, value)) ?? false;
  }
}
