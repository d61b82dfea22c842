/**
 * Parses the text of a flag or variable into a plain, JSON-like value. `schema.ts` validates and converts the
 * result.
 */
import { parseEtcdUrl } from "../lib/etcd-url.ts";
import { parseGoDuration } from "../lib/go-duration.ts";
import {
  type GoIntegerRange,
  goInt64,
  goUint32,
  goUint64,
  parseGoBool,
  parseGoInteger,
} from "../lib/go-number.ts";
import { goQuote } from "../lib/go-quote.ts";
import { durationExpectation, integerExpectation, parseBytes, type Unit } from "../lib/units.ts";
import { parseQuietly } from "./credentials.ts";
import { parseFeatureGates } from "./feature-gates.ts";
import type { GoInteger, Kind } from "./option.ts";

export type Plain = string | number | boolean | readonly string[];

export const goRanges: Readonly<Record<GoInteger, GoIntegerRange>> = {
  int: goInt64,
  int64: goInt64,
  uint: goUint64,
  uint64: goUint64,
  uint32: goUint32,
};

/**
 * Parses `text`. Returns undefined if the previous value should be kept.
 * @throws Error with the message of Go's `flag` package or of etcd's custom flag types.
 */
export function parseValue(kind: Kind, text: string): Plain | undefined {
  return parseQuietly(text, () => parseKind(kind, text));
}

function parseKind(kind: Kind, text: string): Plain | undefined {
  switch (kind.type) {
    case "text":
    case "retention":
      return text;
    case "bool":
      return required(parseGoBool(text));
    case "integer":
      return parseInteger(kind.go, text, kind.unit);
    case "duration":
      return parseDuration(text);
    case "size":
      return parseSize(text);
    case "urls":
      return text === "" ? undefined : checkedUrls(text);
    case "origins":
      return text.split(",").map(parseOrigin);
    case "list":
      return text === "" ? [] : text.split(",");
    case "set":
      return text.split(",");
    case "choice":
      if (!kind.of.includes(text)) throw new Error("invalid value");
      return text;
    case "choices":
      return text.split(",").map((word) => {
        if (!kind.of.includes(word)) throw new Error(`invalid value ${goQuote(word)}`);
        return word;
      });
    case "gates":
      parseFeatureGates(text);
      return text;
  }
}

/** Describes the valid values of `kind`, if Go's error for an invalid one does not. */
export function expectationOf(kind: Kind | undefined): string | undefined {
  if (kind?.type === "integer") return integerExpectation(kind.unit);
  return kind?.type === "duration" ? durationExpectation : undefined;
}

function parseInteger(go: GoInteger, text: string, unit: Unit | undefined): number {
  const value = parseGoInteger(text, goRanges[go], unit);
  if (typeof value === "bigint") return toSafe(value);
  if (go === "uint32") {
    // etcd uses a custom flag type here, which reports strconv's full error.
    const why = value === "syntax" ? "invalid syntax" : "value out of range";
    throw new Error(`strconv.ParseUint: parsing ${goQuote(text)}: ${why}`);
  }
  throw new Error(value === "syntax" ? "parse error" : "value out of range");
}

/** Clamps to the safe integer range. Values beyond 2^53 effectively mean "no limit". */
export function toSafe(value: bigint): number {
  const max = BigInt(Number.MAX_SAFE_INTEGER);
  if (value > max) return Number.MAX_SAFE_INTEGER;
  return value < -max ? -Number.MAX_SAFE_INTEGER : Number(value);
}

function parseDuration(text: string): number {
  try {
    return parseGoDuration(text);
  } catch {
    throw new Error("parse error");
  }
}

export const sizeExpectation = 'expected a number of bytes, or a size such as "128MiB", "1.5Gi" or "500MB"';

/** @throws Error if `text` is not a size. */
export function parseSize(text: string): number {
  const bytes = parseBytes(text);
  if (bytes === undefined) throw new Error(sizeExpectation);
  return bytes;
}

/**
 * Returns "*", or an origin in the form that browsers send: lower case, and without a default port or a
 * trailing slash.
 * @throws Error with etcd's message if `text` is neither an origin nor one of etcd's URLs.
 */
export function parseOrigin(text: string): string {
  if (text.trim() === "*") return "*";
  const url = /^\s*https?:\/\/[^*]+$/i.test(text) ? URL.parse(text) : null;
  return url !== null && url.href === `${url.origin}/` ? url.origin : parseEtcdUrl(text).href;
}

function checkedUrls(text: string): string[] {
  const urls = text.split(",");
  for (const url of urls) parseEtcdUrl(url);
  return urls;
}

function required<T>(value: T | undefined): T {
  if (value === undefined) throw new Error("parse error");
  return value;
}
