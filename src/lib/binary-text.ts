/** Text, base64 and ranges for binary strings (binary-key.ts). */
import { fromBinaryKey, toBinaryKey } from "./binary-key.ts";
import { prefixEnd as bytePrefixEnd } from "./bytes.ts";
import { encodeUtf8, tryDecodeUtf8 } from "./utf8.ts";

export const fromBase64 = (text: string | undefined): string => (text ? atob(text) : "");
export const toBase64 = (binary: string): string => btoa(binary);

export function tryFromBase64(text: string): string | undefined {
  try {
    return fromBase64(text);
  } catch {
    return undefined;
  }
}

/** ASCII is its own binary string, and needs no copy. */
export const fromText = (text: string): string =>
  /[\u0080-\uffff]/.test(text) ? toBinaryKey(encodeUtf8(text)) : text;

/** Decodes UTF-8. Returns undefined if the bytes are not valid UTF-8. */
export const textOf = (binary: string): string | undefined => tryDecodeUtf8(fromBinaryKey(binary));

/** Printable ASCII, apart from the backslash. */
const isPlainAscii = /^[ -[\]-~]*$/;

/**
 * Formats a key for display, escaping unprintable bytes as `\xff` and backslashes as `\\`.
 */
export function displayKey(key: string): string {
  if (isPlainAscii.test(key)) return key;

  const text = textOf(key);
  const plain = (text ?? key).replaceAll("\\", "\\\\");
  if (text === undefined) return plain.replaceAll(/[\x80-\xff]|\p{Cc}/gu, escaped);

  // A control character above U+007F has two bytes.
  return plain.replaceAll(/\p{Cc}/gu, (control) => [...fromText(control)].map(escaped).join(""));
}

export const hexOf = (character: string): string => character.charCodeAt(0).toString(16).padStart(2, "0");
const escaped = (character: string): string => `\\x${hexOf(character)}`;

/** Keys cannot be empty, so "\0" denotes the start of the key space. */
export const rangeStart = (key: string): Uint8Array => fromBinaryKey(key === "" ? "\0" : key);

/** Returns the range end for all keys with `prefix`. "\0" means unbounded. */
export const prefixEnd = (prefix: string): string => toBinaryKey(bytePrefixEnd(fromBinaryKey(prefix)));
