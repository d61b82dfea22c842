/** The lowest of the values that were added during the last one to two windows. */
export class RecentMinimum {
  readonly #windowMs: number;
  #window = Number.NEGATIVE_INFINITY;
  #current = Number.POSITIVE_INFINITY;
  #previous = Number.POSITIVE_INFINITY;

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  /** As of the last `add`. */
  get value(): number {
    return Math.min(this.#current, this.#previous);
  }

  add(value: number, nowMs: number): void {
    const window = Math.floor(nowMs / this.#windowMs);
    if (window !== this.#window) {
      this.#previous = window === this.#window + 1 ? this.#current : Number.POSITIVE_INFINITY;
      this.#current = Number.POSITIVE_INFINITY;
      this.#window = window;
    }
    this.#current = Math.min(this.#current, value);
  }
}
