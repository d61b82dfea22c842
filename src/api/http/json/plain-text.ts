/**
 * The `bytes` fields of `?keys=utf8`, for hand-written requests. A string is always text, and bytes that are
 * not valid UTF-8 are `{"base64": "..."}`.
 */
import { encodeUtf8, tryDecodeUtf8 } from "../../../lib/utf8.ts";
import { type BytesOf, fromBase64, isObject } from "./requests.ts";

/** A client that means binary data by this prefix would read, delete or lock other keys than it intends. */
const ambiguousPrefix = "base64:";
/** The name of a lock or an election is the prefix of its keys. */
const keyFields = ["key", "range_end", "name"];

export function plainJsonOf(bytes: Buffer): string | { readonly base64: string } {
  return tryDecodeUtf8(bytes) ?? { base64: bytes.toString("base64") };
}

export const bytesOfPlainJson: BytesOf = (json, field) => {
  if (typeof json !== "string") return bytesOfObject(json);

  if (json.startsWith(ambiguousPrefix) && keyFields.includes(field)) {
    throw new Error(
      `${field} starts with "${ambiguousPrefix}": write binary data, or a key that has this prefix, as {"base64": "..."}`,
    );
  }
  return json.isWellFormed() ? encodeUtf8(json) : undefined;
};

function bytesOfObject(json: unknown): Uint8Array | undefined {
  if (!isObject(json) || Object.keys(json).length !== 1) return undefined;
  return typeof json.base64 === "string" ? fromBase64(json.base64) : undefined;
}
