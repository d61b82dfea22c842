/**
 * Summarizes repeated warnings, so that an overloaded host or an absent peer does not fill the disk with log
 * lines. A summary is the last warning that was held back, with its message unchanged for the alerts that
 * match it.
 */
import type { Clock, Timer } from "./clock.ts";
import { parseGoDuration } from "./go-duration.ts";
import type { LogRecord } from "./log-encoding.ts";

const periodMs = 60_000;
/** Of the repetitions of a warning in one period, this many are written at once. */
const writtenMax = 5;
/** Further different warnings in one period are all written. */
const kindsMax = 256;
/**
 * Slow work is no repetition if it took this many times as long as any that was written. It may be the cause
 * of the rest.
 */
const outlierFactor = 2;

interface Repetitions {
  writtenCount: number;
  omittedCount: number;
  lastOmitted: LogRecord | undefined;
  /** The longest duration in the warnings that were written. */
  longestMs: number;
}

/** Returns the duration in a warning about slow work, and undefined for any other warning. */
function durationMsOf({ fields }: LogRecord): number | undefined {
  const hasLimit = "expected-duration" in fields;
  const text = hasLimit ? (fields["took"] ?? fields["exceeded-duration"]) : fields["time spent"];
  return typeof text === "string" ? parseGoDuration(text) : undefined;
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

    // The details of slow work differ every time, so the message alone identifies such a warning.
    const durationMs = durationMsOf(record);
    const known = this.#repetitionsOf(durationMs === undefined ? this.#format(record) : record.message);
    if (known === undefined) return true;

    const isOutlier = durationMs !== undefined && durationMs > outlierFactor * known.longestMs;
    if (known.writtenCount < writtenMax || isOutlier) {
      known.writtenCount++;
      known.longestMs = Math.max(known.longestMs, durationMs ?? 0);
      return true;
    }

    known.omittedCount++;
    known.lastOmitted = record;
    this.#timer ??= this.#clock.after(this.#periodEndMs - nowMs, () => this.flush());
    return false;
  }

  /** Returns undefined for a new kind if there are too many. */
  #repetitionsOf(kind: string): Repetitions | undefined {
    if (!this.#kinds.has(kind) && this.#kinds.size < kindsMax)
      this.#kinds.set(kind, { writtenCount: 0, omittedCount: 0, lastOmitted: undefined, longestMs: 0 });
    return this.#kinds.get(kind);
  }

  /** Writes the pending summaries. Their field `repeated` is the number of warnings that each stands for. */
  flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const kinds = [...this.#kinds.values()];
    this.#kinds.clear();
    for (const { omittedCount, lastOmitted } of kinds) {
      if (lastOmitted === undefined) continue;

      this.#write({ ...lastOmitted, fields: { ...lastOmitted.fields, repeated: omittedCount } });
    }
  }
}
