/**
 * Go's duration syntax ("1h30m", "100ms", "-1.5s"), used by etcd's flags and logs. etclite represents
 * durations in milliseconds: whole milliseconds are exact, and nanoseconds are the fractional part.
 */
import { goQuote } from "./go-quote.ts";

const nanosPer: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n, // U+00B5, the micro sign
  μs: 1_000n, // U+03BC, the Greek letter
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
  d: 86_400_000_000_000n, // an etclite extension
};
const nanosMax = 2n ** 63n - 1n;

/**
 * Like Go's `time.ParseDuration`, but returns milliseconds, and also accepts "d" for 24 hours.
 * @throws Error with Go's message if `text` is invalid.
 */
export function parseGoDuration(text: string): number {
  const isNegative = text.startsWith("-");
  let rest = text.replace(/^[-+]/, "");
  if (rest === "0") return 0;
  if (rest === "") throw invalid(text);

  const limit = isNegative ? nanosMax + 1n : nanosMax;
  let nanos = 0n;
  while (rest !== "") {
    const [term, whole = "", fraction = "", unit = ""] = termPattern.exec(rest)!;
    if (whole === "" && fraction === "") throw invalid(text);

    nanos += termNanos(whole, fraction, unitNanos(unit, text));
    if (nanos > limit) throw invalid(text);
    rest = rest.slice(term.length);
  }
  return nanosToMs(isNegative ? -nanos : nanos);
}

/**
 * One term of a duration, such as "1.5h": the digits before and after the point, and the unit. Each may be
 * empty.
 */
const termPattern = /^([0-9]*)(?:\.([0-9]*))?([^.0-9]*)/;

function unitNanos(unit: string, duration: string): bigint {
  if (unit === "") throw new Error(`time: missing unit in duration ${goQuote(duration)}`);
  if (!Object.hasOwn(nanosPer, unit)) {
    throw new Error(`time: unknown unit ${goQuote(unit)} in duration ${goQuote(duration)}`);
  }
  return nanosPer[unit]!;
}

function termNanos(whole: string, fraction: string, scale: bigint): bigint {
  const wholeNanos = BigInt(whole || "0") * scale;
  if (fraction === "") return wholeNanos;

  // Uses floating point as Go does, so that "0.3333333333333333333h" is exactly 20 minutes.
  const fractionNanos = Number(fraction) * (Number(scale) / 10 ** fraction.length);
  return wholeNanos + BigInt(Math.trunc(fractionNanos));
}

/** Converts nanoseconds, the unit in etcd's YAML and protobuf messages, to milliseconds. */
export function nanosToMs(nanos: bigint): number {
  // Convert quotient and remainder separately, so that whole milliseconds have no rounding error.
  return Number(nanos / 1_000_000n) + Number(nanos % 1_000_000n) / 1e6;
}

/** Go's `Duration.String`: "0s", "1.5s", "1m0s", "1h30m0s", "2.156073ms", "1µs", "20ns". */
export function formatGoDuration(ms: number): string {
  const wholeMs = Math.trunc(ms);
  const nanos = BigInt(wholeMs) * 1_000_000n + BigInt(Math.round((ms - wholeMs) * 1e6));
  if (nanos === 0n) return "0s";
  if (nanos < 0n) return `-${positive(-nanos)}`;
  return positive(nanos);
}

function positive(nanos: bigint): string {
  if (nanos < 1_000n) return `${nanos}ns`;
  if (nanos < 1_000_000n) return `${decimal(nanos, 3)}µs`;
  if (nanos < 1_000_000_000n) return `${decimal(nanos, 6)}ms`;
  const minutes = nanos / 60_000_000_000n;
  const seconds = `${decimal(nanos % 60_000_000_000n, 9)}s`;
  if (minutes === 0n) return seconds;
  if (minutes < 60n) return `${minutes}m${seconds}`;
  return `${minutes / 60n}h${minutes % 60n}m${seconds}`;
}

/** `nanos` / 10^places without trailing zeros. */
function decimal(nanos: bigint, places: number): string {
  const scale = 10n ** BigInt(places);
  const fraction = String(nanos % scale)
    .padStart(places, "0")
    .replace(/0+$/, "");
  return fraction === "" ? String(nanos / scale) : `${nanos / scale}.${fraction}`;
}

const invalid = (text: string): Error => new Error(`time: invalid duration ${goQuote(text)}`);
