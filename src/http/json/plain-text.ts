/**
 * Encodes bytes as plain text, for hand-written requests (`?keys=utf8`). Bytes that are not valid UTF-8, or
 * that themselves start with `base64:`, are written as `base64:...`. Input with that prefix is decoded as
 * base64.
 */
import { fromBase64 } from "./parse-message.ts";

const marker = "base64:";
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

export function plainTextOf(bytes: Uint8Array): string {
  try {
    const text = decoder.decode(bytes);
    if (!text.startsWith(marker)) return text;
  } catch {
    // Not UTF-8.
  }
  return marker + Buffer.from(bytes).toString("base64");
}

export function bytesOfPlainText(text: string): Uint8Array | undefined {
  return text.startsWith(marker) ? fromBase64(text.slice(marker.length)) : encoder.encode(text);
}
