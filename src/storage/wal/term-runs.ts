/**
 * A run-length encoded map from entry index to term. Used to decide whether a snapshot record matches the
 * entry at its index or replaces the log.
 */

/** Maximum number of runs; the oldest are discarded. Terms change only with elections. */
const runsMax = 4096;

export class TermRuns {
  readonly #firstIndexes: number[] = [];
  readonly #terms: number[] = [];

  /** Records that entry `index` has `term`, and discards the terms of later entries. */
  set(index: number, term: number): void {
    while (this.#firstIndexes.length > 0 && this.#firstIndexes.at(-1)! >= index) {
      this.#firstIndexes.pop();
      this.#terms.pop();
    }
    if (this.#terms.at(-1) === term) return;
    this.#firstIndexes.push(index);
    this.#terms.push(term);
    if (this.#terms.length > runsMax) {
      this.#firstIndexes.shift();
      this.#terms.shift();
    }
  }

  /** Returns the term of entry `index`, or undefined if unknown. `index` must not be past the last entry. */
  at(index: number): number | undefined {
    for (let i = this.#terms.length - 1; i >= 0; i--) {
      if (this.#firstIndexes[i]! <= index) return this.#terms[i];
    }
    return undefined;
  }
}
