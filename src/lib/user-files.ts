/** The files that people write or supply: their size limits, and the one way from their bytes to text. */
// The other entry points add 300 kB of tables to every start on Node.

import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { describeBinaryFile } from "./file-signatures.ts";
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
  const notText = (before: string): Error => {
    const problem = `line ${lineCount(before)} is not UTF-8 text: save the file as UTF-8`;
    return new UnusableFileError(name, describeBinaryFile(bytes) ?? problem);
  };

  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    // With `stream`, half a character at the end is no character.
    const lenient = new TextDecoder(encoding).decode(bytes, { stream: true });

    // Other text can end with a letter of another encoding, but JSON ends with a bracket.
    const isTruncatedJson = !lenient.includes("\uFFFD") && /^\s*[[{]/.test(lenient);
    if (isTruncatedJson)
      throw new UnusableFileError(name, "the file ends within a character: it may be truncated");
    throw notText(lenient.split("\uFFFD", 1)[0]!);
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

/** Says what a password has that its owner cannot see, and would not type. */
export function invisibleIn(password: string): string | undefined {
  if (/[\r\n]/.test(password)) return "has a second line";
  if (/^[\s\p{Cf}]|[\s\p{Cf}]$/u.test(password)) return "starts or ends with white space";
  return /[^\P{Cc}\t]/u.test(password) ? "has a control character" : undefined;
}

/** Quotes a name up to its first colon. After a missing space or quote, the rest can be values. */
export const quotedName = (name: string): string => JSON.stringify(name.replace(/([:=]).+/s, "$1..."));

function lineCount(text: string): number {
  let count = 1;
  for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) count++;
  return count;
}
