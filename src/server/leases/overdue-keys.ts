/**
 * Keeps the calls of a sole voter from seeing a key whose time of expiry has passed. It revokes all such
 * leases in the background, and first those that a call would see. See state/lease/DESIGN.md.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { RangeRequest } from "../../codec/kv.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { Clock } from "../../lib/clock.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { Steps } from "../../lib/steps.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { BinaryKey } from "../../storage/backend/backend.ts";
import type { ExpiryTimes } from "./expiry-times.ts";

/** What a call reads or changes: a key, a range of keys, or the key of a lease. */
export type Target = Pick<RangeRequest, "key" | "rangeEnd"> | LeaseId;

export interface OverdueKeysOptions {
  readonly lessor: Pick<Lessor, "isPrimary" | "size">;
  readonly expiryTimes: Pick<ExpiryTimes, "mayHaveExpired" | "findExpired" | "visitExpiredAmong">;
  readonly clock: Pick<Clock, "wallMs">;
  readonly scheduler: Pick<CooperativeScheduler, "toPromise">;
  /** Another member may be the leader by now, or have another time. */
  readonly isSoleVoter: () => boolean;
  /** Resolves with the error if the revocation fails. */
  readonly revoke: (id: LeaseId) => Promise<EtcdError | undefined>;
  readonly batchSize: number;
}

interface Overdue {
  readonly id: LeaseId;
  readonly key: BinaryKey;
  /** Set while its revocation is in flight. */
  revoked: Promise<EtcdError | undefined> | undefined;
}

const keysPerStep = 1000;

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
    const { lessor, clock, isSoleVoter, expiryTimes } = this.#options;
    if (lessor.size === 0) return false;

    const second = Math.floor(clock.wallMs() / 1000);
    if (second !== this.#checkedSecond && lessor.isPrimary) {
      this.#checkedSecond = second;
      if (!isSoleVoter()) this.#forget();
      else if (this.#byLease.size > 0 || expiryTimes.mayHaveExpired()) this.#queueSearch();
    }
    return this.#search !== undefined || this.#byLease.size > 0;
  }

  /**
   * Resolves when the keys of `targets` that were overdue at the last `check` are deleted.
   * @throws EtcdError if a revocation fails.
   */
  async remove(targets: readonly Target[]): Promise<void> {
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

  #forget(): void {
    this.#byLease.clear();
    this.#byKey.clear();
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
      this.#revocations ??= this.#revokeAll(this.#byLease.values()).then(() => {
        this.#revocations = undefined;
      });
    });
    this.#search = search;
  }

  readonly #isKnown = (id: LeaseId): boolean => this.#byLease.has(id);

  readonly #add = (id: LeaseId, key: Uint8Array): void => {
    if (this.#isKnown(id)) return;

    const overdue = { id, key: toBinaryKey(key), revoked: undefined };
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

      const found =
        typeof target === "bigint" ? this.#byLease.get(target) : this.#byKey.get(toBinaryKey(target.key));
      if (found) selected.add(found);
    }
    return selected;
  }

  *#selectRange(from: BinaryKey, end: BinaryKey, selected: Set<Overdue>): Steps<void> {
    let count = 0;
    for (const overdue of this.#byLease.values()) {
      if (overdue.key >= from && (end === "\0" || overdue.key < end)) selected.add(overdue);

      count++;
      if (count % keysPerStep === 0) yield;
    }
  }

  /** One batch follows the other, so a client's write waits for at most one. Stops at the first failure. */
  async #revokeAll(keys: Iterable<Overdue>): Promise<EtcdError | undefined> {
    const iterator = keys[Symbol.iterator]();
    for (;;) {
      const batch: Promise<EtcdError | undefined>[] = [];
      while (batch.length < this.#options.batchSize) {
        const { value: overdue } = iterator.next();
        if (overdue === undefined) break;
        batch.push(this.#revoke(overdue));
      }
      if (batch.length === 0) return undefined;

      const error = (await Promise.all(batch)).find(Boolean);
      if (error) return error;
    }
  }

  #revoke(overdue: Overdue): Promise<EtcdError | undefined> {
    overdue.revoked ??= this.#options.revoke(overdue.id).then((error) => {
      if (error) {
        overdue.revoked = undefined;
        return error;
      }

      this.#byLease.delete(overdue.id);
      if (this.#byKey.get(overdue.key) === overdue) this.#byKey.delete(overdue.key);
      return undefined;
    });
    return overdue.revoked;
  }
}
