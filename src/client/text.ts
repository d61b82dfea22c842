/** Conversions between strings and the bytes of keys and values. */
import { encodeUtf8 } from "../lib/utf8.ts";

/** A key or value. Strings are encoded as UTF-8. */
export type Bytes = Uint8Array | string;

/** Keeps a leading U+FEFF, so that every string is read back as it was written. */
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** V8 keeps an array of up to this size in its heap, whereas `TextEncoder` allocates a buffer for each. */
const shortTextMax = 64;

function encodeText(text: string): Uint8Array {
  if (text.length > shortTextMax) return encodeUtf8(text);

  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return encodeUtf8(text);
    bytes[at] = code;
  }
  return bytes;
}

export const toBytes = (value: Bytes): Uint8Array => (typeof value === "string" ? encodeText(value) : value);
export const toText = (value: Uint8Array): string => decoder.decode(value);

/** One character per byte, so that binary keys stay distinct and sort in the server's order. */
export function toByteString(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
}

/** Formats a lease ID as etcdctl does, with Go's `%016x`. */
export const leaseText = (id: bigint): string =>
  id < 0n ? `-${(-id).toString(16).padStart(15, "0")}` : id.toString(16).padStart(16, "0");
