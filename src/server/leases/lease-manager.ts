/**
 * Lease timing on the leader: revokes expired leases, checkpoints remaining TTLs and renews leases. These
 * proposals are never forwarded to another leader, because this member's deadlines are valid only while it is
 * the leader. A leader that was paused would otherwise revoke leases that its successor keeps alive (etcd
 * issue 15247).
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { encodeLeaseId } from "../../codec/lease.ts";
import type { Clock } from "../../lib/clock.ts";
import { type LeaseId, noLease } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { forEachYielding } from "../../lib/yielding-queue.ts";
import { electionTimeoutMs, type ReplicatedLog, type Timing } from "../../replication/log.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import { checkpointRequest } from "../../state/requests/lease/lease-checkpoint.ts";
import { leaseRevoke } from "../../state/requests/lease/lease-revoke.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { Authentication } from "../auth/authentication.ts";
import type { Proposer } from "../propose/proposer.ts";
import type { EtcdServerSettings } from "../server-options.ts";
import type { CommittedRevocations } from "./committed-revocations.ts";
import { ExpiryTimes, type ExpiryTimesOptions } from "./expiry-times.ts";
import { LeaseClock } from "./lease-clock.ts";
import { OverdueKeys, type OverdueKeysOptions } from "./overdue-keys.ts";

/** Interval between checks for expired leases and due checkpoints. */
const pollIntervalMs = 500;
/**
 * No further expired leases are fetched while this many revocations are in flight. The lessor also limits the
 * rate.
 */
export const revocationsMax = 512;
/** The revocations in flight that are exempt from the rate limit. The rest is left to the other leases. */
const exemptRevocationsMax = revocationsMax / 2;
/** Checkpoints in one log entry, as in etcd. */
const checkpointsPerEntry = 1000;
/** Maximum number of renewals that wait for the revocation of an expired lease. */
const revocationWaitersMax = 100_000;
/** How long `revokeOverdue` lets a start wait for the revocations. */
const overdueWaitMsMax = 2000;

export interface LeaseManagerOptions {
  readonly lessor: Lessor;
  readonly store: ExpiryTimesOptions["store"];
  readonly clock: Clock;
  readonly settings: Timing & Pick<EtcdServerSettings, "leaseCheckpointMs" | "hasExpiryTimes">;
  readonly metrics: Pick<ServerMetrics, "leasesExpired" | "leasesRenewed">;
  readonly log: Pick<ReplicatedLog, "verifyLeader" | "stalledMs" | "stallsBlockReads">;
  readonly revocations: CommittedRevocations;
  readonly logger: Logger;
  readonly proposer: Pick<Proposer, "proposeHere">;
  readonly auth: Pick<Authentication, "asRoot">;
  readonly scheduler: CooperativeScheduler;
  readonly isLeaderless: OverdueKeysOptions["isLeaderless"];
  readonly revokeOverdue: OverdueKeysOptions["revoke"];
  readonly random64: () => bigint;
  /** Forwards a renewal to the current leader. */
  readonly forwardRenewal: (id: LeaseId, done: KeepAliveDone) => void;
  /** Called on the leader at each check for expired leases. */
  readonly onPoll: () => void;
  readonly onFatal: (error: Error) => void;
}

/** Receives the result of a renewal: the lease's TTL in seconds, or 0 if the lease does not exist. */
export type KeepAliveDone = (error: EtcdError | undefined, ttlSeconds: number) => void;

/** A checkpoint of 0 ("full TTL") that must be applied before the renewals in `waiters` are acknowledged. */
interface CheckpointReset {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  readonly waiters: KeepAliveDone[];
}

