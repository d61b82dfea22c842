/** Schedules the corruption checks and acts on their results. */

import { AlarmType } from "../../codec/gen/services.ts";
import { backoffMs } from "../../lib/backoff.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { MemberId, RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { RepairWantedError } from "../../lib/lost-data-error.ts";
import { linearize, type ReplicatedLog, requestTimeoutMs, type Timing } from "../../replication/log.ts";
import type { AutoSettings } from "../../replication/raft/auto/protocol.ts";
import { formatId } from "../../state/membership/member.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import { alarmChange } from "../../state/requests/alarm/alarm.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import { bytesForRepair } from "../../storage/backend/space.ts";
import type { PeerQueries } from "../peers.ts";
import { CompactHashCheck } from "./compact-hash-check.ts";
import { compareWithPeer, compareWithPeers } from "./compare-with-peer.ts";
import type { CorruptionPolicy } from "./corruption-policy.ts";
import { isUnanimous, outvotedError } from "./heal.ts";
import { initialCheck } from "./initial-check.ts";
import { LearnerCheck } from "./learner-check.ts";
import { decideLeaving, type LeaveDependencies, type Remedies, stepDown, type Verdict } from "./leave.ts";
import { type CheckDependencies, fetchPeerHashes } from "./peer-hashes.ts";
import { periodicCheck } from "./periodic-check.ts";
import { hasOwnBase, obstacleToRepair, type RepairEnvironment } from "./prospects.ts";
import { SkippedPeers } from "./skipped-peers.ts";

export interface CorruptionSettings {
  /** `--corrupt-check-time`; 0 disables the check. */
  readonly checkMs: number;
  /** `--compact-hash-check-time`; 0 unless the CompactHashCheck feature gate is enabled. */
  readonly compactHashCheckMs: number;
}

const scrubIntervalMs = 86_400_000;
/**
 * Delay before the first scrub. It is shorter than the interval, so that hosts that restart daily are
 * scrubbed too.
 */
const firstScrubDelayMs = 3_600_000;
/** A check that could not compare a responding peer is repeated after at most this time. */
const repeatCheckMs = 600_000;
/** Interval between hash comparisons while a CORRUPT alarm blocks all writes. */
const healIntervalMs = 2_000;
/** A corrupt member that has to stay polls its peers less and less often, down to this interval. */
const stayIntervalMaxMs = 60_000;
/**
 * How long a member serves before it repeats a repair that was interrupted twice. A startup probe that never
 * sees it ready would interrupt every one. That of kubeadm runs every 10 s.
 */
const startupProbeMs = 15_000;
/** That time grows up to this, because a liveness probe may interrupt every repair too. */
const interruptedDelayMsMax = 86_400_000;
/**
 * A learner that has not been promoted this long after its start compares itself with the voters, and again
 * at the interval.
 */
const firstLearnerCheckMs = 10_000;
const learnerCheckIntervalMs = 600_000;

export interface CorruptionChecksOptions {
  /** The last index of the log at the start; 0 if this member has joined without data. */
  readonly replayIndex: RaftIndex;
  readonly settings: Timing & {
    readonly corruption?: CorruptionSettings | undefined;
    readonly auto?: Pick<AutoSettings, "mayRejoin"> | undefined;
    readonly isStoreCache?: boolean | undefined;
  };
  readonly machine: StateMachine;
  readonly repair?: RepairEnvironment | undefined;
  readonly log: Pick<ReplicatedLog, "leader" | "isLeader" | "readIndex" | "witness">;
  readonly peers: PeerQueries;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<ServerMetrics, "skippedComparisons">;
  /** Stops the server, so that the recovery can repair it, rejoin or halt. */
  readonly onFatal: (error: Error) => void;
  readonly server: {
    readonly tickTimers: Pick<Clock, "after">;
    readonly corruption: CorruptionPolicy;
    readonly caughtUp: Promise<void>;
    readonly availability: { update(): void };
    readonly maintenance: { moveLeader(to: MemberId): Promise<void> };
    propose(request: ProposedRequest): void;
  };
}

