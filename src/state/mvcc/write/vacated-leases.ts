/** Retires the leases that a transaction leaves without their own key. See state/lease/DESIGN.md. */

import { type LeaseId, noLease } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { Layers, LeaseObserver } from "../overlay/layers.ts";
import { leaseKeys } from "../read/lease-keys.ts";
import { ReadView } from "../read/read-view.ts";
import type { OwnLeases } from "../types.ts";
import { RetiredLists } from "./retired-lists.ts";

/**
 * A transaction rewrites the rows of at most this many leases, because each stays in memory while other
 * writes wait. It lists the others in `RetiredLists`.
 */
const rowsMax = 5000;

export class VacatedLeases implements LeaseObserver {
  readonly #leases: OwnLeases;
  readonly #lists = new RetiredLists();
  /** The leases that their own key has left in the transaction in progress. */
  #vacated: LeaseId[] = [];
  /** The retired leases to which that transaction has attached a key. */
  #reused: LeaseId[] = [];

  constructor(leases: OwnLeases) {
    this.#leases = leases;
  }

  /** Whether `update` has any work. */
  get hasChanges(): boolean {
    return this.#vacated.length > 0 || this.#reused.length > 0 || !this.#lists.isEmpty;
  }

  /** Retires the listed leases again. Call it between loading the lessor and the first transaction. */
  *load(layers: Layers): Steps<void> {
    const view = new ReadView(layers, layers.revision);
    for (const id of yield* this.#lists.load(layers)) {
      const isVacant = this.#leases.has(id) && !(yield* mayHaveKeys(view, id));
      if (isVacant) this.#leases.retire(id);
      yield;
    }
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

    if (leases.testOwnKey(from, key)) this.#vacated.push(from);
  }

  /**
   * Must be the last part of the transaction, because a rollback does not undo it, and must precede the
   * commit, so that the rows share a memtable with the deletions.
   */
  *update(layers: Layers): Steps<void> {
    for (const id of this.#reused.splice(0)) layers.active.setMeta(this.#leases.reinstate(id));

    this.#lists.prune(layers, (id) => this.#leases.isRetired(id));

    const view = new ReadView(layers, layers.writeRevision);
    const listed: LeaseId[] = [];
    for (const [at, id] of this.#vacated.splice(0).entries()) {
      if (at > 0) yield;

      // A read per lease would make a large deletion several times slower. This transaction may have attached
      // a key after the lease's own key had left.
      const needsRead = this.#leases.hasUntestedKeys(id) || layers.active.leaseKeys.has(id);
      const isInUse = needsRead && (yield* mayHaveKeys(view, id));
      if (isInUse) continue;

      const row = this.#leases.retire(id);
      if (at < rowsMax) layers.active.setMeta(row);
      else listed.push(id);
    }
    yield* this.#lists.add(layers, listed);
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
