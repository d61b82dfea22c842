/** Bulk operations on selected keys and directories. */

import { ClientError } from "../client/client-error.ts";
import { range, txn } from "../client/methods/kv.ts";
import { GrpcCode } from "../codec/errors/etcd-error.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import type { KeyAndValue } from "../provision/file/key-list.ts";
import { call } from "./api.ts";
import { prefixEnd, rangeStart } from "./bytes.ts";
import { read } from "./cluster.ts";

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
  readonly lease: bigint;
  readonly isSame: boolean;
}

/** Batch sizes for reads and for transactions. etcd allows 128 operations per transaction. */
const keysPerRead = 1_000;
export const keysPerTxn = 100;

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

export const rangeOf = ({ key, isDirectory: isDir }: Selected) => ({
  key: rangeStart(key),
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

/** Reads all selected keys at a single revision, by default the current one. */
export async function* readKeys(selected: readonly Selected[], at = 0): AsyncGenerator<KeyAndValue[]> {
  let revision = BigInt(at);
  const batchSize = new AdaptiveBatchSize(keysPerRead);
  for (const one of selected) {
    for (let keys = rangeOf(one); ;) {
      const { header, kvs, more } = await batchSize.read((limit) =>
        read(range, { ...keys, revision, limit: BigInt(limit) }),
      );
      revision ||= header!.revision;
      const found = kvs.map(({ key, value, lease }) => ({
        key: toBinaryKey(key),
        value: toBinaryKey(value),
        ...(lease !== 0n && { lease }),
      }));
      yield found;
      if (!more) break;
      keys = { ...keys, key: fromBinaryKey(`${found.at(-1)!.key}\0`) };
    }
  }
}

/** One transaction that has deleted keys. */
export interface Deletion {
  readonly selected: readonly Selected[];
  readonly revision: number;
  readonly count: number;
}

/** Deletes the selected keys, and yields each transaction that has deleted any. */
export async function* deleteKeys(selected: readonly Selected[]): AsyncGenerator<Deletion> {
  for (let at = 0; at < selected.length; at += keysPerTxn) {
    const some = selected.slice(at, at + keysPerTxn);
    const { header, responses } = await call(txn, {
      success: some.map((one) => ({ request_delete_range: rangeOf(one) })),
    });

    let count = 0;
    for (const { response_delete_range } of responses) count += Number(response_delete_range!.deleted);
    if (count > 0) yield { selected: some, revision: Number(header!.revision), count };
  }
}

/** Looks up which of `keys` already exist. */
export async function findExisting(keys: readonly KeyAndValue[]): Promise<ReadonlyMap<string, Existing>> {
  const existing = new Map<string, Existing>();
  const batchSize = new AdaptiveBatchSize(keysPerTxn);
  for (let at = 0; at < keys.length;) {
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
      if (kv === undefined) continue;

      const isSame = toBinaryKey(kv.value) === value;
      existing.set(key, { modRevision: Number(kv.mod_revision), lease: kv.lease, isSame });
    }
  }
  return existing;
}