export class CorruptionChecks {
  readonly learners: LearnerCheck;
  /** Whether this member has told its peers that it is about to stop. */
  isLeaving = false;
  readonly #options: CorruptionChecksOptions;
  readonly #check: CheckDependencies;
  readonly #skipped: SkippedPeers;
  readonly #timers = new Set<Timer>();
  /** Set if this member is a learner whose data differs from the voters'. */
  #divergence: Error | undefined;
  /** Why this member stays although it is corrupt, and when it next polls its peers. */
  #stay: { readonly reason: string; readonly sinceMs: number; nextMs: number } | undefined;
  /** When the member may stop for a repair, on the monotonic clock. */
  #repairDueMs = Number.POSITIVE_INFINITY;
  /** Resolves with the first decision not to stop for what the check at the start has found. */
  #firstDecision: PromiseWithResolvers<void> | undefined;
  /** The latest call of `#heal`. */
  #healing = Promise.resolve();
  #stopped = false;

  constructor(options: CorruptionChecksOptions) {
    this.#options = options;
    const { machine, peers, logger, settings, clock } = options;
    const { cluster } = machine;
    const log = logger.at("corruption");
    const timeoutMs = requestTimeoutMs(settings);
    const fetching = { cluster, peers, clock, timeoutMs, logger: log };
    this.#check = {
      localId: cluster.localId,
      logger: log,
      timeoutMs,
      revisions: () => machine.storage.store,
      hashAt: (revision) => machine.scheduler.toPromise(machine.storage.store.hashByRevision(revision)),
      compactionHashes: () => machine.storage.hashes.latestFirst(),
      // A CORRUPT alarm would also stop the member that continues after a split brain.
      fetchPeerHashes: async (revision, effort) =>
        options.log.witness?.hasSplitBrain ? [] : fetchPeerHashes(fetching, revision, effort),
      linearize: () => linearize(options.log),
      raiseAlarm: (id) => this.#raise(id),
    };
    const comparing = { ...this.#check, peers, clock };
    this.learners = new LearnerCheck({
      compare: (peer) => compareWithPeer(comparing, peer),
      clock,
      logger: log,
    });

    this.#skipped = new SkippedPeers(() => options.metrics.skippedComparisons.inc());
    logger.problems?.observe(() => {
      // Only a member that still runs the checks can learn that they succeed again.
      if (!options.log.isLeader && !this.#handlesAlarm) this.#skipped.clear();
      return this.#skipped.faults();
    });
  }

  /**
   * Must be called before serving clients.
   * @throws LostDataError if a copy of the peers' data would fix the mismatch, otherwise BootstrapError.
   */
  async initial(): Promise<void> {
    try {
      await initialCheck(this.#check);
    } catch (error) {
      if (!this.#mayRejoin) throw error;

      const comparison = await compareWithPeers(this.#check, "quick");
      throw outvotedError(this.#check.localId, comparison) ?? error;
    }
  }

  get #mayRejoin(): boolean {
    return this.#options.settings.auto?.mayRejoin === true;
  }

  /**
   * With `--initial-cluster-state auto`, members are compared once a day unless an interval is configured.
   */
  get #intervals(): CorruptionSettings {
    const { corruption, auto } = this.#options.settings;
    const { checkMs = 0, compactHashCheckMs = 0 } = corruption ?? {};
    const defaultMs = auto ? scrubIntervalMs : 0;
    return { checkMs: checkMs || defaultMs, compactHashCheckMs };
  }

  /**
   * Whether this member must not report ready yet, because it may stop for a base. A rolling restart would
   * otherwise go on to the next member, and cost the quorum.
   */
  get delaysReadiness(): boolean {
    return this.#firstDecision !== undefined;
  }

  start(): void {
    const { logger } = this.#check;
    const { checkMs, compactHashCheckMs } = this.#intervals;
    const { auto } = this.#options.settings;

    if (checkMs > 0) {
      logger.info("enabled corruption checking", {
        "local-member-id": formatId(this.#check.localId),
        interval: formatGoDuration(checkMs),
      });
      const firstMs = auto ? Math.min(checkMs, firstScrubDelayMs) : checkMs;
      const delayMs = () => (this.#skipped.hasAny ? Math.min(checkMs, repeatCheckMs) : checkMs);
      this.#every(delayMs, async () => this.#skipped.record(await periodicCheck(this.#check)), { firstMs });
    }

    if (this.#mayStopBeforeReady) this.#firstDecision = Promise.withResolvers();

    if (auto) this.#scheduleScrub();
    this.#scheduleLearnerCheck();
    if (!this.#options.settings.isStoreCache) {
      // The check at the start may have had a finding.
      const isDue = () => this.#isHealingDue();
      this.#every(healIntervalMs, () => this.#healInTurn(), { isDue, firstMs: 0 });
    }

    const compactions = new CompactHashCheck(this.#check);
    if (compactHashCheckMs > 0) this.#every(compactHashCheckMs, () => compactions.run());
  }

  /** A single member serves first, because no rolling restart depends on it. */
  get #mayStopBeforeReady(): boolean {
    const { repair, server, settings } = this.#options;
    const { repairable, isSingleMember } = server.corruption;

    const mayTakeBase = repair !== undefined && !isSingleMember && !settings.isStoreCache;
    return mayTakeBase && repairable !== undefined;
  }

  /**
   * Until this is called, and for `delayMs` afterwards, a member that can serve does not stop for a repair.
   * Resolves when the member may report ready, and never if it stops for a base first. Call it after `start`.
   */
  async allowRepairAfter(delayMs: number): Promise<void> {
    const { clock, server } = this.#options;
    const repeats = server.corruption.interruptedRepairs - 1;
    const delayMsMin = repeats > 0 ? backoffMs(repeats, startupProbeMs, interruptedDelayMsMax) : 0;
    this.#repairDueMs = clock.monotonicMs() + Math.max(delayMs, delayMsMin);
    if (this.#firstDecision === undefined) return;

    void this.#decideBeforeReady();
    return this.#firstDecision.promise;
  }

  /** The peers' reports decide, so the member must first have joined them. */
  async #decideBeforeReady(): Promise<void> {
    await this.#options.server.caughtUp;
    await this.#attempt(
      () => this.#healInTurn(),
      () => this.#repairCause !== undefined,
    );
    if (!this.#stopped) this.#allowReadiness();
  }

  #allowReadiness(): void {
    this.#firstDecision?.resolve();
    this.#firstDecision = undefined;
    this.#options.server.availability.update();
  }

  stop(): void {
    this.#stopped = true;
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  /**
   * Finds latent corruption while the peers are still healthy: a cluster of three cannot recover from two
   * corrupt members.
   */
  #scheduleScrub(): void {
    this.#every(scrubIntervalMs, () => this.#check.hashAt(0), {
      isDue: () => true,
      firstMs: firstScrubDelayMs,
    });
  }

  /**
   * Only data from before this start causes a rejoin. If a fresh copy differs too, another would not help.
   */
  #scheduleLearnerCheck(): void {
    const { machine, replayIndex } = this.#options;
    if (!this.#mayRejoin || replayIndex === 0) return;

    const { cluster } = machine;
    const run = async () => {
      const voters = cluster.members().filter(({ isLearner }) => !isLearner);
      this.#divergence = await this.learners.findDivergence(voters);
    };
    this.#every(learnerCheckIntervalMs, run, {
      isDue: () => cluster.isLearner,
      firstMs: firstLearnerCheckMs,
    });
  }

  /** The corruption for which this member, which can serve without a repair, may stop to try one. */
  get #repairCause(): Error | undefined {
    const { repair, server, clock } = this.#options;
    const isDue = repair !== undefined && clock.monotonicMs() >= this.#repairDueMs;
    return isDue ? server.corruption.repairable : undefined;
  }

