/** Bulk operations on selected keys and directories. */

import { ClientError } from "../client/client-error.ts";
import { range, txn } from "../client/methods/kv.ts";
import { GrpcCode } from "../codec/errors/etcd-error.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { call } from "./api.ts";
import { prefixEnd } from "./bytes.ts";
import { read } from "./cluster.ts";
import type { KeyAndValue } from "./key-file.ts";
import { unchanged } from "./store.ts";

/**
 * The server rejects an oversized transaction with the first code, and a transport an oversized message with
 * the second.
 */
const tooLargeCodes: readonly GrpcCode[] = [GrpcCode.invalidArgument, GrpcCode.resourceExhausted];

/** A single key, or a directory (all keys with a prefix). */
export interface Selected {
  readonly key: string;
  readonly isDirectory: boolean;
}

/** The current state of a key that is about to be written. */
export interface Existing {
  readonly modRevision: number;
  readonly isSame: boolean;
}

/** Batch sizes for reads and for transactions. etcd allows 128 operations per transaction. */
const keysPerRead = 1_000;
const keysPerTxn = 100;

/** Adapts the number of keys per read to the size of their values, which is only known from the responses. */
class AdaptiveBatchSize {
  readonly #max: number;
  #count = keysPerTxn;

  constructor(max: number) {
    this.#max = max;
  }

  /**
   * Calls `fetchBatch` with the current batch size. Retries with a smaller size if the response is too large,
   * and grows the size after each success.
   */
  async read<Result>(fetchBatch: (count: number) => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        const result = await fetchBatch(this.#count);
        this.#count = Math.min(this.#max, Math.ceil(this.#count * 1.25));
        return result;
      } catch (error) {
        const isTooLarge = error instanceof ClientError && tooLargeCodes.includes(error.code);
        if (!isTooLarge || this.#count === 1) throw error;
        this.#count = Math.ceil(this.#count / 3);
      }
    }
  }
}

const rangeOf = ({ key, isDirectory: isDir }: Selected) => ({
  key: fromBinaryKey(key),
  ...(isDir && { range_end: fromBinaryKey(prefixEnd(key)) }),
});

export async function countKeys(selected: readonly Selected[]): Promise<number> {
  let count = 0;
  for (const one of selected) {
    if (!one.isDirectory) count++;
    else count += Number((await read(range, { ...rangeOf(one), count_only: true })).count);
  }
  return count;
}

/** Reads all selected keys at a single revision. */
export async function* readKeys(selected: readonly Selected[]): AsyncGenerator<KeyAndValue[]> {
  let revision = 0n;
  const batchSize = new AdaptiveBatchSize(keysPerRead);
  for (const one of selected) {
    for (let keys = rangeOf(one); ; ) {
      const { header, kvs, more } = await batchSize.read((limit) =>
        read(range, { ...keys, revision, limit: BigInt(limit) }),
      );
      revision ||= header!.revision;
      const found = kvs.map(({ key, value }) => ({ key: toBinaryKey(key), value: toBinaryKey(value) }));
      yield found;
      if (!more) break;
      keys = { ...keys, key: fromBinaryKey(`${found.at(-1)!.key}\0`) };
    }
  }
}

/** Deletes the selected keys and returns how many were deleted. */
export async function deleteKeys(selected: readonly Selected[]): Promise<number> {
  let deleted = 0;
  for (let at = 0; at < selected.length; at += keysPerTxn) {
    const some = selected.slice(at, at + keysPerTxn);
    const { responses } = await call(txn, {
      success: some.map((one) => ({ request_delete_range: rangeOf(one) })),
    });
    for (const { response_delete_range } of responses) deleted += Number(response_delete_range!.deleted);
  }
  return deleted;
}

/** Looks up which of `keys` already exist. */
export async function findExisting(keys: readonly KeyAndValue[]): Promise<ReadonlyMap<string, Existing>> {
  const existing = new Map<string, Existing>();
  const batchSize = new AdaptiveBatchSize(keysPerTxn);
  for (let at = 0; at < keys.length; ) {
    const { responses } = await batchSize.read((count) =>
      call(txn, {
        success: keys
          .slice(at, at + count)
          .map(({ key }) => ({ request_range: { key: fromBinaryKey(key) } })),
      }),
    );
    for (const { response_range } of responses) {
      const kv = response_range!.kvs[0];
      const { key, value } = keys[at++]!;
      if (kv)
        existing.set(key, { modRevision: Number(kv.mod_revision), isSame: toBinaryKey(kv.value) === value });
    }
  }
  return existing;
}

/** Stays safely below the server's 1.5 MiB request limit. */
const bytesPerTxn = 500_000;

/**
 * Writes keys in batches. Each transaction succeeds only if none of its keys has changed since `existing` was
 * read. `onWritten` receives the running total.
 */
export async function writeKeys(
  keys: readonly KeyAndValue[],
  existing: ReadonlyMap<string, Existing>,
  onWritten: (count: number) => void,
): Promise<void> {
  let at = 0;
  while (at < keys.length) {
    const some: KeyAndValue[] = [];
    let bytes = 0;
    while (at + some.length < keys.length && some.length < keysPerTxn) {
      const next = keys[at + some.length]!;
      bytes += next.key.length + next.value.length;
      if (some.length > 0 && bytes > bytesPerTxn) break;
      some.push(next);
    }
    const { succeeded } = await call(txn, {
      compare: some.map(({ key }) => unchanged(key, existing.get(key)?.modRevision ?? 0)),
      success: some.map(({ key, value }) => ({
        request_put: { key: fromBinaryKey(key), value: fromBinaryKey(value) },
      })),
    });
    if (!succeeded) throw new Error("these keys were modified concurrently");
    at += some.length;
    onWritten(at);
  }
}
