/** Collects the problems that a check finds, and decides whether reads would detect them. See DESIGN.md. */
import type { VersionId } from "../../errors.ts";
import type { Row } from "../format/record.ts";
import { keyName } from "../format/verify-row.ts";
import { LostValues } from "./lost-values.ts";
import type { TreeFindings } from "./pages/table-reader.ts";
import type { TableName } from "./pages/tables.ts";

const problemsMax = 100;

/** Ends a check that has `problemsMax` problems and a contradiction, because it can learn nothing more. */
export class ProblemLimitReached extends Error {}

export const describeVersion = (row: Row): string =>
  `key ${keyName(row.storedKey())} at revision ${row.modRevision}`;

/** Every method that adds a problem may throw ProblemLimitReached. */
export class Findings implements TreeFindings {
  /** The first `problemsMax` problems. */
  readonly problems: string[] = [];
  /** The first problem that no unreadable row or page explains. */
  contradiction: string | undefined;
  readonly lostValues = new LostValues();
  /** The result of `lostValues`, once the check is complete. */
  oldestLost: VersionId | undefined;
  #count = 0;
  #hasCorruptPages = false;
  #corruptValues = 0;
  #corruptVersion: VersionId | undefined;
  /** Rows with a corrupt key or link. They also break the checks between tables. */
  #corruptMetadataRows = 0;
  /** The tables with rows that the check could not read. */
  readonly #incomplete = new Set<string>();
  /** Maps the seq of each corrupt row of `log` to its index in `problems`, until its key is known. */
  readonly #unnamed = new Map<number, number>();

  /** True also if there is no problem. */
  get hasOnlyCorruptValues(): boolean {
    return this.#corruptValues === this.#count;
  }

  /** The version whose value is corrupt, if that is the only problem. */
  get onlyVersion(): VersionId | undefined {
    return this.#count === 1 ? this.#corruptVersion : undefined;
  }

  get hasOnlyCorruptRows(): boolean {
    if (this.#hasCorruptPages || this.contradiction !== undefined) return false;
    return this.#corruptMetadataRows > 0 || this.hasOnlyCorruptValues;
  }

  /** Whether the check has read every row of these tables that it has come to so far. */
  isComplete(tables: readonly TableName[]): boolean {
    return !tables.some((table) => this.#incomplete.has(table));
  }

  /** Adds a problem that a read detects, or that cannot change a response. */
  report(problem: string): void {
    this.#count++;
    if (this.problems.length < problemsMax) this.problems.push(problem);

    const isDecided = this.contradiction !== undefined;
    if (isDecided && this.#count >= problemsMax) throw new ProblemLimitReached();
  }

  /** Adds a problem that intact rows prove, whatever else is corrupt. */
  contradict(problem: string): void {
    this.contradiction ??= problem;
    this.report(problem);
  }

  /** Adds a problem that an unreadable row in one of `tables` would explain. They must have been verified. */
  mismatch(problem: string, tables: readonly TableName[]): void {
    if (this.isComplete(tables)) this.contradict(problem);
    else this.report(problem);
  }

  corruptPage(problem: string): void {
    this.#hasCorruptPages = true;
    this.report(`sqlite: ${problem}`);
  }

  misusedPage(problem: string): void {
    this.#hasCorruptPages = true;
    this.contradict(`sqlite: ${problem}`);
  }

  skippedRows(table: string): void {
    this.#incomplete.add(table);
  }

  keysOutOfOrder(problem: string): void {
    this.report(`sqlite: ${problem}`);
  }

  corruptValue(row: Row): void {
    this.#corruptValues++;
    this.#corruptVersion = { key: row.key, modRevision: row.modRevision };
    this.report(`log row ${row.seq}: the value fails its checksum, ${describeVersion(row)}`);
  }

  /** Not counted as a corrupt row: files that were copied at different times fail in the same way. */
  corruptLargeValue(row: Row, problem: string): void {
    this.#corruptVersion = { key: row.key, modRevision: row.modRevision };
    this.report(`${problem}, ${describeVersion(row)}`);
  }

  /** `name` identifies a row of `table`, which is not `log`. */
  corruptRow(table: TableName, name: string): void {
    this.#corruptMetadataRows++;
    this.skippedRows(table);
    this.report(`${table} ${name}: fails its checksum`);
  }

  corruptLogRow(seq: number): void {
    this.#corruptMetadataRows++;
    this.skippedRows("log");
    if (this.problems.length < problemsMax) this.#unnamed.set(seq, this.problems.length);
    this.report(`log row ${seq}: the metadata fails its checksum`);
  }

  /** Adds the key of the intact `row` to the problem of row `seq` of `log`, if that has corrupt metadata. */
  nameLogRow(seq: number, row: Row): void {
    const index = this.#unnamed.get(seq);
    if (index === undefined) return;

    this.#unnamed.delete(seq);
    this.problems[index] += `, key ${keyName(row.storedKey())}`;
  }
}
