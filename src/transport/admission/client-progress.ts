/** Measures how a client reads its responses, from one check to the next. */

/** The counters of a `ConnectionSendBudget`. */
interface SentBytes {
  readonly pendingBytes: number;
  readonly drainedBytes: number;
  readonly unconvertedBytes: number;
}

/** The interval of the checks, which run only while the server limit is exceeded. */
export const checkIntervalMs = 50;

/** The time since a client last read a given part of its pending bytes. */
class TimeWithoutProgress {
  ms = 0;
  readonly #ratio: number;
  #drainedBytes = 0;

  /** Progress means that the bytes read are at least `ratio` times the bytes that are still pending. */
  constructor(ratio: number) {
    this.#ratio = ratio;
  }

  check({ pendingBytes, drainedBytes, unconvertedBytes }: SentBytes): void {
    const hasProgressed = drainedBytes - this.#drainedBytes >= pendingBytes * this.#ratio;
    if (this.ms === 0 || hasProgressed) {
      this.#drainedBytes = drainedBytes;
      this.ms = 0;
    }

    // A client that has read all that was sent is not slow.
    const waitsForServer = unconvertedBytes !== 0 && pendingBytes <= unconvertedBytes;
    if (!waitsForServer) this.ms += checkIntervalMs;
  }
}

export class ClientProgress {
  readonly #half = new TimeWithoutProgress(1);
  readonly #sixteenth = new TimeWithoutProgress(1 / 16);

  /** For how long the client has not read half of its pending bytes. */
  get slowMs(): number {
    return this.#half.ms;
  }

  /** For how long it has not even read a sixteenth. */
  get stalledMs(): number {
    return this.#sixteenth.ms;
  }

  check(budget: SentBytes): void {
    this.#half.check(budget);
    this.#sixteenth.check(budget);
  }
}
