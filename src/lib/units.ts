/** Sizes and durations with a unit, for settings that etcd takes as bare integers. */

import { parseGoDuration } from "./go-duration.ts";
import { dayMs } from "./scales.ts";

/**
 * Parses a size into bytes. KiB, MiB, GiB and TiB are powers of 1024; kB, MB, GB and TB are powers of 1000.
 * The B is optional, as in Kubernetes quantities. Returns undefined for invalid input.
 */
export function parseBytes(text: string): number | undefined {
  const match = sizePattern.exec(text);
  if (match === null) return undefined;

  const [, number, prefix, binary] = match;
  const base = binary ? 1024 : 1000;
  const power = prefix === undefined ? 0 : "KMGT".indexOf(prefix.toUpperCase()) + 1;
  const bytes = Math.floor(Number(number) * base ** power);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** A number, which may have a fraction only before a prefix; the prefix; and the "i" of a binary prefix. */
const sizePattern = /^(\d+(?:\.\d+(?= ?[kKMGT]))?) ?(?:([kKMGT])(i)?)?B?$/;

/** What a bare integer counts. `scale` is in bytes for a size, and in milliseconds for a duration. */
export const units = {
  bytes: { kind: "size", scale: 1, example: "8GiB" },
  mebibytes: { kind: "size", scale: 1024 * 1024, example: "1GiB" },
  milliseconds: { kind: "duration", scale: 1, example: "2s" },
  seconds: { kind: "duration", scale: 1000, example: "7d" },
  days: { kind: "duration", scale: dayMs, example: "7d" },
  years: { kind: "duration", scale: 365 * dayMs, example: "365d" },
} as const;

export type Unit = keyof typeof units;

/**
 * Converts text that ends with a unit, such as "8GiB" or "7d", to a number of `unit`. A size is rounded up.
 * Returns undefined for any other text, for a duration that is negative or not a whole number of `unit`, and
 * without a `unit`.
 */
export function parseQuantity(text: string, unit: Unit | undefined): bigint | undefined {
  if (unit === undefined || /\d$/.test(text)) return undefined;

  const { kind, scale } = units[unit];
  const count = kind === "size" ? Math.ceil(sizeBytes(text) / scale) : durationMs(text) / scale;
  return Number.isSafeInteger(count) && count >= 0 ? BigInt(count) : undefined;
}

/** NaN for invalid input. */
function sizeBytes(text: string): number {
  return parseBytes(text) ?? Number.NaN;
}

/** NaN for invalid input. */
function durationMs(text: string): number {
  try {
    return parseGoDuration(text);
  } catch {
    return Number.NaN;
  }
}

/** Describes the valid values of an integer setting that counts `unit`, for an error message. */
export function integerExpectation(unit: Unit | undefined): string {
  if (unit === undefined) return "expected an integer";
  const { kind, example } = units[unit];
  const suffixes = kind === "size" ? "kB, MB, GB, TB, KiB, MiB, GiB, TiB" : durationSuffixes;
  return `expected a whole number of ${unit}, or a ${kind} such as ${example} (units: ${suffixes})`;
}

const durationSuffixes = "ms, s, m, h, d";
export const durationExpectation = `expected a duration such as 1m30s (units: ${durationSuffixes})`;
