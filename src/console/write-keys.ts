/**
 * Writes many keys, for an import, a copy or an undo. It deletes nothing, overwrites nothing that has changed
 * since the plan was made, and never turns a leased key into a permanent one.
 */
import { txn } from "../client/methods/kv.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import { fromBinaryKey } from "../lib/binary-key.ts";
import type { KeyAndValue } from "../provision/file/key-list.ts";
import { call } from "./api.ts";
import { readLeases } from "./leases.ts";
import { writeAndVerify } from "./outcome.ts";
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

/**
 * Compares `keys` with the store. A key that has a lease in the store keeps it. Any other gets its own.
 * @param areAbsent The caller has just seen that none of the keys exists.
 */
export async function planWrites(
  keys: readonly KeyAndValue[],
  onBatch = () => {},
  areAbsent = false,
): Promise<WritePlan> {
  const existing = await findExisting(areAbsent ? [] : keys, onBatch);
  const writes = keys.flatMap(({ key, value, lease = 0n }) => {
    const now = existing.get(key);
    return now?.isSame ? [] : { key, value, lease: now?.lease || lease, modRevision: now?.modRevision ?? 0 };
  });

  const ids = new Set(writes.map(({ lease }) => lease));
  ids.delete(0n);
  const usable = new Set([0n, ...(await readLeases([...ids])).map(({ id }) => id)]);
  const possible = writes.filter(({ lease }) => usable.has(lease));
  return {
    absent: possible.filter(({ modRevision }) => modRevision === 0),
    different: possible.filter(({ modRevision }) => modRevision !== 0),
    sameCount: keys.length - writes.length,
    leaseEnded: writes.filter(({ lease }) => !usable.has(lease)).map(({ key }) => key),
  };
}

/** Stays safely below the server's 1.5 MiB request limit. */
const bytesPerTxn = 500_000;

export type SkipReason = "changed" | "leaseEnded" | "leaseDenied" | "tooLarge";

/** Writes keys in batches, and records what became of each. */
export class KeyWriter {
  readonly written = new Set<string>();
  readonly skipped = new Map<string, SkipReason>();

  /**
   * Writes those of `writes` that no earlier call has written or skipped, so a failed call can be repeated.
   * `onBatch` is called before each transaction, and may throw to stop.
   */
  async write(writes: readonly Write[], onBatch = () => {}): Promise<void> {
    const left = writes.filter(({ key }) => !this.written.has(key) && !this.skipped.has(key));

    for (let at = 0; at < left.length;) {
      const batch = firstBatch(left.slice(at, at + keysPerTxn));
      await this.#writeOrSplit(batch, onBatch);
      at += batch.length;
    }
  }

  /** One key can fail the entire transaction, and would then block all later keys at each repetition. */
  async #writeOrSplit(batch: readonly Write[], onBatch: () => void): Promise<void> {
    onBatch();
    try {
      await writeAndVerify(
        () => this.#writeBatch(batch),
        // The puts are conditional, so the repetition finds those that were applied, and makes the others.
        () => this.#writeBatch(batch).then(() => true),
      );
    } catch (error) {
      const reason = skipReasonOf(error, batch);
      if (reason === undefined) throw error;
      if (batch.length === 1) {
        this.skipped.set(batch[0]!.key, reason);
        return;
      }

      const half = Math.ceil(batch.length / 2);
      await this.#writeOrSplit(batch.slice(0, half), onBatch);
      await this.#writeOrSplit(batch.slice(half), onBatch);
    }
  }

  async #writeBatch(batch: readonly Write[]): Promise<void> {
    const { responses } = await call(txn, { success: batch.map(putIfUnchanged) });
    const changed: Write[] = [];
    for (const [at, write] of batch.entries()) {
      if (responses[at]!.response_txn!.succeeded) this.written.add(write.key);
      else changed.push(write);
    }

    // The change may be this write itself, from a request whose response was lost.
    const existing = await findExisting(changed);
    for (const { key, lease } of changed) {
      const now = existing.get(key);
      const isWritten = now?.isSame && now.lease === lease;
      if (isWritten) this.written.add(key);
      else this.skipped.set(key, "changed");
    }
  }
}

/** Returns undefined unless the server has rejected `batch` for a reason that may concern only one key. */
function skipReasonOf(error: unknown, batch: readonly Write[]): SkipReason | undefined {
  if (hasReason(error, "leaseNotFound")) return "leaseEnded";
  if (hasReason(error, "requestTooLarge", "tooManyOps")) return "tooLarge";

  // Attaching a key to a lease requires permission to write all keys of that lease.
  const hasLease = batch.some(({ lease }) => lease !== 0n);
  return hasLease && hasReason(error, "permissionDenied") ? "leaseDenied" : undefined;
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
