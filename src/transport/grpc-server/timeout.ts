/** The grpc-timeout header and the deadline that it sets. */
import { goQuote } from "../../lib/go-quote.ts";
import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";

/** Milliseconds in each unit of a grpc-timeout. */
const unitMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};
/** Eight digits and the unit. */
const maxLength = 9;

/**
 * Parses a `grpc-timeout` value. Returns milliseconds, or grpc-go's error message if the value is invalid.
 */
export function parseGrpcTimeout(value: string): number | { readonly problem: string } {
  if (value.length < 2) return { problem: `transport: timeout string is too short: ${goQuote(value)}` };
  if (value.length > maxLength)
    return { problem: `transport: timeout string is too long: ${goQuote(value)}` };
  const unit = unitMs[value[value.length - 1]!];
  if (unit === undefined) return { problem: `transport: timeout unit is not recognized: ${goQuote(value)}` };
  const digits = value.slice(0, -1);
  if (!/^\d+$/.test(digits)) {
    return { problem: `strconv.ParseUint: parsing ${goQuote(digits)}: invalid syntax` };
  }
  return Number(digits) * unit;
}

/** The deadline of a call with a `grpc-timeout`. */
export class Deadline {
  readonly #timers: CoarseTimers;
  readonly #atMs: number;
  readonly #timer: TimerEntry;

  constructor(timers: CoarseTimers, timeoutMs: number, target: TimerTarget) {
    this.#timers = timers;
    this.#atMs = timers.now() + timeoutMs;
    this.#timer = timers.arm(timeoutMs, target);
  }

  get remainingMs(): number {
    return Math.max(0, this.#atMs - this.#timers.now());
  }

  cancel(): void {
    this.#timer.cancel();
  }
}
