/** The files that people write or supply: their size limits, and the one way from their bytes to text. */
// The other entry points add 300 kB of tables to every start on Node.

import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { UnusableFileError } from "./unusable-file-error.ts";

const mebibyte = 1024 * 1024;

/** The largest file of each kind, in bytes. */
export const fileBytesMax = {
  /** The configuration, contexts, passwords, tokens and other secrets. */
  settings: mebibyte,
  pem: 16 * mebibyte,
  revocationList: 64 * mebibyte,
  /** Seeds and imports. V8 has no string of 512 MiB. */
  keys: 500 * mebibyte,
} as const;

/** @throws UnusableFileError */
export function checkFileSize(name: string, bytes: number, bytesMax: number): void {
  if (bytes > bytesMax) {
    throw new UnusableFileError(name, `the file is larger than the limit of ${bytesMax / mebibyte} MiB`);
  }
}

export const encodingOf = (bytes: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" =>
  getBOMEncoding(bytes) ?? "utf-8";

/**
 * Follows a byte order mark, and otherwise decodes strictly as UTF-8. A NUL is no text: it shows UTF-16
 * without its mark, or a file that a power failure has zeroed.
 * @throws UnusableFileError
 */
export function decodeText(bytes: Uint8Array, name: string): string {
  const encoding = encodingOf(bytes);
  const notText = (before: string): Error =>
    new UnusableFileError(name, `line ${lineCount(before)} is not UTF-8 text: save the file as UTF-8`);

  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw notText(new TextDecoder(encoding).decode(bytes).split("\uFFFD", 1)[0]!);
  }

  if (text.includes("\0")) throw notText(text.split("\0", 1)[0]!);
  return text;
}

/** Returns the password or token in a file, without the line ends that editors and `echo` add. */
export function secretIn(text: string): string {
  let end = text.length;
  while (text[end - 1] === "\n" || text[end - 1] === "\r") end--;
  return text.slice(0, end);
}

/** Quotes a name up to its first colon. After a missing space or quote, the rest can be values. */
export const quotedName = (name: string): string => JSON.stringify(name.replace(/([:=]).+/s, "$1..."));

function lineCount(text: string): number {
  let count = 1;
  for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) count++;
  return count;
}
