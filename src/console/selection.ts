/** Bulk operations on selected keys and directories. */

import { ApiError, call, type RangeResponse } from "./api.ts";
import { fromBase64, prefixEnd, toBase64 } from "./bytes.ts";
import { read } from "./cluster.ts";
import type { KeyAndValue } from "./key-file.ts";

/** A single key, or a directory (all keys with a prefix). */
export interface Selected {
  readonly key: string;
  readonly isDirectory: boolean;
}

/** The current state of a key that is about to be written. */
export interface Existing {
  readonly modRevision: string;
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
        if (!(error instanceof ApiError && error.isTooLarge) || this.#count === 1) throw error;
        this.#count = Math.ceil(this.#count / 3);
      }
    }
  }
}

const rangeOf = ({ key, isDirectory: isDir }: Selected) => ({
  key: toBase64(key),
  ...(isDir && { rangeEnd: toBase64(prefixEnd(key)) }),
});

export async function countKeys(selected: readonly Selected[]): Promise<number> {
  let count = 0;
  for (const one of selected) {
    if (!one.isDirectory) count++;
    else
      count += Number(
        (await read<RangeResponse>("KV/Range", { ...rangeOf(one), countOnly: true })).count ?? 0,
      );
  }
  return count;
}

/** Reads all selected keys at a single revision. */
export async function* readKeys(selected: readonly Selected[]): AsyncGenerator<KeyAndValue[]> {
  let revision = "0";
  const batchSize = new AdaptiveBatchSize(keysPerRead);
  for (const one of selected) {
    let range: object | undefined = rangeOf(one);
    while (range !== undefined) {
      const request: object = { ...range, revision };
      const {
        header,
        kvs = [],
        more,
      }: RangeResponse = await batchSize.read((limit) =>
        read<RangeResponse>("KV/Range", { ...request, limit }),
      );
      if (revision === "0") revision = header?.revision ?? "0";
      const found = kvs.map(({ key, value }) => ({ key: fromBase64(key), value: fromBase64(value) }));
      yield found;
      range = more ? { ...range, key: toBase64(`${found.at(-1)!.key}\0`) } : undefined;
    }
  }
}

/** Deletes the selected keys and returns how many were deleted. */
export async function deleteKeys(selected: readonly Selected[]): Promise<number> {
  interface Response {
    readonly responses?: readonly { readonly responseDeleteRange?: { readonly deleted?: string } }[];
  }
  let deleted = 0;
  for (let at = 0; at < selected.length; at += keysPerTxn) {
    const some = selected.slice(at, at + keysPerTxn);
    const { responses = [] } = await call<Response>("KV/Txn", {
      success: some.map((one) => ({ requestDeleteRange: rangeOf(one) })),
    });
    for (const { responseDeleteRange } of responses) deleted += Number(responseDeleteRange?.deleted ?? 0);
  }
  return deleted;
}

/** Looks up which of `keys` already exist. */
export async function findExisting(keys: readonly KeyAndValue[]): Promise<ReadonlyMap<string, Existing>> {
  interface Response {
    readonly responses?: readonly { readonly responseRange?: RangeResponse }[];
  }
  const existing = new Map<string, Existing>();
  const batchSize = new AdaptiveBatchSize(keysPerTxn);
  for (let at = 0; at < keys.length; ) {
    const { responses = [] } = await batchSize.read((count) =>
      call<Response>("KV/Txn", {
        success: keys.slice(at, at + count).map(({ key }) => ({ requestRange: { key: toBase64(key) } })),
      }),
    );
    for (const { responseRange } of responses) {
      const kv = responseRange?.kvs?.[0];
      const { key, value } = keys[at++]!;
      if (kv)
        existing.set(key, { modRevision: kv.modRevision ?? "0", isSame: fromBase64(kv.value) === value });
    }
  }
  return existing;
}

/** Stays safely below the server's 1.5 MiB request limit after base64 encoding. */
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
    const { succeeded } = await call<{ succeeded?: boolean }>("KV/Txn", {
      compare: some.map(({ key }) => ({
        key: toBase64(key),
        target: "MOD",
        result: "EQUAL",
        modRevision: existing.get(key)?.modRevision ?? "0",
      })),
      success: some.map(({ key, value }) => ({ requestPut: { key: toBase64(key), value: toBase64(value) } })),
    });
    if (!succeeded) throw new Error("these keys were modified concurrently");
    at += some.length;
    onWritten(at);
  }
}
