/** Limits that can change while a member runs, because they derive from the memory limit of its cgroup. */

/** A size in bytes, or a cheap function that returns the current one. Read it at each use. */
export type ByteLimit = number | (() => number);

export function currentBytes(limit: ByteLimit): number {
  return typeof limit === "number" ? limit : limit();
}

/** Returns a limit that is always `factor` times `limit`. */
export function scaledLimit(limit: ByteLimit, factor: number): ByteLimit {
  return () => factor * currentBytes(limit);
}

/**
 * The bytes that a budget admitted before its limit was lowered. A budget that closes connections or aborts
 * calls above its limit leaves them out, so that the change alone ends no work. They shrink with the use, and
 * count again once that is within the limit.
 */
export class Carryover {
  readonly #limit: ByteLimit;
  #limitBytes: number;
  #bytes = 0;

  constructor(limit: ByteLimit) {
    this.#limit = limit;
    this.#limitBytes = currentBytes(limit);
  }

  /** Returns the part of `usedBytes` that is carried over. Call it whenever the use changes. */
  update(usedBytes: number): number {
    const limitBytes = currentBytes(this.#limit);
    if (limitBytes < this.#limitBytes) this.#bytes = usedBytes;
    this.#limitBytes = limitBytes;

    this.#bytes = usedBytes > limitBytes ? Math.min(this.#bytes, usedBytes) : 0;
    return this.#bytes;
  }
}
