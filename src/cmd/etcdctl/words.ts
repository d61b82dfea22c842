/** Converts command-line arguments to bytes and numbers. */
import { isUtf8 } from "node:buffer";
import { type GoIntegerRange, goInt64, goUint64 } from "../../lib/go-number.ts";
import { goQuote } from "../../lib/go-quote.ts";
import { badArguments } from "./exit.ts";

/**
 * A byte that is not valid UTF-8, such as \xff in a `txn` line, is represented in a string as U+DC00 plus its
 * value.
 */
const strayByte = 0xdc00;
const hasStrayByte = (arg: string): boolean => /[\udc80-\udcff]/u.test(arg);

export const fromStrayByte = (byte: number): string => String.fromCharCode(strayByte + byte);

/**
 * Decodes bytes losslessly as an argument string; `bytesOf` is the inverse. If the input is not valid UTF-8,
 * each non-ASCII byte is mapped to a lone surrogate (see `strayByte`).
 */
export function wordOf(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return Buffer.from(bytes).toString();
  const text = Buffer.from(bytes).toString("latin1");
  return text.replace(/[\x80-\xff]/g, (byte) => fromStrayByte(byte.charCodeAt(0)));
}

/** Validates a name or password, which the API requires to be UTF-8. */
export function textOf(arg: string): string {
  if (hasStrayByte(arg)) badArguments("a name or password contains invalid UTF-8");
  return arg;
}

/** Encodes an argument as UTF-8, restoring any raw bytes (see `strayByte`). */
export function bytesOf(arg: string): Uint8Array {
  if (!hasStrayByte(arg)) return Buffer.from(arg);
  const chunks: Buffer[] = [];
  for (const character of arg) {
    const code = character.codePointAt(0)!;
    const isStray = code >= strayByte + 0x80 && code <= strayByte + 0xff;
    chunks.push(isStray ? Buffer.of(code - strayByte) : Buffer.from(character));
  }
  return Buffer.concat(chunks);
}

/**
 * Parses like Go's strconv.ParseInt or ParseUint.
 * @throws Error with Go's message.
 */
export function parseInteger(text: string, base: 10 | 16, range: GoIntegerRange = goInt64): bigint {
  const isSigned = range.min < 0n;
  const name = isSigned ? "ParseInt" : "ParseUint";
  const sign = isSigned ? "[-+]?" : "";
  const digits = base === 10 ? "[0-9]+" : "[0-9a-fA-F]+";
  if (!new RegExp(`^${sign}${digits}$`).test(text)) {
    throw new Error(`strconv.${name}: parsing ${goQuote(text)}: invalid syntax`);
  }
  const isNegative = text.startsWith("-");
  const size = BigInt((base === 16 ? "0x" : "") + text.replace(/^[-+]/, ""));
  const value = isNegative ? -size : size;
  if (value < range.min || value > range.max) {
    throw new Error(`strconv.${name}: parsing ${goQuote(text)}: value out of range`);
  }
  return value;
}

/**
 * Parses a hexadecimal member ID.
 * @throws Exit if it is invalid.
 */
export function parseMemberId(text: string): bigint {
  try {
    return parseInteger(text, 16, goUint64);
  } catch (error) {
    return badArguments(`bad member ID arg (${(error as Error).message}), expecting ID in Hex`);
  }
}

/**
 * Parses a hexadecimal lease ID.
 * @throws Exit if it is invalid, with a message that starts with `what`.
 */
export function parseLeaseId(text: string, what = "bad lease ID arg"): bigint {
  try {
    return parseInteger(text, 16);
  } catch (error) {
    return badArguments(`${what} (${(error as Error).message}), expecting ID in Hex`);
  }
}
