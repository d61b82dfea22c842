/**
 * Writes many keys, for an import, a copy or an undo. It deletes nothing, overwrites nothing that has changed
 * since the plan was made, and never turns a leased key into a permanent one.
 */
import { txn } from "../client/methods/kv.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import { fromBinaryKey } from "../lib/binary-key.ts";
import { call } from "./api.ts";
import type { KeyAndValue } from "./key-file.ts";
import { readLeases } from "./leases.ts";
import { findExisting, keysPerTxn } from "./selection.ts";
import { unchanged } from "./store.ts";

export interface Write extends KeyAndValue {
  /** 0 for none. */
  readonly lease: bigint;
  /** That of the key when the plan was made; 0 if it did not exist. */
  readonly modRevision: number;
}

export interface WritePlan {
  readonly absent: readonly Write[];
  readonly different: readonly Write[];
  readonly sameCount: number;
  /** The keys that cannot be written, because their lease no longer exists. */
  readonly leaseEnded: readonly string[];
}

/** Compares `keys` with the store. A key that has a lease in the store keeps it. Any other gets its own. */
export async function planWrites(keys: readonly KeyAndValue[]): Promise<WritePlan> {
  const existing = await findExisting(keys);
  const writes = keys.flatMap(({ key, value, lease = 0n }) => {
    const now = existing.get(key);
    return now?.isSame ? [] : { key, value, lease: now?.lease || lease, modRevision: now?.modRevision ?? 0 };
  });

  const { possible, leaseEnded } = await checkLeases(writes);
  return {
    absent: possible.filter(({ modRevision }) => modRevision === 0),
    different: possible.filter(({ modRevision }) => modRevision !== 0),
    sameCount: keys.length - writes.length,
    leaseEnded,
  };
}

async function checkLeases(writes: readonly Write[]): Promise<{ possible: Write[]; leaseEnded: string[] }> {
  const ids = new Set(writes.map(({ lease }) => lease));
  ids.delete(0n);
  const usable = new Set([0n, ...(await readLeases([...ids])).map(({ id }) => id)]);
  return {
    possible: writes.filter(({ lease }) => usable.has(lease)),
    leaseEnded: writes.filter(({ lease }) => !usable.has(lease)).map(({ key }) => key),
  };
}

/** Stays safely below the server's 1.5 MiB request limit. */
const bytesPerTxn = 500_000;

/** Writes keys in batches, and records what became of each. */
export class KeyWriter {
  readonly written = new Set<string>();
  /**
   * The keys that were skipped, because they had changed or their lease had ended since the plan was made.
   */
  readonly changed = new Set<string>();
  readonly leaseEnded = new Set<string>();

  /**
   * Writes those of `writes` that no earlier call has written or skipped, so a failed call can be repeated.
   * `onBatch` is called before each transaction, and may throw to stop.
   */
  async write(writes: readonly Write[], onBatch = () => {}): Promise<void> {
    const outcomes = [this.written, this.changed, this.leaseEnded];
    const left = writes.filter(({ key }) => !outcomes.some((keys) => keys.has(key)));

    for (let at = 0; at < left.length; ) {
      const batch = firstBatch(left.slice(at, at + keysPerTxn));
      onBatch();
      await this.#writeBatch(batch);
      at += batch.length;
    }
  }

  async #writeBatch(batch: readonly Write[]): Promise<void> {
    try {
      const { responses } = await call(txn, { success: batch.map(putIfUnchanged) });
      for (const [at, { key }] of batch.entries()) {
        const outcome = responses[at]!.response_txn!.succeeded ? this.written : this.changed;
        outcome.add(key);
      }
    } catch (error) {
      if (!hasReason(error, "leaseNotFound")) throw error;

      // One missing lease fails the entire transaction.
      const { possible, leaseEnded } = await checkLeases(batch);
      if (leaseEnded.length === 0) throw error;
      for (const key of leaseEnded) this.leaseEnded.add(key);
      await this.#writeBatch(possible);
    }
  }
}

/** Each key has its own transaction, so that one that has changed does not hold up the others. */
const putIfUnchanged = ({ key, value, lease, modRevision }: Write) => ({
  request_txn: {
    compare: [unchanged(key, modRevision)],
    success: [{ request_put: { key: fromBinaryKey(key), value: fromBinaryKey(value), lease } }],
  },
});

/** Returns as many of the first writes as fit into a request, and at least one. */
function firstBatch(writes: readonly Write[]): readonly Write[] {
  let bytes = 0;
  for (const [at, { key, value }] of writes.entries()) {
    // The key is also in the comparison.
    bytes += 2 * key.length + value.length;
    if (at > 0 && bytes > bytesPerTxn) return writes.slice(0, at);
  }
  return writes;
}