  /** The fault in its own data for which this member leaves its cluster, even if it cannot come back. */
  get #finalCause(): Error | undefined {
    const { blocking } = this.#options.server.corruption;
    if (blocking?.state === "lasting") return blocking.error;
    return this.#mayRejoin ? this.#divergence : undefined;
  }

  /** Whether a replicated alarm is active that this member may resolve by comparing hashes. */
  get #handlesAlarm(): boolean {
    return this.#mayRejoin && this.#options.machine.alarms.has(AlarmType.CORRUPT);
  }

  #isHealingDue(): boolean {
    const { server, clock } = this.#options;
    const { corruption } = server;

    const mustLeave = this.#finalCause !== undefined || corruption.blocking !== undefined;
    const mayLeave = this.#repairCause !== undefined || (mustLeave && !corruption.isSingleMember);
    if (!this.#handlesAlarm && !mayLeave) {
      this.#stay = undefined;
      return false;
    }

    return this.#stay === undefined || clock.monotonicMs() >= this.#stay.nextMs;
  }

  /** Two decisions at a time would withdraw each other's announcement. */
  #healInTurn(): Promise<void> {
    const heal = async () => (this.#stopped ? undefined : this.#heal());
    this.#healing = this.#healing.then(heal, heal);
    return this.#healing;
  }

  /**
   * Disarms a replicated alarm once all hashes agree, and stops this member if it is corrupt and the cluster
   * can spare it.
   */
  async #heal(): Promise<void> {
    const { corruption } = this.#options.server;
    const isIntact =
      this.#finalCause === undefined && corruption.lasting === undefined && !corruption.blocking;
    const outvoted = this.#handlesAlarm && isIntact ? await this.#compareUnderAlarm() : undefined;

    const hasStopped = await this.#stopIfPossible(outvoted).catch((error: unknown) => {
      this.#stayFor(messageOf(error));
      return false;
    });
    this.isLeaving &&= hasStopped;
    if (hasStopped) this.stop();
  }

  /** Returns an error if the majority has other data than this member. */
  async #compareUnderAlarm(): Promise<Error | undefined> {
    const comparison = await compareWithPeers(this.#check, "thorough");
    this.#skipped.record(comparison);
    if (isUnanimous(comparison) && this.#options.log.isLeader) this.#disarm();
    return outvotedError(this.#check.localId, comparison);
  }

  /** @throws why the member must stay. */
  async #stopIfPossible(outvoted: Error | undefined): Promise<boolean> {
    const { server, machine, onFatal } = this.#options;
    const { corruption } = server;

    const verdict = corruption.isSingleMember
      ? await this.#decideAlone()
      : await this.#decideInCluster(outvoted);
    if (verdict === undefined || this.#stopped) return false;
    if (verdict.action === "stay") throw new Error(verdict.reason);

    // The disk may have recovered meanwhile.
    const finalCause = verdict.action === "base" ? undefined : (outvoted ?? this.#finalCause);
    const cause = finalCause ?? this.#repairCause;
    if (cause === undefined) return false;

    if (finalCause === undefined) await corruption.recordAttempt();
    const { revision } = machine.storage.store;
    onFatal(finalCause ?? new RepairWantedError(cause.message, revision, !corruption.isSingleMember));
    return true;
  }

  async #decideAlone(): Promise<Verdict | undefined> {
    const { repair, machine } = this.#options;
    const cause = this.#repairCause;
    if (cause === undefined) return undefined;

    const reason = await obstacleToRepair(repair!, machine.storage.backend, cause);
    return reason === undefined ? { action: "base" } : { action: "stay", reason };
  }

  async #decideInCluster(outvoted: Error | undefined): Promise<Verdict | undefined> {
    const { machine, log, peers, repair, server } = this.#options;
    const moveLeader = (to: MemberId) => server.maintenance.moveLeader(to);
    const deps: LeaveDependencies = { cluster: machine.cluster, peers, log, moveLeader };

    // A database that differs from the peers' may stem from a WAL that does too.
    const hasDiverged = outvoted !== undefined || this.#divergence !== undefined;
    const mayTakeBase = this.#repairCause !== undefined && !hasDiverged;
    const mustLeave = (outvoted ?? this.#finalCause) !== undefined;
    const lastResort = this.#lastResortOf(mustLeave);

    // A leader with a corrupt row cannot send the snapshot that a peer may need before this member can stop.
    const { blocking, lasting } = server.corruption;
    if (lastResort !== undefined || blocking || lasting) await stepDown(deps);
    if (!mayTakeBase && lastResort === undefined) return undefined;

    // If reads fail on every member, their storage is more likely to be down than their databases corrupt.
    const hasOwn = async () => !server.corruption.mayBeOutage && hasOwnBase(repair!);

    // A member that must leave accepts no writes now either.
    const { backend } = machine.storage;
    const requireSpace = async () => {
      if (mustLeave) return repair?.requireSpace(backend.sizes().inUseBytes);

      const killed = await repair?.killedRepairs();
      if (killed !== undefined) throw new Error(killed);
      await repair?.requireSpace(bytesForRepair(backend));
    };

    return decideLeaving(deps, {
      base: mayTakeBase ? { hasOwn } : undefined,
      lastResort,
      awaitsVoters: !mustLeave && this.#stayedMs < stayIntervalMaxMs,
      requireSpace,
      // After a power failure, all members may be deciding, and a hash can take minutes.
      onNoServingPeer: () => this.#allowReadiness(),
      announce: () => {
        this.isLeaving = true;
      },
    });
  }

  /** For how long the current reason to stay has held. */
  get #stayedMs(): number {
    return this.#stay === undefined ? 0 : this.#options.clock.monotonicMs() - this.#stay.sinceMs;
  }

  #lastResortOf(mustLeave: boolean): Remedies["lastResort"] {
    if (!this.#mayRejoin) return mustLeave ? "halt" : undefined;
    return mustLeave || this.#repairCause !== undefined ? "rejoin" : undefined;
  }

  /**
   * Logs a new reason, and delays the next attempt by a quarter of the time for which the reason has held.
   */
  #stayFor(reason: string): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (reason !== this.#stay?.reason) {
      const stays = this.#options.server.corruption.isSingleMember ? "keeps serving" : "stays in the cluster";
      this.#check.logger.warn(`this member is corrupt, but ${stays} for now`, { reason });
      this.#stay = { reason, sinceMs: nowMs, nextMs: 0 };
    }

    const delayMs = Math.min(this.#stayedMs / 4, stayIntervalMaxMs);
    this.#stay.nextMs = nowMs + delayMs;
  }

  /**
   * Runs `check` repeatedly. The delay `ms` starts when a run completes, because a check of a large store can
   * take longer than `ms`. A run is skipped unless `isDue` returns true. `firstMs` is the delay before the
   * first run.
   */
  #every(
    ms: number | (() => number),
    check: () => Promise<unknown>,
    { isDue = () => this.#options.log.isLeader, firstMs }: { isDue?: () => boolean; firstMs?: number } = {},
  ): void {
    const delayMs = firstMs ?? (typeof ms === "number" ? ms : ms());
    const timer = this.#options.server.tickTimers.after(delayMs, () => {
      this.#timers.delete(timer);
      void this.#attempt(check, isDue).then(() => {
        if (!this.#stopped) this.#every(ms, check, { isDue });
      });
    });
    this.#timers.add(timer);
  }

  async #attempt(check: () => Promise<unknown>, isDue: () => boolean): Promise<void> {
    if (!isDue()) return;
    try {
      await check();
    } catch (error) {
      if (!this.#stopped)
        this.#check.logger.warn("failed to check hash KV", { error: (error as Error).message });
    }
  }

  #raise(memberID: MemberId): void {
    this.#change(memberID, "ACTIVATE");
  }

  #disarm(): void {
    const alarms = this.#options.machine.alarms.list(AlarmType.CORRUPT);
    for (const { memberID } of alarms) this.#change(memberID, "DEACTIVATE");
  }

  #change(memberID: bigint, action: "ACTIVATE" | "DEACTIVATE"): void {
    if (this.#stopped) return;
    this.#options.server.propose(alarmChange(action, memberID, AlarmType.CORRUPT));
  }
}
