/** Reads several keys at one revision. */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type * as wire from "../../codec/gen/plain.ts";
import { range, txn } from "../methods/kv.ts";
import { withRepeatable } from "../methods/method.ts";
import type { RequestOptions } from "../rpc-client.ts";
import type { Keyspace } from "./keyspace.ts";

/** One element per key that was read; undefined if the key does not exist. */
export type Found = (wire.KeyValue | undefined)[];

export const readOnlyTxn = withRepeatable(txn, true);
/** The default of the server's `--max-txn-ops`. */
const defaultBatchSize = 128;

export const foundIn = ({ responses }: wire.TxnResponse): Found =>
  responses.map(({ response_range }) => response_range!.kvs[0]);

/**
 * Reads `keys`, which include the namespace's prefix, in as many transactions as the server requires. All use
 * the revision of the first. If that is compacted meanwhile, the read starts again, unless the caller chose
 * the revision.
 */
export async function readKeys(
  space: Keyspace,
  keys: readonly Uint8Array[],
  call: RequestOptions,
  { revision: chosenRevision = 0n, serializable = false } = {},
): Promise<Found> {
  let revision = chosenRevision;
  const requestOf = (key: Uint8Array) => ({ key, revision, serializable });
  if (keys.length === 1) return [(await space.call(range, requestOf(keys[0]!), call)).kvs[0]];

  let found: Found = [];
  let batchSize = defaultBatchSize;
  while (found.length < keys.length) {
    const batch = keys.slice(found.length, found.length + batchSize);
    const success = batch.map((key) => ({ request_range: requestOf(key) }));
    try {
      const response = await space.call(readOnlyTxn, { success }, call);
      revision ||= response.header!.revision;
      found.push(...foundIn(response));
    } catch (error) {
      const isTooLarge = hasReason(error, "tooManyOps") && batch.length > 1;
      // A serializable batch can reach a member that does not have the revision yet.
      const mustRestart = revision !== chosenRevision && hasReason(error, "compacted", "futureRev");
      if (isTooLarge) batchSize = Math.ceil(batch.length / 2);
      else if (mustRestart) {
        found = [];
        revision = chosenRevision;
      } else throw error;
    }
  }
  return found;
}
