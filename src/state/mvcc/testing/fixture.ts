/** A store on a PlainBackend, with shorthand methods for tests. */
import type { DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest } from "../../../codec/kv.ts";
import type { LeaseId, Revision } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import type { CacheLimits } from "../overlay/layers.ts";
import { MvccStore } from "../store.ts";
import { decodedRange, decodeTxn } from "./decode.ts";
import { PlainBackend } from "./plain-backend.ts";
import { deleteRequest, indexes, putRequest, rangeRequest, term, text, txnRequest } from "./requests.ts";

export function storeFixture(leases: LeaseId[] = [], limits: CacheLimits = {}) {
  const backend = new PlainBackend();
  const store = new MvccStore({ ...limits, backend, leases: { has: (id) => leases.includes(id) } });
  const next = indexes();
  return {
    backend,
    store,
    next,
    put: (key: string, value = "", options: Partial<PutRequest> = {}) =>
      store.applyPut(putRequest(key, value, options), next(), term),
    remove: (key: string, rangeEnd = "", options: Partial<DeleteRangeRequest> = {}) =>
      finish(store.applyDeleteRange(deleteRequest(key, rangeEnd, options), next(), term)),
    range: (key: string, rangeEnd = "", options: Partial<RangeRequest> = {}) =>
      finish(decodedRange(store, rangeRequest(key, rangeEnd, options))),
    txn: (fields: Partial<TxnRequest>) => decodeTxn(finish(store.applyTxn(txnRequest(fields), next(), term))),
    compact: (revision: number) => store.applyCompaction(revision as Revision, next(), term),
    flush: () => {
      const memtable = store.seal();
      if (memtable) {
        backend.writeNow(memtable);
        store.dropSealed();
      }
      return memtable;
    },
  };
}

/** Returns the keys of a response, separated by spaces. */
export function keysOf(result: { readonly kvs: readonly { readonly key: Uint8Array }[] }): string {
  return result.kvs.map((kv) => text(kv.key)).join(" ");
}
