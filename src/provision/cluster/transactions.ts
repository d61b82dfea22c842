/** Writes the changes of keys in transactions that compare the revisions of the plan. */
import { put, txn } from "../../client/methods/kv.ts";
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
  return change.wanted === undefined
    ? { request_delete_range: { key } }
    : { request_put: putOf(change, key) };
}

/** `change` must be a write. */
export function putOf(change: KeyChange, key: Uint8Array = fromBinaryKey(change.key)) {
  // Naming a key's own lease would require permission to write all keys of that lease.
  const value = fromBinaryKey(change.wanted!.value);
  return { key, value, lease: newLeaseOf(change) ?? 0n, ignore_lease: change.isLeased };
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

/**
 * A key that already is as wanted is no conflict: another client has made the same change, or an attempt
 * whose response was lost.
 * @throws ConflictError, or the error of a call.
 */
export async function writeBatch(connection: ClusterConnection, batch: Batch): Promise<void> {
  if (batch[0]?.isPlainPut) return putPlainly(connection, batch[0]);

  for (let pending = batch; pending.length > 0;) {
    const { succeeded } = await connection.call(guardedTxn, transactionOf(pending));
    if (succeeded) return;

    // Without progress, a key has been created and deleted again, which could go on for ever.
    const rest = await stillPending(connection, pending);
    if (rest.length === pending.length) throw new ConflictError(rest[0]!.key, false);
    pending = rest;
  }
}

/** The read only shortens the time in which another client's write would be lost. */
async function putPlainly(connection: ClusterConnection, change: KeyChange): Promise<void> {
  const pending = await stillPending(connection, [change]);
  if (pending.length > 0) await connection.call(put, putOf(change));
}

/**
 * Returns the changes that the cluster lacks.
 * @throws ConflictError if a key differs from both the plan and the file.
 */
async function stillPending(connection: ClusterConnection, batch: Batch): Promise<Batch> {
  const success = batch.map(({ key, wanted }) => ({
    request_range: { key: fromBinaryKey(key), keys_only: wanted === undefined },
  }));
  const { responses } = await connection.call(guardedTxn, { success });

  const states = batch.map((change, at) => {
    const [now] = responses[at]!.response_range!.kvs;
    const isAsWanted = change.wanted?.value === (now && toBinaryKey(now.value));
    return { change, isAsWanted, hasChanged: (now?.mod_revision ?? 0n) !== change.modRevision };
  });

  const pending = states.filter(({ isAsWanted }) => !isAsWanted);
  const culprit = pending.find(({ hasChanged }) => hasChanged);
  if (culprit === undefined) return pending.map(({ change }) => change);

  const mayBeApplied = pending.length < batch.length && states.every(({ hasChanged }) => hasChanged);
  throw new ConflictError(culprit.change.key, mayBeApplied);
}
