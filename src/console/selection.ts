/** Reads selected keys and directories. */

import { ClientError } from "../client/client-error.ts";
import { range, txn } from "../client/methods/kv.ts";
import { GrpcCode } from "../codec/errors/etcd-error.ts";
import type { KeyValue } from "../codec/gen/plain.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import type { KeyAndValue } from "../provision/file/key-list.ts";
import { call } from "./api.ts";
import { prefixEnd, rangeStart } from "./bytes.ts";
import { cluster, read } from "./cluster.ts";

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

/** Returns the smallest range that contains all selected keys, which must be at least one. */
export function spanOf(selected: readonly Selected[]) {
  const ends = selected.map(({ key, isDirectory }) => (isDirectory ? prefixEnd(key) : `${key}\0`));
  const start = selected.map(({ key }) => key).sort()[0]!;
  const end = ends.includes("\0") ? "\0" : ends.sort().at(-1)!;
  return { key: rangeStart(start), range_end: fromBinaryKey(end) };
}

/** Splits `items` into the parts that one transaction can hold. */
export function* perTxn<Item>(items: readonly Item[]): Generator<readonly Item[]> {
  for (let at = 0; at < items.length; at += keysPerTxn) yield items.slice(at, at + keysPerTxn);
}

export interface KeyCount {
  readonly count: number;
  readonly revision: number;
}

/** Counts the selected keys that exist at a single revision, by default the current one. */
export async function countKeys(selected: readonly Selected[], at = 0): Promise<KeyCount> {
  let revision = BigInt(at);
  let count = 0;
  for (const some of perTxn(selected)) {
    const success = some.map((one) => ({ request_range: { ...rangeOf(one), revision, count_only: true } }));
    const { header, responses } = await call(txn, { success });
    revision ||= header!.revision;
    for (const { response_range } of responses) count += Number(response_range!.count);
  }
  return { count, revision: Number(revision) };
}

const keyAndValueOf = ({ key, value, lease }: KeyValue): KeyAndValue => ({
  key: toBinaryKey(key),
  value: toBinaryKey(value),
  ...(lease !== 0n && { lease }),
});

/** Reads all selected keys at a single revision, by default the current one. */
export async function* readKeys(selected: readonly Selected[], at = 0): AsyncGenerator<KeyAndValue[]> {
  // A transaction needs a leader. Without one, each key is read by itself from the local member.
  const { batched = [], ranges = [] } = Object.groupBy(selected, ({ isDirectory }) =>
    isDirectory || !cluster.hasLeader ? "ranges" : "batched",
  );

  let revision = BigInt(at);
  const batchSize = new AdaptiveBatchSize(keysPerRead);
  for (const one of ranges) {
    for (let keys = rangeOf(one); ;) {
      const { header, kvs, more } = await batchSize.read((limit) =>
        read(range, { ...keys, revision, limit: BigInt(limit) }),
      );
      revision ||= header!.revision;
      const found = kvs.map(keyAndValueOf);
      yield found;
      if (!more) break;
      keys = { ...keys, key: fromBinaryKey(`${found.at(-1)!.key}\0`) };
    }
  }

  for await (const kvs of readEach(batched, revision)) yield kvs.map(keyAndValueOf);
}

/**
 * Yields those of the single `keys` that exist at the revision `at`. 0 stands for that of the first response.
 * Without a revision, each batch is current.
 */
async function* readEach(keys: readonly { readonly key: string }[], at?: bigint): AsyncGenerator<KeyValue[]> {
  let revision = at;
  const batchSize = new AdaptiveBatchSize(keysPerTxn);
  for (let done = 0; done < keys.length;) {
    const { header, responses } = await batchSize.read((count) => {
      const some = keys.slice(done, done + count);
      const success = some.map(({ key }) => ({
        request_range: { key: fromBinaryKey(key), revision: revision ?? 0n },
      }));
      return call(txn, { success });
    });
    if (revision === 0n) revision = header!.revision;
    done += responses.length;
    yield responses.flatMap(({ response_range }) => response_range!.kvs);
  }
}

/** Looks up which of `keys` already exist. `onBatch` is called after each request. */
export async function findExisting(
  keys: readonly KeyAndValue[],
  onBatch = () => {},
): Promise<ReadonlyMap<string, Existing>> {
  const values = new Map(keys.map(({ key, value }) => [key, value]));
  const existing = new Map<string, Existing>();
  for await (const kvs of readEach(keys)) {
    for (const kv of kvs) {
      const key = toBinaryKey(kv.key);
      const isSame = toBinaryKey(kv.value) === values.get(key);
      existing.set(key, { modRevision: Number(kv.mod_revision), lease: kv.lease, isSame });
    }
    onBatch();
  }
  return existing;
}
