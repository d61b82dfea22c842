/**
 * The console represents keys and values as binary strings with one character per byte, as `atob` returns
 * them. They can be sliced and concatenated like strings, and they compare in etcd's key order.
 */

import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { prefixEnd as bytePrefixEnd } from "../lib/bytes.ts";
import { encodeUtf8, tryDecodeUtf8 } from "../lib/utf8.ts";

export const fromBase64 = (text: string | undefined): string => (text ? atob(text) : "");
export const toBase64 = (binary: string): string => btoa(binary);

export const fromText = (text: string): string => toBinaryKey(encodeUtf8(text));

/** Decodes UTF-8. Returns undefined if the bytes are not valid UTF-8. */
export const textOf = (binary: string): string | undefined => tryDecodeUtf8(fromBinaryKey(binary));

/**
 * Formats a key for display, escaping unprintable bytes as `\xff` and backslashes as `\\`. Inverse of
 * `parseKey`.
 */
export function displayKey(key: string): string {
  const text = textOf(key);
  const plain = (text ?? key).replaceAll("\\", "\\\\");
  if (text === undefined) return plain.replaceAll(/[\x80-\xff]|\p{Cc}/gu, escaped);

  // A control character above U+007F has two bytes.
  return plain.replaceAll(/\p{Cc}/gu, (control) => [...fromText(control)].map(escaped).join(""));
}

const hexOf = (character: string): string => character.charCodeAt(0).toString(16).padStart(2, "0");
const escaped = (character: string): string => `\\x${hexOf(character)}`;

/** Parses a key typed by the user: `\xff` is a byte and `\\` is a backslash. */
export function parseKey(typed: string): string {
  return typed
    .split(/(\\x[0-9a-fA-F]{2}|\\\\)/)
    .map((part) => {
      if (/^\\x[0-9a-fA-F]{2}$/.test(part)) return String.fromCharCode(Number.parseInt(part.slice(2), 16));
      return part === "\\\\" ? "\\" : fromText(part);
    })
    .join("");
}

/** Keys cannot be empty, so "\0" denotes the start of the key space. */
export const rangeStart = (key: string): Uint8Array => fromBinaryKey(key === "" ? "\0" : key);

/** Returns the range end for all keys with `prefix`. "\0" means unbounded. */
export const prefixEnd = (prefix: string): string => toBinaryKey(bytePrefixEnd(fromBinaryKey(prefix)));

/** Percent-encodes a key for a link. `encodeURIComponent` cannot encode bytes that are not UTF-8. */
export const toUrl = (key: string): string =>
  key.replaceAll(/[^\w/.~:@-]/g, (byte) => `%${hexOf(byte).toUpperCase()}`);

/** Decodes the key in a link. Inverse of `toUrl`; characters that are not encoded stand for themselves. */
export function fromUrl(text: string): string {
  return fromText(text).replaceAll(/%([0-9a-f]{2})/gi, (_, hex) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}
