/** Retires the leases that a transaction leaves without their own key. See state/lease/DESIGN.md. */

import { type LeaseId, noLease } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { Layers, LeaseObserver } from "../overlay/layers.ts";
import { leaseKeys } from "../read/lease-keys.ts";
import { ReadView } from "../read/read-view.ts";
import type { OwnLeases } from "../types.ts";

/**
 * A transaction retires at most this many leases, and leaves the others as ordinary ones. Each holds a row in
 * memory until the commit, while other writes wait.
 */
const vacatedMax = 5000;

export class VacatedLeases implements LeaseObserver {
  readonly #leases: OwnLeases;
  /** The leases that their own key has left in the transaction in progress. */
  #vacated: LeaseId[] = [];
  /** The retired leases to which that transaction has attached a key. */
  #reused: LeaseId[] = [];

  constructor(leases: OwnLeases) {
    this.#leases = leases;
  }

  /** Whether `update` has any work. */
  get hasChanges(): boolean {
    return this.#vacated.length > 0 || this.#reused.length > 0;
  }

  begin(): void {
    if (!this.hasChanges) return;

    // The previous transaction was rolled back.
    this.#vacated = [];
    this.#reused = [];
  }

  keyMoved(key: BinaryKey, from: LeaseId, to: LeaseId): void {
    const leases = this.#leases;
    if (to !== noLease && leases.isRetired(to)) this.#reused.push(to);

    // A put with a TTL revokes the lease that it replaces. A second revocation could hit a later grant.
    const isReplaced = to !== noLease && leases.testOwnKey(to, key);
    if (isReplaced || from === noLease) return;

    const hasCapacity = this.#vacated.length < vacatedMax;
    if (hasCapacity && leases.testOwnKey(from, key)) this.#vacated.push(from);
  }

  /**
   * Must be the last part of the transaction, because a rollback does not undo it, and must precede the
   * commit, so that the rows share a memtable with the deletions.
   */
  *update(layers: Layers): Steps<void> {
    for (const id of this.#reused.splice(0)) layers.active.setMeta(this.#leases.reinstate(id));

    const view = new ReadView(layers, layers.writeRevision);
    for (const [at, id] of this.#vacated.splice(0).entries()) {
      if (at > 0) yield;

      // A read per lease would make a large deletion several times slower. This transaction may have attached
      // a key after the lease's own key had left.
      const needsRead = this.#leases.hasUntestedKeys(id) || layers.active.leaseKeys.has(id);
      const isInUse = needsRead && (yield* mayHaveKeys(view, id));
      if (!isInUse) layers.active.setMeta(this.#leases.retire(id));
    }
  }
}

function* mayHaveKeys(view: ReadView, lease: LeaseId): Steps<boolean> {
  try {
    for (const keys of leaseKeys(view, lease)) {
      if (keys !== undefined) return true;
      yield;
    }
    return false;
  } catch (error) {
    // The entry does not depend on this read, so it must not fail.
    if (error instanceof BackendCorruptError) return true;
    throw error;
  }
}
