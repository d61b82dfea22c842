/**
 * Pages of a range, with cursors that are safe to accept from a browser. A cursor holds only a boundary
 * between two keys and a side of it. The range, the revision and the limit always come from the application.
 */
import type * as wire from "../../codec/gen/plain.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { range } from "../methods/kv.ts";
import { type Bytes, toByteString } from "../text.ts";
import { numberOf } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import { type GetOptions, rangeRequest, type Selection } from "./operations.ts";

export interface PageOptions extends GetOptions, Omit<Selection, "sortBy" | "limit"> {
  /** The maximum number of keys in the page. Default: 100. */
  readonly limit?: number | undefined;
  /** The `next` or `previous` of an earlier page of this range. Default: the first page. */
  readonly cursor?: string | undefined;
}

export interface Page {
  /** The keys, in the requested order. */
  readonly items: KeyValue[];
  /** The URL-safe cursor of the following page; undefined on the last page. */
  readonly next: string | undefined;
  /** The URL-safe cursor of the preceding page; undefined on the first page. */
  readonly previous: string | undefined;
  /** The revision that was read. Pass it as an option to read other pages from the same snapshot. */
  readonly revision: number;
}

/** Selects the keys from `boundary` upwards, inclusive, or those below it. */
interface Cursor {
  readonly side: "above" | "below";
  readonly boundary: Uint8Array;
}

const defaultLimit = 100;
const zero = Uint8Array.of(0);
const isZero = (key: Uint8Array): boolean => key.length === 1 && key[0] === 0;
const sortsBefore = (a: Uint8Array, b: Uint8Array): boolean => toByteString(a) < toByteString(b);
const successorOf = (key: Uint8Array): Uint8Array => concatBytes([key, zero]);

/** The side's initial, and the boundary without the namespace's prefix in base64url. */
function encodeCursor(space: Keyspace, { side, boundary }: Cursor): string {
  const base64 = btoa(toByteString(boundary.subarray(space.prefix.length)));
  return side[0] + base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/**
 * @throws TypeError unless the boundary is between `start` and `end`. An undefined `end` means no upper
 * bound.
 */
function decodeCursor(space: Keyspace, text: string, start: Uint8Array, end: Uint8Array | undefined): Cursor {
  const invalid = () => new TypeError("options.cursor must be the next or previous of a page of this range");
  const base64 = text.slice(1);
  const isWellFormed = /^[ab][\w-]+$/.test(text) && base64.length % 4 !== 1;
  if (!isWellFormed) throw invalid();

  const bytes = atob(base64.replaceAll("-", "+").replaceAll("_", "/"));
  const boundary = space.key(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)));
  const isBelowRange = sortsBefore(boundary, start);
  const isAboveRange = end !== undefined && sortsBefore(end, boundary);
  if (isBelowRange || isAboveRange) throw invalid();

  return { side: text.startsWith("a") ? "above" : "below", boundary };
}

/** Restricts `request` to the cursor's side. */
function narrow(request: { key: Uint8Array; range_end: Uint8Array }, { side, boundary }: Cursor): void {
  if (side === "above") {
    request.key = boundary;
    return;
  }

  request.range_end = boundary;
  // No key is below "\0", but as the end of a range it would mean no upper bound. Use another empty range.
  if (isZero(boundary)) {
    request.key = successorOf(zero);
    request.range_end = request.key;
  }
}

export async function readPage(space: Keyspace, key: Bytes, options: PageOptions): Promise<Page> {
  const { limit = defaultLimit, order = "ascending", serializable } = options;
  const request = rangeRequest(space, key, { ...options, limit }, serializable);
  if (request.range_end.length === 0) request.range_end = successorOf(request.key);

  const isUnbounded = isZero(request.range_end);
  const end = isUnbounded ? undefined : request.range_end;
  const cursor =
    options.cursor === undefined ? undefined : decodeCursor(space, options.cursor, request.key, end);
  if (cursor) narrow(request, cursor);

  // The server returns the keys that are nearest to the cursor first.
  const readsDown = cursor ? cursor.side === "below" : order === "descending";
  request.sort_order = readsDown ? 2 : 0;
  const { kvs, more, header } = await space.call(range, request, space.start(options, !serializable));

  const onward = more ? encodeCursor(space, beyond(kvs.at(-1)!, readsDown)) : undefined;
  const back = cursor && encodeCursor(space, { ...cursor, side: readsDown ? "above" : "below" });
  const items = kvs.map((kv) => space.keyValue(kv));
  const revision = numberOf(request.revision || header!.revision);

  const isForward = readsDown === (order === "descending");
  if (isForward) return { items, next: onward, previous: back, revision };
  return { items: items.reverse(), next: back, previous: onward, revision };
}

const beyond = ({ key }: wire.KeyValue, readsDown: boolean): Cursor =>
  readsDown ? { side: "below", boundary: key } : { side: "above", boundary: successorOf(key) };
