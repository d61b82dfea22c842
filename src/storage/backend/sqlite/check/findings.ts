/** Collects the problems that a check finds, and tracks whether corrupt rows explain them. */
import type { Row } from "../format/record.ts";
import { keyName } from "../format/verify-row.ts";
import type { TreeFindings } from "./pages/table-reader.ts";

const problemsMax = 100;

/** Aborts a check that has reached `problemsMax`. */
export class ProblemLimitReached extends Error {}

export const describeVersion = (row: Row): string =>
  `key ${keyName(row.storedKey())} at revision ${row.modRevision}`;

/** Every method that adds a problem may throw ProblemLimitReached. */
export class Findings implements TreeFindings {
  readonly problems: string[] = [];
  #hasCorruptPages = false;
  #corruptValues = 0;
  /** Rows with a corrupt key or link. They also break the checks between tables. */
  #corruptMetadataRows = 0;
  /** Maps the seq of each such row of `log` to its index in `problems`, until its key is known. */
  readonly #unnamed = new Map<number, number>();

  /** True also if there is no problem. */
  get hasOnlyCorruptValues(): boolean {
    return this.#corruptValues === this.problems.length;
  }

  get hasOnlyCorruptRows(): boolean {
    if (this.#hasCorruptPages) return false;
    return this.#corruptMetadataRows > 0 || this.hasOnlyCorruptValues;
  }

  report(problem: string): void {
    this.problems.push(problem);
    if (this.problems.length >= problemsMax) throw new ProblemLimitReached();
  }

  corruptPage(problem: string): void {
    this.#hasCorruptPages = true;
    this.report(`sqlite: ${problem}`);
  }

  keysOutOfOrder(problem: string): void {
    this.report(`sqlite: ${problem}`);
  }

  corruptValue(row: Row): void {
    this.#corruptValues++;
    this.report(`log row ${row.seq}: the value fails its checksum, ${describeVersion(row)}`);
  }

  /** `name` identifies a row of any table but `log`. */
  corruptRow(name: string): void {
    this.#corruptMetadataRows++;
    this.report(`${name}: fails its checksum`);
  }

  corruptLogRow(seq: number): void {
    this.#corruptMetadataRows++;
    this.#unnamed.set(seq, this.problems.length);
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
