/**
 * Lets a put with a TTL in an embedded store wait for one sync: it follows its grant at once, and the lease
 * that it replaces is revoked with a later write. See state/lease/DESIGN.md.
 */
import type { PutRequest, PutResponse } from "../../codec/kv.ts";
import { belongsToKey } from "../../codec/lease-id.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { Done } from "../../state/apply/proposal.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { MvccStore } from "../../state/mvcc/store.ts";
import { put } from "../../state/requests/kv/put.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { LeaseManager } from "./lease-manager.ts";

export interface KeyLeasesOptions {
  readonly lessor: Pick<Lessor, "has" | "isPrimary" | "shorten">;
  /** Returns the current store. */
  readonly store: () => Pick<MvccStore, "keysOfLease">;
  readonly scheduler: Pick<CooperativeScheduler, "toPromise">;
  readonly manager: Pick<LeaseManager, "nowMs" | "expire">;
  readonly hasPeers: () => boolean;
}

export class KeyLeases {
  readonly #options: KeyLeasesOptions;
  /** The number of pending proposals that grant each ID. */
  readonly #pendingGrants = new Map<LeaseId, number>();
  /** The leases that `retire` has let expire, and whose revocation has not been requested here. */
  readonly #retired = new Set<LeaseId>();
  #lastRevocations = Promise.resolve();
  /** The leases that the replayed puts have replaced. Undefined after the start. */
  #replayed: Set<LeaseId> | undefined = new Set();

  constructor(options: KeyLeasesOptions) {
    this.#options = options;
  }

  /** Whether this member knows of every grant in the log. */
  get #seesAllGrants(): boolean {
    const { lessor, hasPeers } = this.#options;
    return lessor.isPrimary && !hasPeers();
  }

  /** Whether a grant of `id` that is proposed now would certainly be the first. */
  isUnused(id: LeaseId): boolean {
    return this.#seesAllGrants && !this.#options.lessor.has(id) && !this.#pendingGrants.has(id);
  }

  /** Call before every proposal of a grant. Call the result when the proposal has completed. */
  granting(id: LeaseId): () => void {
    const grants = this.#pendingGrants;
    grants.set(id, (grants.get(id) ?? 0) + 1);

    return () => {
      const remaining = grants.get(id)! - 1;
      if (remaining === 0) grants.delete(id);
      else grants.set(id, remaining);
    };
  }

  /**
   * Lets a lease expire now, unless it has keys. `revokeRetired` or the leader's next poll revokes it. Never
   * rejects, because a lease that remains still expires after its TTL.
   */
  async retire(id: LeaseId): Promise<void> {
    const { lessor, store, scheduler, manager } = this.#options;
    const keys = await scheduler.toPromise(store().keysOfLease(id)).catch(() => undefined);
    if (keys?.length !== 0 || !lessor.has(id)) return;

    lessor.shorten(id, manager.nowMs());
    this.#retired.add(id);
  }

  /** Proposes the revocations at once, and resolves when they and all earlier ones have ended. */
  revokeRetired(): Promise<void> {
    if (this.#retired.size === 0) return this.#lastRevocations;

    const ids = [...this.#retired];
    this.#retired.clear();
    if (this.#seesAllGrants) this.#lastRevocations = this.#options.manager.expire(ids);
    return this.#lastRevocations;
  }

  /** Call when the revocation of a lease has been applied. Its ID may then be granted again. */
  revoked(id: LeaseId): void {
    this.#retired.delete(id);
    this.#replayed?.delete(id);
  }

  /** @see ApplyContext.onReplay. The previous run may have ended before it revoked what a put replaced. */
  replaying({ kind, request }: ProposedRequest): Done | undefined {
    const replayed = this.#replayed;
    if (kind !== put || replayed === undefined || this.#options.hasPeers()) return undefined;

    const { key, lease } = request as PutRequest;
    if (!belongsToKey(key, lease)) return undefined;

    return (_error, result) => {
      const replaced = replacedLeaseOf(result as PutResponse | undefined);
      if (replaced !== undefined) replayed.add(replaced);
    };
  }

  /** Call when the member has replayed its WAL, and is the leader if it has no peers. */
  async started(): Promise<void> {
    for (const id of this.#replayed ?? []) await this.retire(id);
    this.#replayed = undefined;
    await this.revokeRetired();
  }
}

/** Returns the lease from which a put has taken its key, if a put with a TTL had granted that lease. */
export function replacedLeaseOf(response: PutResponse | undefined): LeaseId | undefined {
  const previous = response?.prevKv;
  return previous && belongsToKey(previous.key, previous.lease) ? previous.lease : undefined;
}
