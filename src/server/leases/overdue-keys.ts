/**
 * Keeps the calls of a member from seeing a key whose time of expiry has passed on its clock. It has the
 * leader revoke all such leases in the background, and first those that a call would see. See
 * state/lease/DESIGN.md.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { RangeRequest } from "../../codec/kv.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { Clock } from "../../lib/clock.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { Steps } from "../../lib/steps.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { BinaryKey } from "../../storage/backend/backend.ts";
import type { ExpiryTimes } from "./expiry-times.ts";

/** What a call reads or changes: a key, a range of keys, or the key of a lease. */
export type Target = Pick<RangeRequest, "key" | "rangeEnd"> | LeaseId;

export interface CallTargets {
  readonly targets: readonly Target[];
  /** Whether the call is served without a leader. */
  readonly isSerializable: boolean;
}

export interface OverdueKeysOptions {
  readonly lessor: Pick<Lessor, "has" | "size">;
  readonly expiryTimes: Pick<ExpiryTimes, "mayHaveExpired" | "findExpired" | "visitExpiredAmong">;
  readonly clock: Pick<Clock, "wallMs" | "after">;
  readonly scheduler: Pick<CooperativeScheduler, "toPromise">;
  /** Whether the member has peers, and knows no leader. */
  readonly isLeaderless: () => boolean;
  /** @see LeaseCalls.revokeOverdue */
  readonly revoke: (ids: readonly LeaseId[]) => Promise<undefined>;
  readonly batchSize: number;
}

interface Overdue {
  readonly id: LeaseId;
  readonly key: BinaryKey;
  /** Set while its revocation is in flight. */
  revoked: Promise<EtcdError | undefined> | undefined;
  /** Whether the leader has kept the lease, because its clock is behind, or because it is an older server. */
  isDeclined: boolean;
}

const keysPerStep = 1000;
const leaderCheckMs = 100;

const isRange = (target: Target): boolean => typeof target !== "bigint" && target.rangeEnd.length > 0;

export class OverdueKeys {
  readonly #options: OverdueKeysOptions;
  readonly #byLease = new Map<LeaseId, Overdue>();
  readonly #byKey = new Map<BinaryKey, Overdue>();
  /** The wall clock's second at the last check. Times of expiry are whole seconds, so one check covers it. */
  #checkedSecond: number | undefined;
  /** The latest search, until it has ended. */
  #search: Promise<void> | undefined;
  #isSearchQueued = false;
  /** Set while the background revocations run. */
  #revocations: Promise<void> | undefined;

  constructor(options: OverdueKeysOptions) {
    this.#options = options;
  }