export class LeaseManager {
  /** Set in an embedded server. */
  readonly overdueKeys: OverdueKeys | undefined;
  readonly #options: LeaseManagerOptions;
  readonly #clock: LeaseClock;
  readonly #expiryTimes: ExpiryTimes | undefined;
  #nextPollMs = 0;
  #isRevokingDelayed = false;
  #isStopped = false;
  /** Renewals of expired leases. They complete when the lease has been revoked. */
  readonly #revocationWaiters = new Map<LeaseId, KeepAliveDone[]>();
  #revocationWaiterCount = 0;
  /** Expired leases whose revocation is in flight. */
  readonly #revoking = new Set<LeaseId>();
  /** Resets that are not applied yet, at most one per lease. */
  readonly #resets = new Map<LeaseId, CheckpointReset>();
  /** The resets for the next log entry. */
  #resetBatch: CheckpointReset[] = [];

  constructor(options: LeaseManagerOptions) {
    this.#options = options;
    const { clock, settings, log } = options;
    const isLogStalled = () => log.stallsBlockReads === true && log.stalledMs > electionTimeoutMs(settings);
    this.#clock = new LeaseClock({ clock, tickMs: settings.tickMs, isLogStalled });
    if (settings.hasExpiryTimes) {
      const leaseClockMs = () => this.nowMs();
      const slackMs = 2 * electionTimeoutMs(settings);
      const expiryTimes = new ExpiryTimes({ ...options, slackMs, leaseClockMs });
      const revoke = options.revokeOverdue;
      this.#expiryTimes = expiryTimes;
      this.overdueKeys = new OverdueKeys({ ...options, expiryTimes, revoke, batchSize: revocationsMax });
    }
  }

  /** The time to pass to the lessor, in milliseconds: see `LeaseClock`. */
  nowMs(): number {
    return this.#clock.nowMs();
  }

  /**
   * Returns an unused positive lease ID. It is hard to guess, because anyone who knows it can revoke the
   * lease.
   */
  newId(): LeaseId {
    const { lessor, random64 } = this.#options;
    for (;;) {
      const id = BigInt.asUintN(63, random64()) as LeaseId;
      if (id !== noLease && !lessor.has(id)) return id;
    }
  }

  /** @see LogListener.leaderReady */
  promote(outageMs: number | undefined): void {
    const { lessor, settings, scheduler, onFatal } = this.#options;
    scheduler.run(
      lessor.promote(this.nowMs(), electionTimeoutMs(settings), settings.leaseCheckpointMs, outageMs),
      () => {},
      onFatal,
      () => false,
    );
    this.#expiryTimes?.promoted();
  }

