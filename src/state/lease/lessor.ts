/**
 * A member's leases. Grants, revocations and checkpoints change replicated state: every member applies them
 * in log order, and each returns the row change for the store. Only the leader tracks deadlines (see
 * `Primary` and DESIGN.md). Only the store knows which keys are attached to a lease.
 *
 * Times are milliseconds on a monotonic clock and are passed in as arguments.
 */

import { errors } from "../../codec/errors/table.ts";
import type { LeaseCheckpoint, LeaseGrantRequest } from "../../codec/lease.ts";
import { belongsToKey } from "../../codec/lease-id.ts";
import { decodeLeaseRow, encodeLeaseRow, leaseIdOfRowKey, leaseRowKey } from "../../codec/lease-row.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { type LeaseId, noLease } from "../../lib/ids.ts";
import { sortInSteps } from "../../lib/sort-in-steps.ts";
import type { Steps } from "../../lib/steps.ts";
import type { BinaryKey, MetaChange } from "../../storage/backend/backend.ts";
import { createLease, type Lease } from "./lease.ts";
import { type DueCheckpoints, type ExpiredLeases, Primary, type PrimaryOptions } from "./primary.ts";

/** The bucket that holds the lease rows. */
export const leaseBucket = "lease";
/** The maximum lease TTL: about 285 years. */
export const maxLeaseTtlSeconds = 9_000_000_000;
/** The interval between checkpoints of a lease with the LeaseCheckpoint feature gate, as in etcd. */
export const leaseCheckpointMs = 300_000;
/** Leases processed between two yields. */
const leasesPerStep = 1000;
/** What the arrays of `list` and of its sort take for one lease. */
const listedLeaseBytes = 64;
/** The remaining TTL in the row of a retired lease: the shortest that a checkpoint can record. */
const retiredTtlSeconds = 1;

export interface LessorOptions extends Partial<PrimaryOptions> {
  /** Shorter TTLs are raised to this value. See `minLeaseTtlSeconds`. */
  readonly minTtlSeconds: number;
}

/**
 * The minimum lease TTL: 1.5 election timeouts, rounded up to whole seconds, so that a lease survives an
 * election.
 */
export function minLeaseTtlSeconds(timing: { heartbeatMs: number; electionTicks: number }): number {
  return Math.ceil((Math.floor((3 * timing.electionTicks) / 2) * timing.heartbeatMs) / 1000);
}

export interface GrantedLease {
  readonly id: LeaseId;
  /** The granted TTL, which may exceed the requested one. */
  readonly ttlSeconds: number;
  readonly row: MetaChange;
}

export type Renewal =
  /**
   * The lease has its full TTL again. If `clearFirst` is set, the log still records a shorter remaining TTL:
   * apply a checkpoint of 0 before responding, or a new leader would expire the lease early.
   */
  | { readonly kind: "renewed"; readonly ttlSeconds: number; readonly clearFirst: boolean }
  /** The deadline has passed. Respond once the lease is revoked ("not found") or leadership is lost. */
  | { readonly kind: "expired" }
  | { readonly kind: "notFound" }
  /** Forward the renewal to the leader. */
  | { readonly kind: "notPrimary" };

export interface TimeToLive {
  readonly grantedTtlSeconds: number;
  /**
   * Whole seconds remaining; 0 if the lease is about to be revoked. Undefined unless this member is the
   * leader.
   */
  readonly remainingSeconds: number | undefined;
}

export class Lessor {
  readonly #minTtlSeconds: number;
  readonly #primaryOptions: PrimaryOptions;
  readonly #leases = new Map<LeaseId, Lease>();
  /** The retired leases that `takeRetired` has not returned yet. */
  readonly #retired = new Set<LeaseId>();
  #primary: Primary | undefined;
  /** The number of promotions so far. */
  #epoch = 0;

