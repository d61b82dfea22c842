/**
 * Stores the IDs of retired leases compactly, where one transaction has retired too many to rewrite their
 * rows. The lists are local to this member, and are never part of the log, snapshots or hashes.
 */

import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { Layers } from "../overlay/layers.ts";
import { readMeta } from "../read/meta.ts";

export const retiredBucket = "etclite_retired";

const idsPerRow = 256;
const idBytes = 8;

export class RetiredLists {
  /** The stored rows, oldest first, which is also the order of the revocations. */
  #rows = new Map<BinaryKey, Uint8Array>();
  #lastNumber = 0;

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** Returns the listed IDs. Their leases may have ended, or have taken a key again. */
  *load(layers: Layers): Steps<LeaseId[]> {
    try {
      this.#rows = yield* readMeta(layers, retiredBucket);
    } catch (error) {
      // No key depends on these rows, so they must not prevent a start.
      if (!(error instanceof BackendCorruptError)) throw error;
    }

    const ids: LeaseId[] = [];
    for (const [key, row] of this.#rows) {
      this.#lastNumber = Math.max(this.#lastNumber, Number(key));
      ids.push(...[...idsOf(row)].reverse());
      yield;
    }
    return ids;
  }

  *add(layers: Layers, ids: readonly LeaseId[]): Steps<void> {
    for (let at = 0; at < ids.length; at += idsPerRow) {
      const key = String(++this.#lastNumber).padStart(16, "0");
      const value = rowOf(ids.slice(at, at + idsPerRow));
      this.#rows.set(key, value);
      layers.active.setMeta({ bucket: retiredBucket, key, value });
      yield;
    }
  }

  /** Deletes the oldest row if none of its leases awaits its revocation any more. */
  prune(layers: Layers, isRetired: (id: LeaseId) => boolean): void {
    const [oldest] = this.#rows;
    if (oldest === undefined) return;

    // Its first ID is revoked last, and so usually decides.
    const [key, row] = oldest;
    for (const id of idsOf(row)) if (isRetired(id)) return;

    this.#rows.delete(key);
    layers.active.setMeta({ bucket: retiredBucket, key, value: undefined });
  }
}

/** A row has its IDs in reverse order. */
function rowOf(ids: readonly LeaseId[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(ids.length * idBytes));
  for (const [at, id] of ids.toReversed().entries()) view.setBigInt64(at * idBytes, id);
  return new Uint8Array(view.buffer);
}

function* idsOf(row: Uint8Array): Generator<LeaseId> {
  const view = new DataView(row.buffer, row.byteOffset, row.length);
  for (let at = 0; at + idBytes <= row.length; at += idBytes) yield view.getBigInt64(at) as LeaseId;
}
