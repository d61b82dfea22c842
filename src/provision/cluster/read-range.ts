/** Reads a range of any size at one revision, in memory that does not grow with the keys. */
import { ClientError } from "../../client/client-error.ts";
import { range, rangeStream } from "../../client/methods/kv.ts";
import { GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { KeyValue } from "../../codec/gen/plain.ts";
import { concatBytes, prefixEnd } from "../../lib/bytes.ts";
import { limitDelay } from "../../lib/sleep.ts";
import { type ClusterConnection, isTooLarge } from "./connection.ts";

export interface KeyRange {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

export interface Page {
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the range. Keys that are not UTF-8 may be counted only when they are reached. */
  readonly total: number;
  readonly revision: bigint;
}

/** The size of the values is unknown at first. */
const firstPageKeys = 8;
const pageKeysMax = 4_096;
const pageBytes = 2 * 1024 * 1024;
const zero = Uint8Array.of(0);
/** The last code point, which is also a valid bound for a server that stores its keys as text. */
const textEnd = new TextEncoder().encode("\u{10ffff}");
const allKeys: KeyRange = { key: zero, range_end: zero };
const textKeys: KeyRange = { key: zero, range_end: textEnd };
const keysAfterText: KeyRange = { key: textEnd, range_end: zero };

export const prefixRange = (prefix: Uint8Array): KeyRange => ({
  key: prefix.length === 0 ? zero : prefix,
  range_end: prefixEnd(prefix),
});

/** Sorts prefixes, which are binary strings, and omits those that another one covers. */
export function outermost(prefixes: readonly string[]): string[] {
  const sorted = [...new Set(prefixes)].sort();
  return sorted.filter((prefix) => !sorted.some((other) => other !== prefix && prefix.startsWith(other)));
}

/**
 * Yields the ranges to read instead of `keys`. kine does not read the end `\0` as "all further keys", and
 * omits keys without an error. So all keys are read as a bounded range, and then the rest, if there is any.
 * `revisionOf` is called after the first range has been read, and may return 0 for the current revision.
 */
export async function* boundedParts(
  connection: ClusterConnection,
  keys: KeyRange,
  revisionOf: () => bigint,
): AsyncGenerator<KeyRange> {
  const isAll = [keys.key, keys.range_end].every((bound) => Buffer.compare(bound, zero) === 0);
  if (!isAll) return yield keys;

  yield textKeys;
  if (await hasKeysAfterText(connection, revisionOf())) yield keysAfterText;
}

async function hasKeysAfterText(connection: ClusterConnection, at: bigint): Promise<boolean> {
  const countOf = (keys: KeyRange, revision: bigint) =>
    connection.call(range, { ...keys, revision, count_only: true });

  try {
    return (await countOf(keysAfterText, at)).count > 0n;
  } catch (error) {
    // kine passes the end to its database, and PostgreSQL rejects that byte.
    if (!(error instanceof ClientError) || error.code !== GrpcCode.unknown) throw error;
  }

  const all = await countOf(allKeys, at);
  const text = await countOf(textKeys, at || all.header!.revision);
  return all.count > text.count;
}

/**
 * Yields the keys in order, in at least one page. `at` is the revision, or 0 for the current one.
 * @throws Error if the server returns fewer keys than it has counted.
 */
export async function* readRange(
  connection: ClusterConnection,
  keys: KeyRange,
  at: bigint,
): AsyncGenerator<Page, void, undefined> {
  let revision = at;
  let count = 0;
  for await (const part of boundedParts(connection, keys, () => revision)) {
    const earlierCount = count;
    let total = 0;
    for await (const page of pagesOf(connection, part, revision)) {
      revision = page.revision;
      count += page.kvs.length;
      total = earlierCount + page.total;
      yield { ...page, total };
    }
    if (count < total) throw new Error(`the server has counted ${total} keys, but returned only ${count}`);
  }
}

/**
 * A stream is preferred: the server cuts it by bytes, and does not count the remaining keys for each page.
 * Single calls read whatever the stream has left, because the server is older than etcd 3.7 or has failed.
 */
async function* pagesOf(
  connection: ClusterConnection,
  keys: KeyRange,
  at: bigint,
): AsyncGenerator<Page, void, undefined> {
  const first = await readPage(connection, { ...keys, revision: at }, firstPageKeys);
  const revision = at || first.header!.revision;
  const total = Number(first.count);
  yield { kvs: first.kvs, total, revision };

  let last = first.kvs.at(-1);
  const rest = (): Request => ({ ...keys, key: concatBytes([last!.key, zero]), revision });
  if (!first.more || last === undefined) return;

  for await (const { kvs, isLast } of streamed(connection, rest())) {
    last = kvs.at(-1) ?? last;
    yield { kvs, total, revision };
    if (isLast) return;
  }

  for (let limit = firstPageKeys, hasMore = true; hasMore;) {
    const { kvs, more } = await readPage(connection, rest(), limit);
    last = kvs.at(-1);
    yield { kvs, total, revision };

    const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    limit = Math.min(pageKeysMax, 2 * kvs.length, Math.ceil((kvs.length * pageBytes) / bytes));
    hasMore = more && last !== undefined;
  }
}

type Request = KeyRange & { readonly revision: bigint };

/** Reads fewer keys than `keysMax` if the response would be too large. */
async function readPage(connection: ClusterConnection, request: Request, keysMax: number) {
  for (let limit = keysMax; ; limit = Math.ceil(limit / 4)) {
    try {
      return await connection.call(range, { ...request, limit: BigInt(limit) });
    } catch (error) {
      if (limit === 1 || !isTooLarge(error)) throw error;
    }
  }
}

/** Ends without a last chunk if the stream fails, or is silent for the connection's timeout. */
async function* streamed({ client, timeoutMs }: ClusterConnection, request: Request) {
  const ended = new AbortController();
  const unlessSilent = <T>(work: Promise<T>): Promise<T> => {
    const timer = setTimeout(() => ended.abort(), limitDelay(timeoutMs));
    return work.finally(() => clearTimeout(timer));
  };

  try {
    const options = { signal: ended.signal, keepsToken: true };
    const stream = await unlessSilent(client.serverStream(rangeStream, request, options));
    for (;;) {
      const chunk = (await unlessSilent(stream.next()))?.range_response;
      if (chunk === undefined) return;
      yield { kvs: chunk.kvs, isLast: chunk.header !== undefined };
    }
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
  } finally {
    ended.abort();
  }
}
