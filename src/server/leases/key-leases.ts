/**
 * Lets a put with a TTL in an embedded store wait for one sync: it follows its grant at once, and the lease
 * that it replaces is revoked with a later write. So is the lease of a deleted key. See
 * state/lease/DESIGN.md.
 */
import type { PutRequest, PutResponse, TxnRequest } from "../../codec/kv.ts";
import { belongsToKey } from "../../codec/lease-id.ts";
import { type LeaseId, noLease } from "../../lib/ids.ts";
import type { Done } from "../../state/apply/proposal.ts";
import { leasesOfPuts } from "../../state/auth/permission.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { MvccStore } from "../../state/mvcc/store.ts";
import { put } from "../../state/requests/kv/put.ts";
import { txn } from "../../state/requests/kv/txn.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import { type LeaseManager, revocationsMax } from "./lease-manager.ts";

export interface KeyLeasesOptions {
  readonly lessor: Pick<Lessor, "has" | "isPrimary" | "shorten" | "hasRetired" | "takeRetired">;
  /** Returns the current store. */
  readonly store: () => Pick<MvccStore, "keysOfLease">;
  readonly scheduler: Pick<CooperativeScheduler, "toPromise">;
  readonly manager: Pick<LeaseManager, "nowMs" | "expire">;
  readonly hasPeers: () => boolean;
}

export class KeyLeases {
  readonly #options: KeyLeasesOptions;
  /** The number of pending proposals that grant each ID, or attach a key to it. */
  readonly #pendingUses = new Map<LeaseId, number>();
  /** The leases that `retire` has let expire, and whose revocation has not been requested here. */
  readonly #retired = new Set<LeaseId>();
  #lastRevocations: Promise<unknown> = Promise.resolve();
  /** Whether the leases of deleted keys are being revoked in several batches. */
  #hasBacklog = false;
  /** Resolves when the last of those batches has ended. */
  #lastBatch = Promise.resolve();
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
    return this.#seesAllGrants && !this.#options.lessor.has(id) && !this.#pendingUses.has(id);
  }

  /** Call before every proposal of a grant. Call the result when the proposal has completed. */
  granting(id: LeaseId): () => void {
    this.#countUse(id, 1);
    return () => this.#countUse(id, -1);
  }

  /**
   * Call before every proposal, and use the result in place of `done`. No revocation then deletes a key that
   * the request attaches to a retired lease: either it precedes the request, or it waits for its outcome.
   */
  proposing<Result>(request: ProposedRequest, done: ProposalDone<Result>): ProposalDone<Result> {
    void this.revokeRetired();

    const ids = attachedLeasesOf(request);
    if (ids.length === 0) return done;

    for (const id of ids) this.#countUse(id, 1);
    return (error, result) => {
      for (const id of ids) this.#countUse(id, -1);
      done(error, result);
    };
  }

  #countUse(id: LeaseId, change: number): void {
    const count = (this.#pendingUses.get(id) ?? 0) + change;
    if (count === 0) this.#pendingUses.delete(id);
    else this.#pendingUses.set(id, count);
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

  /**
   * Proposes the revocations at once, and resolves when they and all earlier ones have ended. After a large
   * deletion, that covers one batch: see `revokeAllRetired`.
   */
  revokeRetired(): Promise<unknown> {
    const { lessor, manager } = this.#options;
    if (this.#retired.size > 0) {
      const ids = [...this.#retired];
      this.#retired.clear();
      if (this.#seesAllGrants) this.#track(manager.expire(ids));
    }

    if (lessor.hasRetired && !this.#hasBacklog) this.#lastBatch = this.#revokeVacated();
    return this.#lastRevocations;
  }

  /** Like `revokeRetired`, but waits for all batches, which can take many seconds. */
  revokeAllRetired(): Promise<unknown> {
    const proposed = this.revokeRetired();
    return Promise.all([proposed, this.#lastBatch]);
  }

  #track(revocations: Promise<unknown>): void {
    this.#lastRevocations = this.#lastRevocations.then(() => revocations);
  }

  /**
   * Revokes the leases of deleted keys. Until its batch is proposed, a lease is live and can take a key
   * again. After a failure, that batch expires as usual, and the next call continues with the rest.
   */
  async #revokeVacated(): Promise<void> {
    const { lessor, manager } = this.#options;
    for (;;) {
      const ids = lessor.takeRetired(revocationsMax, (id) => !this.#pendingUses.has(id));
      const isLast = ids.length < revocationsMax;
      this.#hasBacklog = !isLast;

      const batch = manager.expire(ids);
      this.#track(batch);

      const isRevoked = await batch;
      if (isLast) return;
      if (!isRevoked) break;
    }
    this.#hasBacklog = false;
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

function attachedLeasesOf({ kind, request }: ProposedRequest): LeaseId[] {
  if (kind === txn) return [...leasesOfPuts(request as TxnRequest)];

  const lease = kind === put ? (request as PutRequest).lease : noLease;
  return lease === noLease ? [] : [lease];
}

/** Returns the lease from which a put has taken its key, if a put with a TTL had granted that lease. */
export function replacedLeaseOf(response: PutResponse | undefined): LeaseId | undefined {
  const previous = response?.prevKv;
  return previous && belongsToKey(previous.key, previous.lease) ? previous.lease : undefined;
}
