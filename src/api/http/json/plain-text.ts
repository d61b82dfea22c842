/**
 * The `bytes` fields of `?keys=utf8`, for hand-written requests. A string is always text, and bytes that are
 * not valid UTF-8 are `{"base64": "..."}`.
 */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { encodeUtf8, tryDecodeUtf8 } from "../../../lib/utf8.ts";
import { type BytesOf, bytesOfBase64, isObject } from "./requests.ts";

/** A client that means binary data by this prefix would read, delete or lock other keys than it intends. */
const ambiguousPrefix = "base64:";
/** The name of a lock or an election is the prefix of its keys. */
const keyFields = ["key", "range_end", "name"];

/**
 * Whether the query parameter `keys` selects plain text. Many words are valid base64, so a misspelling would
 * store other bytes.
 * @throws EtcdError InvalidArgument for an unknown value.
 */
export function selectsPlainText(keys: string | undefined): boolean {
  if (keys === undefined || keys === "base64") return false;
  if (/^utf-?8$/i.test(keys)) return true;
  throw new EtcdError(GrpcCode.invalidArgument, "the query parameter keys must be utf8 or base64");
}

export function plainJsonOf(bytes: Buffer): string | { readonly base64: string } {
  return tryDecodeUtf8(bytes) ?? { base64: bytes.toString("base64") };
}

export const bytesOfPlainJson: BytesOf = (json, field) => {
  if (typeof json !== "string") return bytesOfObject(json, field);

  if (json.startsWith(ambiguousPrefix) && keyFields.includes(field)) {
    throw new Error(
      `${field} starts with "${ambiguousPrefix}": write binary data, or a key that has this prefix, as {"base64": "..."}`,
    );
  }
  return json.isWellFormed() ? encodeUtf8(json) : undefined;
};

function bytesOfObject(json: unknown, field: string): Uint8Array {
  const base64 = isObject(json) && Object.keys(json).length === 1 ? json.base64 : undefined;
  const bytes = bytesOfBase64(base64, field);
  if (bytes === undefined)
    throw new Error(`${field} must be a string, or {"base64": "..."} with valid base64`);
  return bytes;
}
