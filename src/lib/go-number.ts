/**
 * Parses integers and booleans like Go's `strconv`. Integers use base 0, as in the `flag` package, so `0x1f`,
 * `0o17`, `017`, `0b11` and `1_000` are all valid. As in Go, parsing fails with either a syntax error or a
 * range error.
 */
import { parseQuantity, type Unit } from "./units.ts";

export type GoNumberError = "syntax" | "range";

export interface GoIntegerRange {
  readonly min: bigint;
  readonly max: bigint;
}

export const goInt64: GoIntegerRange = { min: -(2n ** 63n), max: 2n ** 63n - 1n };
export const goUint64: GoIntegerRange = { min: 0n, max: 2n ** 64n - 1n };
export const goUint32: GoIntegerRange = { min: 0n, max: 2n ** 32n - 1n };

const grammars: readonly (readonly [RegExp, string, number])[] = [
  [/^0[xX](?:_?[0-9a-fA-F])+$/, "0x", 2],
  [/^0[oO](?:_?[0-7])+$/, "0o", 2],
  [/^0[bB](?:_?[01])+$/, "0b", 2],
  [/^0(?:_?[0-7])+$/, "0o", 1],
  [/^(?:0|[1-9](?:_?[0-9])*)$/, "", 0],
];

/**
 * Parses an integer within `range`, or returns the kind of error. If the integer counts `unit`, text that Go
 * rejects may also be a quantity such as "8GiB".
 */
export function parseGoInteger(text: string, range: GoIntegerRange, unit?: Unit): bigint | GoNumberError {
  const signed = range.min < 0n;
  const negative = signed && text.startsWith("-");
  const digits = signed && /^[-+]/.test(text) ? text.slice(1) : text;
  for (const [pattern, prefix, skipped] of grammars) {
    if (!pattern.test(digits)) continue;
    const size = BigInt(prefix + digits.slice(skipped).replaceAll("_", ""));
    return within(range, negative ? -size : size);
  }
  const quantity = parseQuantity(text, unit);
  return quantity === undefined ? "syntax" : within(range, quantity);
}

const within = ({ min, max }: GoIntegerRange, value: bigint) =>
  value < min || value > max ? "range" : value;

/** Like Go's `strconv.ParseBool`. Returns undefined for invalid input. */
export function parseGoBool(text: string): boolean | undefined {
  if (["1", "t", "T", "true", "TRUE", "True"].includes(text)) return true;
  if (["0", "f", "F", "false", "FALSE", "False"].includes(text)) return false;
  return undefined;
}