  /**
   * Finds the keys whose time of expiry has passed, and resolves when they are deleted, when a revocation has
   * failed, or after `overdueWaitMsMax`.
   */
  async revokeOverdue(): Promise<void> {
    const revoked = (await this.overdueKeys?.search())?.revoked;
    if (revoked) await waitAtMost(this.#options.clock, overdueWaitMsMax, revoked);
  }

  /**
   * Revokes those of `ids` that are past their time of expiry on this member's clock, or past their deadline.
   * Resolves with the error if a revocation fails.
   * @throws EtcdError `notLeader`, or another error if the leadership is not confirmed.
   */
  async revokeOverdueHere(ids: readonly LeaseId[]): Promise<EtcdError | undefined> {
    const { lessor, log, scheduler } = this.#options;
    if (this.#expiryTimes === undefined) return undefined;

    await new Promise<void>((resolve, reject) => log.verifyLeader(resolve, reject, true));
    await scheduler.toPromise(this.#expiryTimes.expireAmong(ids));
    if (!lessor.isPrimary) throw errors.notLeader();

    const error = await this.#revokeBatch(ids);
    if (error?.reason === "notLeader") throw error;
    return error;
  }

  /** Resolves with the leases whose IDs pass `test`. Never settles if the server stops first. */
  find(test: (id: LeaseId) => boolean): Promise<LeaseId[]> {
    const { lessor, scheduler } = this.#options;
    return new Promise((resolve, reject) => {
      scheduler.run(
        lessor.find(({ id }) => test(id)),
        resolve,
        reject,
        () => this.#isStopped,
      );
    });
  }

  /**
   * Lets leases expire now. Resolves with true when they are revoked, and with false if a revocation fails.
   * It does not confirm leadership, so only a sole voter may call it for a reason that depends on time.
   */
  expire(ids: readonly LeaseId[]): Promise<boolean> {
    for (const id of ids) this.#options.lessor.shorten(id, this.nowMs());
    return this.#revokeAll(ids);
  }

  /** Resolves with false at the first failure. The lessor returns the remaining leases as usual. */
  async #revokeAll(ids: readonly LeaseId[]): Promise<boolean> {
    for (let at = 0; at < ids.length; at += revocationsMax) {
      const error = await this.#revokeBatch(ids.slice(at, at + revocationsMax));
      if (error) return false;
    }
    return true;
  }

  /** Resolves with the first error. */
  async #revokeBatch(ids: readonly LeaseId[]): Promise<EtcdError | undefined> {
    const revoke = (id: LeaseId) => new Promise<EtcdError | undefined>((done) => this.#revoke(id, done));
    return (await Promise.all(ids.map(revoke))).find(Boolean);
  }

  demote(): void {
    const { lessor, clock, forwardRenewal } = this.#options;
    if (!lessor.isPrimary) return;
    lessor.demote();
    forEachYielding(this.#takeWaiters(), clock, ({ id, done }) => forwardRenewal(id, done));
  }

  /**
   * Whether a lease can expire here. `LeaseClock` would take a skipped tick for a pause, and extend the
   * lease.
   */
  get needsEveryTick(): boolean {
    const { lessor } = this.#options;
    return lessor.isPrimary && lessor.size > 0;
  }

  /** @see LogListener.tick */
  tick(): void {
    this.#clock.tick();
    const nowMs = this.nowMs();
    const { lessor, revocations } = this.#options;
    if (!lessor.isPrimary) return;

    revocations.scan();

    if (nowMs < this.#nextPollMs) return;
    this.#nextPollMs = nowMs + pollIntervalMs;
    this.#renewWaiting();
    this.#expiryTimes?.poll();
    this.#revokeExpired(nowMs);
    this.#options.onPoll();
    if (this.#expiryTimes && !this.#isRevokingDelayed) void this.#revokeDelayed(this.#expiryTimes);
    this.#checkpoint(nowMs);
  }

  /** Renews a lease, forwarding the request if this member is not the leader. */
  keepAlive(id: LeaseId, done: KeepAliveDone): void {
    const { lessor, forwardRenewal } = this.#options;
    if (!lessor.isPrimary) {
      forwardRenewal(id, done);
      return;
    }
    this.keepAliveHere(id, (error, ttlSeconds) => {
      if (error?.reason === "notLeader") forwardRenewal(id, done);
      else done(error, ttlSeconds);
    });
  }

  /**
   * Renews a lease if this member is the leader, and otherwise fails with `notLeader`. Every renewal waits
   * for a heartbeat round that starts after it arrived. A time-based check would be unsafe: the monotonic
   * clock stops while the host is suspended, and a new leader may have revoked the lease in the meantime.
   */
  keepAliveHere(id: LeaseId, done: KeepAliveDone): void {
    this.#options.log.verifyLeader(
      () => this.#renew(id, done),
      () => done(errors.notLeader(), 0),
      false,
    );
  }

  /** Call when the revocation of a lease has been applied. */
  revoked(id: LeaseId): void {
    this.overdueKeys?.forget(id);
    const expired = this.#revocationWaiters.get(id) ?? [];
    const waiters = expired.concat(this.#resets.get(id)?.waiters ?? []);
    this.#revocationWaiters.delete(id);
    this.#revocationWaiterCount -= expired.length;
    this.#resets.delete(id);
    for (const done of waiters) done(undefined, 0);
  }

  stop(): void {
    this.#isStopped = true;
    this.#expiryTimes?.stop();
    const error = errors.stopped();
    for (const { done } of this.#takeWaiters()) done(error, 0);
  }

  #renew(id: LeaseId, done: KeepAliveDone): void {
    const { lessor, log, revocations } = this.#options;
    const renewal = lessor.renew(id, this.nowMs());
    const mayBeRevoked = renewal.kind === "renewed" && revocations.mayRevoke(id);
    if (renewal.kind !== "notFound" && !mayBeRevoked) {
      this.#complete(id, renewal, done);
      return;
    }

    // The grant or the revocation may be committed but not yet applied here.
    log.verifyLeader(
      () => this.#complete(id, lessor.renew(id, this.nowMs()), done),
      (error) => done(error, 0),
      true,
    );
  }

  #complete(id: LeaseId, renewal: ReturnType<Lessor["renew"]>, done: KeepAliveDone): void {
    switch (renewal.kind) {
      case "renewed":
        this.#options.metrics.leasesRenewed.inc();
        this.#expiryTimes?.renewed(id);
        if (!renewal.clearFirst) done(undefined, renewal.ttlSeconds);
        else this.#resetCheckpoint(id, renewal.ttlSeconds, done);
        return;
      case "expired":
        this.#awaitRevocation(id, done);
        return;
      case "notFound":
        done(undefined, 0);
        return;
      case "notPrimary":
        done(errors.notLeader(), 0);
    }
  }

  /**
   * The log records a shorter remaining TTL than this renewal promises, so a reset must be applied before the
   * response. The resets of one event-loop iteration share a log entry. A renewal may join a reset that is
   * already in flight, because the lessor issues no checkpoint for the lease until that reset is applied.
   */
  #resetCheckpoint(id: LeaseId, ttlSeconds: number, done: KeepAliveDone): void {
    const pending = this.#resets.get(id);
    if (pending) {
      pending.waiters.push(done);
      return;
    }
    const reset = { id, ttlSeconds, waiters: [done] };
    this.#resets.set(id, reset);
    const count = this.#resetBatch.push(reset);
    if (count === checkpointsPerEntry) this.#proposeResets();
    else if (count === 1) this.#options.clock.nextIteration(() => this.#proposeResets());
  }

  /**
   * A renewal that waits for a slow log keeps its lease alive, because its client counts the TTL from the
   * response.
   */
  #renewWaiting(): void {
    const { lessor, clock } = this.#options;
    if (this.#resets.size === 0) return;

    forEachYielding([...this.#resets.keys()], clock, (id) => lessor.renew(id, this.nowMs()));
  }

  #proposeResets(): void {
    const batch = this.#resetBatch;
    if (batch.length === 0) return;
    this.#resetBatch = [];
    const checkpoints = batch.map(({ id }) => ({ id, remainingTtlSeconds: 0 }));
    this.#propose(checkpointRequest(checkpoints), (error) => {
      // Skip the resets whose waiters a revocation or a demotion has already handled.
      const pending = batch.filter((reset) => this.#resets.get(reset.id) === reset);
      for (const { id } of pending) this.#resets.delete(id);
      for (const { waiters, ttlSeconds } of pending) {
        for (const done of waiters) done(error, error ? 0 : ttlSeconds);
      }
    });
  }

  /**
   * The lease is revoked at once instead of at the lessor's rate limit. After a mass expiry it could
   * otherwise wait for minutes, and delay the responses for all live leases on the same stream.
   */
  #awaitRevocation(id: LeaseId, done: KeepAliveDone): void {
    if (this.#revocationWaiterCount >= revocationWaitersMax) {
      done(errors.tooManyRequests(), 0);
      return;
    }
    this.#revocationWaiterCount++;
    const waiters = this.#revocationWaiters.get(id);
    if (waiters) waiters.push(done);
    else this.#revocationWaiters.set(id, [done]);
    this.#startRevocations([id]);
  }

  #takeWaiters(): { id: LeaseId; done: KeepAliveDone }[] {
    const taken = [];
    for (const { id, waiters } of this.#resets.values()) for (const done of waiters) taken.push({ id, done });
    for (const [id, waiters] of this.#revocationWaiters) for (const done of waiters) taken.push({ id, done });
    this.#resets.clear();
    this.#resetBatch = [];
    this.#revocationWaiters.clear();
    this.#revocationWaiterCount = 0;
    return taken;
  }

  #revokeExpired(nowMs: number): void {
    const limit = revocationsMax - this.#revoking.size;
    if (limit <= 0) return;
    const { leases, more } = this.#options.lessor.expired(nowMs, limit);
    if (more) this.#nextPollMs = nowMs;
    this.#startRevocations(leases);
  }

  /**
   * Revokes the leases of keys with a TTL that the rate limit has delayed. One batch follows the other, so a
   * client's write waits for at most one. After a failure, the lessor returns that batch at its usual rate.
   */
  async #revokeDelayed(expiryTimes: ExpiryTimes): Promise<void> {
    const { lessor, log, clock } = this.#options;
    this.#isRevokingDelayed = true;

    while (!this.#isStopped) {
      const { leases, more } = lessor.findDelayed(this.nowMs(), exemptRevocationsMax);
      if (leases.length === 0 && !more) break;

      const exempt = await expiryTimes.selectKeyLeases(leases);
      const isLeader = await new Promise<boolean>((resolve) =>
        log.verifyLeader(
          () => resolve(true),
          () => resolve(false),
          true,
        ),
      );
      if (!isLeader) break;

      const isRevoked = await this.#revokeAll(exempt.filter((id) => !this.#revoking.has(id)));
      if (!isRevoked || !more) break;
      await new Promise<void>((resolve) => clock.nextIteration(resolve));
    }
    this.#isRevokingDelayed = false;
  }

  /**
   * If a revocation fails, the lessor returns the lease again later, provided that this member is still the
   * leader.
   */
  #startRevocations(expired: readonly LeaseId[]): void {
    const { log, logger } = this.#options;
    const ids = expired.filter((id) => !this.#revoking.has(id));
    if (ids.length === 0) return;
    for (const id of ids) this.#revoking.add(id);
    log.verifyLeader(
      () => {
        for (const id of ids) this.#revoke(id);
      },
      (error) => {
        for (const id of ids) this.#revoking.delete(id);
        logger.warn("Ignore the lease revoking request because current member isn't a leader", {
          error: error.message,
        });
      },
      true,
    );
  }

  /** `done` receives the error if the revocation has failed. */
  #revoke(id: LeaseId, done?: (error: EtcdError | undefined) => void): void {
    const { lessor, logger, metrics } = this.#options;
    // Leadership may have been lost and regained, and another leader may have renewed the lease in between.
    if (!lessor.isExpired(id, this.nowMs())) {
      this.#revoking.delete(id);
      done?.(undefined);
      return;
    }

    this.#revoking.add(id);
    this.#propose({ kind: leaseRevoke, request: id, bytes: encodeLeaseId(id) }, (error) => {
      this.#revoking.delete(id);
      if (!error) metrics.leasesExpired.inc();

      const hasFailed = error !== undefined && error.reason !== "leaseNotFound";
      if (hasFailed) {
        logger.warn("failed to revoke lease", { "lease-id": id.toString(16), error: error.message });
      }
      done?.(hasFailed ? error : undefined);
    });
  }

  #checkpoint(nowMs: number): void {
    const { lessor, logger } = this.#options;
    const { checkpoints, more } = lessor.dueCheckpoints(nowMs, checkpointsPerEntry);
    if (more) this.#nextPollMs = nowMs;
    if (checkpoints.length === 0) return;

    this.#propose(checkpointRequest(checkpoints), (error) => {
      if (error) logger.warn("failed to checkpoint leases", { error: error.message });
    });
  }

  /** Fails with `notLeader` unless this member is the leader. */
  #propose(request: ProposedRequest, done: ProposalDone<unknown>): void {
    const { proposer, auth } = this.#options;
    proposer.proposeHere({ ...request, caller: auth.asRoot }, done);
  }
}
