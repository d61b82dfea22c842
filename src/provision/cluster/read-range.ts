/** Reads a range of any size at one revision, in memory that does not grow with the keys. */
import { ClientError } from "../../client/client-error.ts";
import { range, rangeStream } from "../../client/methods/kv.ts";
import type { KeyValue } from "../../codec/gen/plain.ts";
import { concatBytes, prefixEnd } from "../../lib/bytes.ts";
import { type ClusterConnection, isTooLarge } from "./connection.ts";

export interface KeyRange {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

export interface Page {
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the entire range. */
  readonly total: number;
  readonly revision: bigint;
}

/** The size of the values is unknown at first. */
const firstPageKeys = 8;
const pageKeysMax = 4_096;
const pageBytes = 2 * 1024 * 1024;
const zero = Uint8Array.of(0);

export const prefixRange = (prefix: Uint8Array): KeyRange => ({
  key: prefix.length === 0 ? zero : prefix,
  range_end: prefixEnd(prefix),
});

/**
 * Yields the keys in order, in at least one page. A `revision` of 0 is the current one.
 *
 * A stream is preferred: the server cuts it by bytes, and does not count the remaining keys for each page.
 * Single calls read whatever the stream has left, because the server is older than etcd 3.7 or has failed.
 */
export async function* readRange(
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
  if (!first.more) return;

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
    hasMore = more;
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
    const timer = setTimeout(() => ended.abort(), timeoutMs);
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
