/**
 * Summarizes repeated warnings, so that an overloaded host or an absent peer does not fill the disk with log lines. A summary is the
 * last warning that was held back, with its message unchanged for the alerts that match it.
 */
import type { Clock, Timer } from "./clock.ts";
import type { LogRecord } from "./log-encoding.ts";

const periodMs = 60_000;
/** Of the repetitions of a warning in one period, this many are written at once. */
const writtenMax = 5;
/** Further different warnings in one period are all written. */
const kindsMax = 256;
/** A warning with one of these fields reports slow work. Its details differ every time, so its message alone identifies it. */
const timingFields = ["expected-duration", "time spent"];

interface Repetitions {
  count: number;
  last: LogRecord;
}

export class RepeatedWarnings {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly #format: (record: LogRecord) => string;
  readonly #write: (summary: LogRecord) => void;
  readonly #kinds = new Map<string, Repetitions>();
  #periodEndMs = Number.NEGATIVE_INFINITY;
  /** Runs only while a summary is pending. */
  #timer: Timer | undefined;

  /** `format` returns equal texts for equal records. */
  constructor(
    clock: Pick<Clock, "after" | "monotonicMs">,
    format: (record: LogRecord) => string,
    write: (summary: LogRecord) => void,
  ) {
    this.#clock = clock;
    this.#format = format;
    this.#write = write;
  }

  /** Counts a warning. Returns false if it is left to a summary. */
  admit(record: LogRecord): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#periodEndMs) {
      this.flush();
      this.#periodEndMs = nowMs + periodMs;
    }

    const isTiming = timingFields.some((name) => name in record.fields);
    const kind = isTiming ? record.message : this.#format(record);
    const known = this.#kinds.get(kind);
    if (known === undefined) {
      if (this.#kinds.size < kindsMax) this.#kinds.set(kind, { count: 1, last: record });
      return true;
    }

    known.count++;
    known.last = record;
    if (known.count <= writtenMax) return true;

    this.#timer ??= this.#clock.after(this.#periodEndMs - nowMs, () => this.flush());
    return false;
  }

  /** Writes the pending summaries. Their field `repeated` is the number of warnings that each stands for. */
  flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const kinds = [...this.#kinds.values()];
    this.#kinds.clear();
    for (const { count, last } of kinds) {
      if (count > writtenMax)
        this.#write({ ...last, fields: { ...last.fields, repeated: count - writtenMax } });
    }
  }
}