  constructor(options: LessorOptions) {
    this.#minTtlSeconds = options.minTtlSeconds;
    this.#primaryOptions = {
      revokesPerSecond: options.revokesPerSecond ?? 1000,
      revokeRetryMs: options.revokeRetryMs ?? 7000,
    };
  }

  get size(): number {
    return this.#leases.size;
  }

  get isPrimary(): boolean {
    return this.#primary !== undefined;
  }

  has(id: LeaseId): boolean {
    return this.#leases.has(id);
  }

  /** Iterates over the lease IDs in no particular order. Leases may come and go in the meantime. */
  ids(): Iterable<LeaseId> {
    return this.#leases.keys();
  }

  /** Returns the IDs of the leases that pass `test`, in no particular order. */
  *find(test: (lease: Readonly<Lease>) => boolean): Steps<LeaseId[]> {
    const ids: LeaseId[] = [];
    let count = 0;
    for (const lease of this.#leases.values()) {
      if (test(lease)) ids.push(lease.id);

      count++;
      if (count % leasesPerStep === 0) yield;
    }
    return ids;
  }

  /**
   * Returns all lease IDs. The leader sorts them by deadline; on other members the order is unspecified.
   * `meter` receives the bytes that the list takes, as it grows.
   */
  *list(meter?: (bytes: number) => void): Steps<LeaseId[]> {
    const primary = this.#primary;
    const ids: LeaseId[] = [];
    const deadlinesMs: number[] = [];
    const positions: number[] = [];
    for (const lease of this.#leases.values()) {
      positions.push(ids.length);
      ids.push(lease.id);
      deadlinesMs.push(primary?.deadlineMs(lease) ?? 0);
      if (ids.length % leasesPerStep !== 0) continue;

      meter?.(leasesPerStep * listedLeaseBytes);
      yield;
    }
    if (primary === undefined) return ids;

    // An object for each lease would take several times the memory of its position.
    const sorted = yield* sortInSteps(positions, (a, b) => deadlinesMs[a]! - deadlinesMs[b]!);
    const sortedIds: LeaseId[] = [];
    for (const position of sorted) {
      sortedIds.push(ids[position]!);
      if (sortedIds.length % leasesPerStep === 0) yield;
    }
    return sortedIds;
  }

  /** Returns the IDs of the leases that have a checkpointed remaining TTL. */
  listCheckpointed(): Steps<LeaseId[]> {
    return this.find(({ remainingTtlSeconds }) => remainingTtlSeconds > 0);
  }

  /** Returns undefined if the lease does not exist. */
  timeToLive(id: LeaseId, nowMs: number): TimeToLive | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const deadlineMs = this.#primary?.deadlineMs(lease);
    return {
      grantedTtlSeconds: lease.ttlSeconds,
      remainingSeconds:
        deadlineMs === undefined ? undefined : Math.max(0, Math.floor((deadlineMs - nowMs) / 1000)),
    };
  }

  // Replicated operations, called by the applier.

  /** Replaces all leases with the store's rows. The member must not be the leader. */
  *load(rows: Iterable<readonly [key: string, value: Uint8Array]>): Steps<void> {
    this.#primary = undefined;
    this.#leases.clear();
    this.#retired.clear();
    for (const [key, value] of rows) {
      const id = leaseIdOfRowKey(key);
      const row = decodeLeaseRow(value);
      const ttlSeconds = Math.max(row.ttlSeconds, this.#minTtlSeconds);
      const lease = createLease(id, ttlSeconds, Math.max(0, row.remainingTtlSeconds));
      lease.hasUntestedKeys = true;
      this.#leases.set(id, lease);
      if (this.#leases.size % leasesPerStep === 0) yield;
    }
  }

  /**
   * Creates a lease, raising its TTL to the minimum if necessary.
   * @throws EtcdError `leaseNotFound` (for ID 0), `leaseTtlTooLarge` or `leaseExist`.
   */
  grant(request: LeaseGrantRequest, nowMs: number): GrantedLease {
    const { id } = request;
    if (id === noLease) throw errors.leaseNotFound();
    if (request.ttlSeconds > maxLeaseTtlSeconds) throw errors.leaseTtlTooLarge();
    if (this.#leases.has(id)) throw errors.leaseExist();
    const lease = createLease(id, Math.max(request.ttlSeconds, this.#minTtlSeconds), 0);
    this.#leases.set(id, lease);
    this.#primary?.start(lease, nowMs);
    return { id, ttlSeconds: lease.ttlSeconds, row: rowOf(lease) };
  }

  /**
   * Removes a lease. The caller deletes its keys in the same apply.
   * @throws EtcdError `leaseNotFound`.
   */
  revoke(id: LeaseId): MetaChange {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw errors.leaseNotFound();
    this.#leases.delete(id);
    this.#retired.delete(id);
    this.#primary?.untrack(lease);
    return { bucket: leaseBucket, key: leaseRowKey(id), value: undefined };
  }

  /**
   * Records remaining TTLs for future leaders; the current leader's deadlines do not change. A remaining TTL
   * of 0 restores the full TTL. Unknown leases are skipped.
   */
  checkpoint(checkpoints: readonly LeaseCheckpoint[]): MetaChange[] {
    const rows: MetaChange[] = [];
    for (const { id, remainingTtlSeconds } of checkpoints) {
      const lease = this.#leases.get(id);
      if (lease === undefined) continue;
      lease.remainingTtlSeconds = Math.max(0, remainingTtlSeconds);
      // A reset that no renewal has requested may precede the pending checkpoint in the log.
      if (remainingTtlSeconds > 0 || lease.isClearing) lease.isCheckpointPending = false;
      if (lease.remainingTtlSeconds === 0) lease.isClearing = false;
      rows.push(rowOf(lease));
    }
    return rows;
  }

  // The leases of deleted keys, in an embedded store.

  /**
   * Whether a put of `key` with a TTL has granted the lease. After one mismatch, the result stays false for
   * that lease, because each further key would be another chance to mistake an ordinary one.
   */
  testOwnKey(id: LeaseId, key: BinaryKey): boolean {
    const lease = this.#leases.get(id);
    if (lease === undefined || lease.isOrdinary) return false;

    lease.isOrdinary = !belongsToKey(fromBinaryKey(key), id);
    return !lease.isOrdinary;
  }

  /** Whether the lease may have a key that `testOwnKey` has not seen. Only the store can then tell. */
  hasUntestedKeys(id: LeaseId): boolean {
    return this.#leases.get(id)?.hasUntestedKeys ?? false;
  }

  /**
   * Records that the store has no key of the lease except its own. Only the leader does, because any other
   * member may have replaced its store since the read.
   */
  confirmOwnKey(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined && this.isPrimary) lease.hasUntestedKeys = false;
  }

  /**
   * Queues an existing lease without keys for its revocation. If the process ends first, the row makes the
   * lease expire after the next start.
   */
  retire(id: LeaseId): MetaChange {
    this.#retired.add(id);
    return this.#setRemainingTtl(id, retiredTtlSeconds);
  }

  /** Undoes `retire`, because a key was attached to the lease. */
  reinstate(id: LeaseId): MetaChange {
    this.#retired.delete(id);
    return this.#setRemainingTtl(id, 0);
  }

  /**
   * Also true for an ordinary lease that was checkpointed in its last second, which its row does not
   * distinguish. The result must therefore never shorten a lease.
   */
  isRetired(id: LeaseId): boolean {
    return this.#retired.has(id) || this.#leases.get(id)?.remainingTtlSeconds === retiredTtlSeconds;
  }

  /** Whether `takeRetired` may return any lease. */
  get hasRetired(): boolean {
    return this.#primary !== undefined && this.#retired.size > 0;
  }

  /** Removes up to `limit` leases that pass `test` from the queue. The caller must revoke them. */
  takeRetired(limit: number, test: (id: LeaseId) => boolean): LeaseId[] {
    const taken: LeaseId[] = [];
    if (!this.hasRetired) return taken;

    for (const id of this.#retired) {
      if (taken.length === limit) break;
      if (!test(id)) continue;

      this.#retired.delete(id);
      taken.push(id);
    }
    return taken;
  }

  #setRemainingTtl(id: LeaseId, seconds: number): MetaChange {
    const lease = this.#leases.get(id)!;
    lease.remainingTtlSeconds = seconds;
    return rowOf(lease);
  }

  // Leader-only operations.

  /**
   * Starts tracking deadlines. Call it once all entries of earlier terms are applied. Each lease gets its
   * checkpointed or full TTL plus `extendMs` (an election timeout), which gives its owner time to find the
   * new leader. `checkpointMs` is the interval between checkpoints of a lease; by default there are none.
   *
   * With `outageMs`, a lease instead keeps its deadline from the previous promotion, postponed by that time,
   * if that is earlier. Pass it only if no other member can have renewed a lease in between.
   *
   * The promotion takes effect immediately. The returned steps add the leases to the heaps that `expired`
   * reads, and stop early after a demotion.
   */
  promote(
    nowMs: number,
    extendMs: number,
    checkpointMs = Number.POSITIVE_INFINITY,
    outageMs?: number,
  ): Steps<void> {
    const promotion = { nowMs, extendMs, checkpointMs, outageMs };
    const primary = new Primary(this.#primaryOptions, ++this.#epoch, promotion);
    this.#primary = primary;
    return this.#adoptAll(primary);
  }

  *#adoptAll(primary: Primary): Steps<void> {
    let count = 0;
    for (const lease of this.#leases.values()) {
      if (this.#primary !== primary) return;
      primary.adopt(lease);

      count++;
      if (count % leasesPerStep === 0) yield;
    }
  }

  /** Stops tracking deadlines. Leases remain until a leader revokes them. */
  demote(): void {
    this.#primary = undefined;
  }

  /**
   * Resets a lease to its full TTL if this member is the leader and the lease has not expired. `Renewal`
   * describes what the caller must do next.
   */
  renew(id: LeaseId, nowMs: number): Renewal {
    if (this.#primary === undefined) return { kind: "notPrimary" };
    const lease = this.#leases.get(id);
    if (lease === undefined) return { kind: "notFound" };
    if (this.#primary.deadlineMs(lease) <= nowMs) return { kind: "expired" };
    const clearFirst = this.#primary.renew(lease, nowMs);
    return { kind: "renewed", ttlSeconds: lease.ttlSeconds, clearFirst };
  }

  /**
   * Returns up to `limit` expired leases, at a rate of at most `revokesPerSecond`. The caller confirms its
   * leadership and then proposes their revocation. A lease that still exists after `revokeRetryMs` is
   * returned again.
   */
  expired(nowMs: number, limit: number): ExpiredLeases {
    return this.#primary?.expired(nowMs, limit) ?? { leases: [], more: false };
  }

  /**
   * Returns up to `limit` expired leases that `expired` has not returned yet, without its rate limit. It
   * reports each once, and `expired` still returns those that the caller does not revoke.
   */
  findDelayed(nowMs: number, limit: number): ExpiredLeases {
    return this.#primary?.findDelayed(nowMs, limit) ?? { leases: [], more: false };
  }

  /** @see Primary.peekDue */
  peekDue(timeMs: number): Readonly<Lease>[] | undefined {
    return this.#primary?.peekDue(timeMs);
  }

  /** Whether the lease's deadline has passed. Always false unless this member is the leader. */
  isExpired(id: LeaseId, nowMs: number): boolean {
    const lease = this.#leases.get(id);
    if (lease === undefined || this.#primary === undefined) return false;
    return this.#primary.deadlineMs(lease) <= nowMs;
  }

  /** Whether the lease's deadline is later than `timeMs`. Always false unless this member is the leader. */
  outlasts(id: LeaseId, timeMs: number): boolean {
    const lease = this.#leases.get(id);
    if (lease === undefined || this.#primary === undefined) return false;
    return this.#primary.deadlineMs(lease) > timeMs;
  }

  /** Moves the lease's deadline to `deadlineMs`, if that is earlier and this member is the leader. */
  shorten(id: LeaseId, deadlineMs: number): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) this.#primary?.shorten(lease, deadlineMs);
  }

  /**
   * Returns the checkpoints to propose as one LeaseCheckpointRequest. etcd puts at most 1000 in a request.
   */
  dueCheckpoints(nowMs: number, limit: number): DueCheckpoints {
    return this.#primary?.dueCheckpoints(nowMs, limit) ?? { checkpoints: [], more: false };
  }
}

function rowOf(lease: Lease): MetaChange {
  return { bucket: leaseBucket, key: leaseRowKey(lease.id), value: encodeLeaseRow(lease) };
}
