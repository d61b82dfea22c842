/** Writes the changes of keys in transactions that compare the revisions of the plan. */
import { range, txn } from "../../client/methods/kv.ts";
import { withRepeatable } from "../../client/methods/method.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { displayKey } from "../../lib/binary-text.ts";
import type { ClusterConnection } from "./connection.ts";
import { type KeyChange, newLeaseOf } from "./plan-keys.ts";

export type Batch = readonly KeyChange[];

/** The compares keep a transaction from being applied twice. */
export const guardedTxn = withRepeatable(txn, true);

const modRevisionTarget = 2;

export function transactionOf(batch: Batch) {
  const keys = batch.map(({ key }) => fromBinaryKey(key));
  return {
    compare: batch.map(({ modRevision }, at) => ({
      key: keys[at]!,
      target: modRevisionTarget,
      mod_revision: modRevision,
    })),
    success: batch.map((change, at) => operationOf(change, keys[at]!)),
  };
}

function operationOf(change: KeyChange, key: Uint8Array) {
  const { wanted, isLeased } = change;
  if (wanted === undefined) return { request_delete_range: { key } };

  // Naming a key's own lease would require permission to write all keys of that lease.
  const value = fromBinaryKey(wanted.value);
  return { request_put: { key, value, lease: newLeaseOf(change) ?? 0n, ignore_lease: isLeased } };
}

/** Another client has changed a key of a transaction. */
export class ConflictError extends Error {
  /** Whether an earlier attempt may have applied the transaction before that change. */
  readonly mayBeApplied: boolean;

  constructor(key: string, mayBeApplied: boolean) {
    super(`another client has changed the key ${displayKey(key)} since it was compared`);
    this.mayBeApplied = mayBeApplied;
  }
}

/** @throws ConflictError, or the error of a call. */
export async function writeBatch(connection: ClusterConnection, batch: Batch): Promise<void> {
  const { succeeded } = await connection.call(guardedTxn, transactionOf(batch));
  if (succeeded) return;

  // The change may be this transaction itself, from an attempt whose response was lost.
  const states = [];
  for (const { key, wanted, modRevision } of batch) {
    const [now] = (await connection.call(range, { key: fromBinaryKey(key) })).kvs;
    const isAsWanted = wanted?.value === (now && toBinaryKey(now.value));
    states.push({ key, isAsWanted, hasChanged: (now?.mod_revision ?? 0n) !== modRevision });
  }
  if (states.every(({ isAsWanted }) => isAsWanted)) return;

  const changed = states.filter(({ hasChanged }) => hasChanged);
  const culprit = changed.find(({ isAsWanted }) => !isAsWanted) ?? changed[0] ?? states[0]!;
  const mayBeApplied = changed.length === batch.length && changed.some(({ isAsWanted }) => isAsWanted);
  throw new ConflictError(culprit.key, mayBeApplied);
}
