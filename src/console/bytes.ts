/**
 * The console represents keys and values as binary strings with one character per byte, as `atob` returns
 * them. They can be sliced and concatenated like strings, and they compare in etcd's key order.
 */

import { fromText, hexOf } from "../lib/binary-text.ts";

export {
  displayKey,
  fromText,
  prefixEnd,
  rangeStart,
  textOf,
  toBase64,
} from "../lib/binary-text.ts";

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

/** Percent-encodes a key for a link. `encodeURIComponent` cannot encode bytes that are not UTF-8. */
export const toUrl = (key: string): string =>
  key.replaceAll(/[^\w/.~:@-]/g, (byte) => `%${hexOf(byte).toUpperCase()}`);

/** Decodes the key in a link. Inverse of `toUrl`; characters that are not encoded stand for themselves. */
export function fromUrl(text: string): string {
  return fromText(text).replaceAll(/%([0-9a-f]{2})/gi, (_, hex) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}