  /** Whether a call must use `remove` first. It usually only reads the wall clock. */
  check(): boolean {
    const { lessor, clock, expiryTimes } = this.#options;
    if (lessor.size === 0) return false;

    const second = Math.floor(clock.wallMs() / 1000);
    if (second !== this.#checkedSecond) {
      this.#checkedSecond = second;
      if (this.#byLease.size > 0 || expiryTimes.mayHaveExpired()) this.#queueSearch();
    }
    return this.#search !== undefined || this.#byLease.size > 0;
  }

  /**
   * Resolves when the leader has decided about the keys of a call that were overdue at the last `check`.
   * Returns undefined if the call need not wait.
   * @throws EtcdError if a revocation fails.
   */
  remove({ targets, isSerializable }: CallTargets): Promise<void> | undefined {
    const mayBeOverdue = (target: Target) =>
      this.#search !== undefined || isRange(target) || this.#overdueOf(target) !== undefined;
    if (!targets.some(mayBeOverdue)) return undefined;
    if (!isSerializable) return this.#remove(targets);

    return this.#options.isLeaderless() ? undefined : this.#whileLed(this.#remove(targets));
  }

  /** Call when a lease no longer exists. */
  forget(id: LeaseId): void {
    const overdue = this.#byLease.get(id);
    if (overdue === undefined) return;

    this.#byLease.delete(id);
    if (this.#byKey.get(overdue.key) === overdue) this.#byKey.delete(overdue.key);
  }

  /** Waits for `work`, unless the member loses its leader first. */
  async #whileLed(work: Promise<void>): Promise<void> {
    const { clock, isLeaderless } = this.#options;
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    const ended = work.then(end, end);

    while (!isOver && !isLeaderless()) await waitAtMost(clock, leaderCheckMs, ended);
    if (!isLeaderless()) await work;
  }

  async #remove(targets: readonly Target[]): Promise<void> {
    const { scheduler, expiryTimes } = this.#options;
    if (targets.some(isRange)) await this.#search;
    else if (this.#search !== undefined) {
      // A search of many leases takes seconds, and single keys can be looked up.
      const subjects = targets.map((target) => (typeof target === "bigint" ? target : target.key));
      await scheduler.toPromise(expiryTimes.visitExpiredAmong(subjects, this.#isKnown, this.#add));
    }

    const error = await this.#revokeAll(await scheduler.toPromise(this.#select(targets)));
    if (error) throw error;
  }

  /** Resolves when the overdue keys are known, with a promise for the end of their revocations. */
  async search(): Promise<{ revoked: Promise<void> | undefined }> {
    this.#checkedSecond = undefined;
    this.check();
    await this.#search;
    return { revoked: this.#revocations };
  }

  /** A search that is running has read an earlier time, so another follows it. */
  #queueSearch(): void {
    if (this.#isSearchQueued) return;
    this.#isSearchQueued = true;

    const search = Promise.resolve(this.#search).then(async () => {
      this.#isSearchQueued = false;
      await this.#options.expiryTimes.findExpired(this.#isKnown, this.#add);
      if (this.#search === search) this.#search = undefined;

      // After a failure, the next search starts them again.
      this.#revocations ??= this.#revokeAll(this.#unaskedKeys()).then(() => {
        this.#revocations = undefined;
      });
    });
    this.#search = search;
  }

  readonly #isKnown = (id: LeaseId): boolean => this.#byLease.has(id);

  readonly #add = (id: LeaseId, key: Uint8Array): void => {
    if (this.#isKnown(id)) return;

    const overdue = { id, key: toBinaryKey(key), revoked: undefined, isDeclined: false };
    this.#byLease.set(id, overdue);
    this.#byKey.set(overdue.key, overdue);
  };

  *#select(targets: readonly Target[]): Steps<Set<Overdue>> {
    const selected = new Set<Overdue>();
    for (const target of targets) {
      if (typeof target !== "bigint" && target.rangeEnd.length > 0) {
        yield* this.#selectRange(toBinaryKey(target.key), toBinaryKey(target.rangeEnd), selected);
        continue;
      }

      const found = this.#overdueOf(target);
      if (found) selected.add(found);
    }
    return selected;
  }

  /** For a target that is not a range. */
  #overdueOf(target: Target): Overdue | undefined {
    return typeof target === "bigint" ? this.#byLease.get(target) : this.#byKey.get(toBinaryKey(target.key));
  }

  *#selectRange(from: BinaryKey, end: BinaryKey, selected: Set<Overdue>): Steps<void> {
    let count = 0;
    for (const overdue of this.#byLease.values()) {
      if (overdue.key >= from && (end === "\0" || overdue.key < end)) selected.add(overdue);

      count++;
      if (count % keysPerStep === 0) yield;
    }
  }

  /** The leader revokes the others in its own time, unless a call asks again. */
  *#unaskedKeys(): Generator<Overdue> {
    for (const overdue of this.#byLease.values()) {
      // A snapshot removes leases without a revocation.
      if (!this.#options.lessor.has(overdue.id)) this.forget(overdue.id);
      else if (!overdue.isDeclined) yield overdue;
    }
  }

  /** One batch follows the other, so a client's write waits for at most one. Stops at the first failure. */
  async #revokeAll(keys: Iterable<Overdue>): Promise<EtcdError | undefined> {
    const iterator = keys[Symbol.iterator]();
    for (;;) {
      const batch: Overdue[] = [];
      while (batch.length < this.#options.batchSize) {
        const { value: overdue } = iterator.next();
        if (overdue === undefined) break;
        batch.push(overdue);
      }
      if (batch.length === 0) return undefined;

      this.#revoke(batch.filter(({ id, revoked }) => revoked === undefined && this.#isKnown(id)));
      const error = (await Promise.all(new Set(batch.map(({ revoked }) => revoked)))).find(Boolean);
      if (error) return error;
    }
  }

  #revoke(batch: readonly Overdue[]): void {
    if (batch.length === 0) return;

    const settle = (error: EtcdError | undefined) => {
      for (const overdue of batch) {
        overdue.revoked = undefined;
        overdue.isDeclined = error === undefined;
      }
      return error;
    };
    const revoked = this.#options.revoke(batch.map(({ id }) => id)).then(settle, settle);
    for (const overdue of batch) overdue.revoked = revoked;
  }
}
