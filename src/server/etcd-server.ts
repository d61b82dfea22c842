/**
 * One member, as the RPC services see it: the request path, lease expiry, tokens and corruption checks on top
 * of a state machine and a replicated log. See DESIGN.md.
 */

import { type EtcdError, NotAppliedError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import { type HeaderFields, headerPrefix } from "../codec/header.ts";
import type { Clock } from "../lib/clock.ts";
import { noMember } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { DiskSteps } from "../lib/steps.ts";
import { etcdVersion } from "../lib/versions.ts";
import { waitAtMost } from "../lib/wait-at-most.ts";
import { LeaderCalls } from "../replication/leader-calls.ts";
import {
  type LogFactory,
  type LogListener,
  lastingMs,
  type ReplicatedLog,
  requestTimeoutMs,
} from "../replication/log.ts";
import { type Done, guestWriteIdOf, type Proposal } from "../state/apply/proposal.ts";
import type { Gate } from "../state/cooperative-scheduler.ts";
import type { Lessor } from "../state/lease/lessor.ts";
import type { Cluster } from "../state/membership/cluster.ts";
import { formatId, type Member } from "../state/membership/member.ts";
import type { MvccStore } from "../state/mvcc/store.ts";
import type { RevokedKeys } from "../state/mvcc/types.ts";
import type { WatchHub } from "../state/mvcc/watch/watch-hub.ts";
import { leaseRevoke } from "../state/requests/lease/lease-revoke.ts";
import type { ProposalDone, ProposedRequest, RequestOrigin } from "../state/requests/request-kind.ts";
import { StateMachine, type StateObserver } from "../state/state-machine.ts";
import type { AuditLog } from "./audit/audit-log.ts";
import { Authentication, type AuthenticationHost, noTokens } from "./auth/authentication.ts";
import { Availability, redirectError } from "./availability.ts";
import { CorruptionChecks } from "./corruption/corruption-checks.ts";
import { CorruptionPolicy } from "./corruption/corruption-policy.ts";
import { StoreHashes } from "./corruption/store-hashes.ts";
import { IterationClock } from "./iteration-clock.ts";
import { CommittedRevocations } from "./leases/committed-revocations.ts";
import { KeyLeases } from "./leases/key-leases.ts";
import { LeaseCalls } from "./leases/lease-calls.ts";
import { LeaseManager } from "./leases/lease-manager.ts";
import { AbsentPeers, ServingPeers } from "./members/absence.ts";
import { ClusterVersions } from "./members/cluster-versions.ts";
import { Downgrades } from "./members/downgrade.ts";
import { MemberMaintenance } from "./members/member-maintenance.ts";
import { MemberStates } from "./members/member-states.ts";
import { MemberStatus } from "./members/member-status.ts";
import { publish } from "./members/publisher.ts";
import { HeavyWork } from "./memory/heavy-work.ts";
import { ReadTimes } from "./metrics/read-times.ts";
import { SlowTraces, traceAfterMs } from "./metrics/slow-traces.ts";
import { GuestWrites } from "./propose/guest-writes.ts";
import { mayDeleteTooMuch, proposeDeletion } from "./propose/large-deletes.ts";
import { isSmallWrite, LargeWrites } from "./propose/large-writes.ts";
import { Proposer } from "./propose/proposer.ts";
import { SpaceQuota } from "./propose/space-quota.ts";
import { StateLimit } from "./propose/state-limit.ts";
import type { Sender } from "./sender.ts";
import { type EtcdServerOptions, type EtcdServerSettings, quotaBytes } from "./server-options.ts";
import { TickTimers } from "./tick-timers.ts";

/** How long a shutdown waits for each step that needs a peer. */
const stepDownMsMax = 1_000;
/** The same for releasing a witness, which takes a new connection over the uplink. */
const releaseMsMax = 5_000;

/** How long a member that cannot reach its leader delays the error "future revision". */
const catchUpMsMax = 500;

export class EtcdServer<Log extends ReplicatedLog = ReplicatedLog> {
  readonly settings: EtcdServerSettings;
  readonly clock: Clock;
  readonly iterationClock: IterationClock;
  readonly tickTimers: TickTimers;
  readonly logger: Logger;
  readonly log: Log;
  readonly machine: StateMachine;
  readonly cluster: Cluster;
  readonly lessor: Lessor;
  readonly watchHub: WatchHub;
  readonly auth: Authentication;
  /** `--audit-log`. */
  readonly audit: AuditLog | undefined;
  readonly quota: SpaceQuota;
  readonly heavyWork: HeavyWork;
  readonly stateLimit: StateLimit;
  /** Set with `mayHaveGuests`. */
  readonly guestWrites: GuestWrites | undefined;
  /** Lease timing on the leader, used for keep-alives. */
  readonly leases: LeaseManager;
  readonly leaseCalls: LeaseCalls;
  /** Set with `hasExpiryTimes`. */
  readonly keyLeases: KeyLeases | undefined;
  readonly corruption: CorruptionPolicy;
  readonly corruptionChecks: CorruptionChecks;
  readonly hashes: StoreHashes;
  readonly availability: Availability;
  readonly absentPeers: AbsentPeers;
  readonly status: MemberStatus;
  /** Status reports of all members. */
  readonly memberStates: MemberStates;
  readonly maintenance: MemberMaintenance;
  readonly downgrades: Downgrades;
  readonly slowTraces: SlowTraces;
  readonly readTimes: ReadTimes;
  /**
   * False if some calls may have to be rejected: on a learner, without a leader, with an impairment, or while
   * waiting for authentication to be enabled.
   */
  servesAll = false;
  readonly #options: EtcdServerOptions;
  readonly #headerPrefix: Uint8Array;
  readonly #proposer: Proposer;
  readonly #largeWrites: LargeWrites;
  readonly #leaderCalls: LeaderCalls;
  readonly #clusterVersions: ClusterVersions;
  readonly #caughtUp = Promise.withResolvers<void>();
  readonly #statusListeners = new Set<() => void>();
  readonly #removal = Promise.withResolvers<void>();
  #leaseRevisions = 0;
  #isLearner = false;
  #hasFailed = false;
  #hasCaughtUp = false;
  #isStopping = false;
  /** The applied index when the last request ended. Set only if the member had caught up. */
  #stopIndex: number | undefined;
  #isRemoved = false;
  /** The wall-clock time of `start`. Set once this member has applied every entry that is older. */
  #startedMs: number | undefined;

  constructor(options: EtcdServerOptions, createLog: LogFactory<Log>) {
    const { state, settings, clock, logger } = options;
    const { cluster, lessor } = state;
    const iterationClock = new IterationClock(clock);
    this.#options = options;
    this.cluster = cluster;
    this.lessor = lessor;
    this.settings = settings;
    this.clock = clock;
    this.logger = logger;
    this.audit = options.audit;
    this.iterationClock = iterationClock;
    this.tickTimers = new TickTimers(clock);
    this.#headerPrefix = headerPrefix({ clusterId: cluster.id, memberId: cluster.localId });
    this.corruption = new CorruptionPolicy({
      cluster,
      clock,
      logger: logger.at("corruption"),
      isCache: settings.isStoreCache,
      repairCommand: settings.repairCommand,
      replayedIndex: options.replayIndex,
      runId: options.repair?.runId,
      // Deferred, because corruption may be detected inside a constructor or during apply.
      halt: (error) => clock.nextIteration(() => this.#failed(error)),
    });
    const authentication = options.authentication ?? noTokens;
    this.auth = new Authentication(
      { auth: state.auth, authentication, logger, clock },
      this.#authenticationHost(),
    );
    if (settings.mayHaveGuests) {
      const run = Number(BigInt.asUintN(48, options.random64()));
      this.guestWrites = new GuestWrites(run, state.store.revision, () => this.header());
    }
    const hasPeers = () => cluster.members().length > 1 || this.log.dependency !== undefined;
    const heavyWork = new HeavyWork(clock, settings.memory, {
      unwrittenBytes: () => this.store.overlayBytes,
      hasPeers,
      exceedsStateLimit: () => this.stateLimit.isExceeded,
      releaseCaches: () => this.#releaseForShortage(),
      postponeWriter: (msMax) => this.machine.storage.writer.postpone(msMax),
    });
    this.heavyWork = heavyWork;
    const machine = new StateMachine(options, this.#stateObserver());
    const log = createLog(machine, this.#logListener());
    this.machine = machine;
    this.log = log;
    this.watchHub = machine.watchHub;
    const leaderCalls = new LeaderCalls({ cluster, clock, log, timeoutMs: requestTimeoutMs(settings) });
    const shared = { ...options, cluster, lessor, machine, log, iterationClock, leaderCalls, server: this };
    this.#leaderCalls = leaderCalls;
    this.#largeWrites = new LargeWrites(clock, settings, heavyWork, (request, done) =>
      this.propose(request, done),
    );
    this.stateLimit = new StateLimit(state, settings.stateBytesMax);
    this.#proposer = new Proposer({ ...shared, pending: machine.proposals });
    this.quota = new SpaceQuota({
      quotaBytes: quotaBytes(settings),
      sizes: () => machine.storage.backend.sizes(),
      bufferedBytes: () => machine.storage.store.overlayBytes,
      localId: cluster.localId,
      logger,
      propose: (request, done) => this.#proposer.propose(request, done),
    });
    this.leases = new LeaseManager({
      ...shared,
      logger: logger.at("lease"),
      store: () => this.store,
      revocations: new CommittedRevocations(shared),
      proposer: this.#proposer,
      auth: this.auth,
      scheduler: machine.scheduler,
      isLeaderless: () => log.leader === noMember && hasPeers(),
      revokeOverdue: (ids) => this.leaseCalls.revokeOverdue(ids),
      forwardRenewal: (id, done) => this.leaseCalls.renew(id, done),
      onPoll: () => void this.keyLeases?.revokeRetired(),
      onFatal: (error) => this.#failed(error),
    });
    this.leaseCalls = new LeaseCalls({ ...shared, heavyWork, manager: this.leases });
    if (settings.hasExpiryTimes) {
      this.keyLeases = new KeyLeases({
        lessor,
        store: () => this.store,
        scheduler: machine.scheduler,
        manager: this.leases,
        hasPeers,
      });
    }
    this.#clusterVersions = new ClusterVersions(shared);
    this.downgrades = new Downgrades(shared);
    this.corruptionChecks = new CorruptionChecks(shared);
    this.hashes = new StoreHashes(shared);
    this.status = new MemberStatus({
      ...shared,
      corruption: this.corruption,
      isServing: () => this.#isServing,
      isLeaving: () => this.corruptionChecks.isLeaving,
    });
    this.memberStates = new MemberStates({ ...shared, own: () => this.status.report() });
    this.maintenance = new MemberMaintenance(shared);
    this.slowTraces = new SlowTraces({ ...options, revision: () => this.store.revision });
    const warnAfterMs = settings.warningApplyDurationMs;
    this.readTimes = new ReadTimes({ ...shared, warnAfterMs, slowTraces: this.slowTraces });
    this.absentPeers = new AbsentPeers(shared);
    this.availability = this.#createAvailability();
    void this.#caughtUp.promise.then(() => {
      this.#hasCaughtUp = true;
    });
  }

  #createAvailability(): Availability {
    const { settings, clock, peers, diskSpace } = this.#options;
    const { cluster, log } = this;
    const otherVoters = () => cluster.voters().filter(({ id }) => id !== cluster.localId);
    const isMissing = ({ id }: Member) => !log.connectedPeers?.some((peer) => peer.id === id);
    const report = (peer: Member) => {
      const reason = availability.absence;
      return peers.report(peer, { absence: reason && { member: formatId(cluster.localId), reason } });
    };
    const fault = () => {
      if (diskSpace.isFull) return "disk-full";

      // After a split brain, the operator has to read both members' data. The one that has yielded redirects,
      // as it has no leader.
      const isStuck = log.isStuck === true && log.witness?.hasSplitBrain !== true;
      return isStuck || this.#writeError !== undefined ? "stuck" : undefined;
    };

    const availability: Availability = new Availability({
      ...this.#options,
      log,
      fault,
      awaitsSeed: () => this.#options.awaitsSeed?.() === true && !this.hasHadKeys,
      mayStopForRepair: () => this.corruptionChecks.delaysReadiness,
      opensWithoutLeader: () => log.dependency !== undefined || log.witness?.hasSplitBrain === true,
      missingPeers: () =>
        otherVoters()
          .filter(isMissing)
          .map(({ id, name }) => name || formatId(id)),
      queryPeers: (onServing) => new ServingPeers({ settings, clock, peers: otherVoters, report, onServing }),
    });
    availability.watch(() => this.#updateServesAll());
    return availability;
  }

  /** Resolves when this member is part of the cluster and has published its name and client URLs. */
  start(): Promise<void> {
    const { cluster } = this;
    this.#options.diskSpace.subscribe({ onFull: () => this.availability.update() });
    this.corruptionChecks.start();
    this.log.start();
    // The end of the replay must not release the connections before there is a verdict.
    if (this.availability.awaitsSeed) this.availability.update();
    this.machine.storage.compaction.poke();
    this.quota.logQuota();
    this.logger.info("starting etcd server", {
      "local-member-id": formatId(cluster.localId),
      "local-server-version": etcdVersion,
      "cluster-id": formatId(cluster.id),
      "cluster-version": cluster.version ?? "to_be_decided",
    });
    const startedMs = this.clock.wallMs();
    const published = publish(this.#options, this, this.log.name);
    void published.then(() => {
      this.#startedMs = startedMs;
      this.availability.started();
      void this.keyLeases?.started();
      this.#caughtUp.resolve();
    });
    return published;
  }

  /**
   * Resolves when this member has reapplied the entries it had before the restart or, if it is joining, when
   * it has become part of the cluster. An earlier read could miss acknowledged writes.
   */
  get caughtUp(): Promise<void> {
    return this.#caughtUp.promise;
  }

  /**
   * Resolves when this member has been removed from the cluster. `onRemoved` exits the process shortly
   * afterwards.
   */
  get removed(): Promise<void> {
    return this.#removal.promise;
  }

  /** Frees the caches and buffers that the server keeps only for speed. */
  releaseMemory(): void {
    this.log.releaseMemory?.();
    this.machine.storage.releaseMemory();
  }

  /** Also writes the memtable early, which frees its changes and their log entries. */
  #releaseForShortage(): void {
    if (this.isStopped) return;

    this.releaseMemory();
    this.machine.storage.writer.writeSoon();
  }

  /**
   * Transfers leadership, stops accepting requests, finishes work in progress, and closes the log and the
   * store. With `stepsDown` false, it does not transfer leadership. With `closesStore` false, the caller must
   * call `machine.close`.
   */
  async stop({ stepsDown = true, closesStore = true } = {}): Promise<void> {
    this.corruptionChecks.stop();
    if (this.#isStopping) return;
    if (stepsDown && !this.#hasFailed && !this.#isRemoved) {
      const revoked = this.keyLeases?.revokeAllRetired();
      if (revoked) await waitAtMost(this.clock, stepDownMsMax, revoked);
      await waitAtMost(this.clock, stepDownMsMax, this.log.transferLeadership());
      if (this.log.leave)
        await waitAtMost(this.clock, this.log.witness ? releaseMsMax : stepDownMsMax, this.log.leave());
    }
    this.#isStopping = true;
    this.corruption.stop();
    this.leases.stop();
    this.auth.stop();
    this.#stopRequests();
    if (this.#hasCaughtUp) this.#stopIndex = this.machine.appliedIndex;
    await this.machine.stop({ flush: !this.#hasFailed });
    await this.log.close();
    if (closesStore) await this.machine.close();
  }

  /**
   * After `stop`: whether the backend has every write that this member has acknowledged. A stop during the
   * replay of the log, or on a full disk, leaves some only in the log.
   */
  get isBackendComplete(): boolean {
    const { appliedIndex } = this.machine.storage.backend.position;
    return this.#stopIndex !== undefined && appliedIndex >= this.#stopIndex;
  }

  #stopRequests(): void {
    this.#leaderCalls.stop();
    this.log.stop();
    this.#proposer.stop();
  }

  /** Whether this member has stopped accepting requests. */
  get isStopped(): boolean {
    return this.#isStopping || this.#hasFailed;
  }

  // The request path.

  /** The current store. It is replaced when a snapshot is installed, so callers must not cache it. */
  get store(): MvccStore {
    return this.machine.storage.store;
  }

  /** False until the first write of a key, or a bump of the revision. */
  get hasHadKeys(): boolean {
    return this.store.revision > 1;
  }

  /**
   * Proposes a request and calls `done` once it is applied or has failed. A large request with a `sender`
   * first waits for admission: see large-writes.ts.
   */
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result> = () => {},
    sender?: Sender,
  ): void {
    if (sender !== undefined && !isSmallWrite(request)) {
      this.#largeWrites.add(request, done, sender);
      return;
    }

    const admitted = this.stateLimit.admit(request, done);
    if (admitted === undefined) return;

    done = this.keyLeases?.proposing(request, admitted) ?? admitted;

    const { kind } = request;
    const addedBytes = kind.addedBytes(request.request);
    const corrupt = kind.touchesData && this.#writeError;
    if (this.#isRemoved) done(errors.stopped());
    else if (corrupt) done(corrupt);
    // A full disk affects only this member. An alarm would block writes on its peers too.
    else if (addedBytes > 0 && this.#options.diskSpace.isFull)
      done(new NotAppliedError(this.#diskFullError(request.origin)));
    else if (!this.quota.hasSpaceFor(addedBytes))
      this.quota.raiseAlarm(() => done(new NotAppliedError(errors.noSpace())));
    else if (!mayDeleteTooMuch(request, this.machine)) this.#proposer.propose(request, done);
    else void proposeDeletion(request, done, this.#proposer, this.machine, this.#options.diskSpace);
  }

  /**
   * The error for a write that was admitted before the disk became full, or by a member whose peers do not
   * serve.
   */
  #diskFullError(origin: RequestOrigin | undefined): EtcdError {
    this.availability.update();
    const isRemote = origin?.peer.account !== undefined;
    const isLeaving = this.availability.impairment === "leaving";
    return isRemote && isLeaving ? redirectError(origin, this.hasLeader) : errors.noSpace();
  }

  /** Whether a peer that cannot serve may leave its clients to this member. */
  get #isServing(): boolean {
    const { log, settings } = this;
    const commitsWrites =
      log.problem === undefined && Math.max(log.uncommittedMs ?? 0, log.stalledMs) < lastingMs(settings);
    const isOpen = !this.isStopped && !this.#isLearner && (this.#options.isListening?.() ?? true);
    return isOpen && commitsWrites && this.availability.isFit;
  }

  get #writeError(): EtcdError | undefined {
    return this.corruption.writeError(this.machine.storage.writer.hasCapacity);
  }

  /**
   * Proposes a request and resolves when it is applied.
   * @throws EtcdError
   */
  proposeAndWait<Request>(request: ProposedRequest<Request>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.propose(request, (error) => (error ? reject(error) : resolve()));
    });
  }

  /**
   * Like `proposeAndWait`, for a request of the member itself that must not be forwarded to another leader.
   * @throws EtcdError, also `notLeader`.
   */
  proposeAsLeader<Request, Result>(request: ProposedRequest<Request, Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#proposer.proposeHere(request, (error, result) => (error ? reject(error) : resolve(result!)));
    });
  }

  /**
   * The number of revisions that this member has caused, since its start, by revoking a lease or letting it
   * expire.
   */
  get leaseRevisions(): number {
    return this.#leaseRevisions;
  }

  /** @see ReplicatedLog.readIndex */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void {
    const error = this.corruption.applyError;
    if (error === undefined) this.log.readIndex(ready, failed);
    else failed(error);
  }

  /**
   * Calls `ready` once a local read at `revision` may start: synchronously, unless this member has not
   * reached it. A client may have learned the revision from another member, so this one first catches up with
   * the leader, for at most `catchUpMsMax`.
   */
  catchUpTo(revision: number, ready: () => void): void {
    if (revision <= this.store.revision || !this.hasLeader) {
      ready();
      return;
    }
    // The log keeps `finish` until its own timeout, and must not keep the request with it.
    let pending: (() => void) | undefined;
    const finish = () => {
      const run = pending;
      pending = undefined;
      timer.cancel();
      run?.();
    };
    const timer = this.clock.after(catchUpMsMax, finish);
    pending = ready;
    this.linearizable(finish, finish);
  }

  runSteps<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
    gate?: Gate,
  ): void {
    this.machine.scheduler.run(steps, done, failed, isCancelled, gate);
  }

  header(): HeaderFields {
    return this.headerAt(this.store.revision);
  }

  headerAt(revision: number): HeaderFields {
    return { prefix: this.#headerPrefix, revision, raftTerm: this.log.term };
  }

  get hasLeader(): boolean {
    return this.log.leader !== noMember;
  }

  /**
   * Calls `listener` whenever the leader or the membership may have changed, until the returned function is
   * called.
   */
  watchStatus(listener: () => void): () => void {
    this.#statusListeners.add(listener);
    return () => void this.#statusListeners.delete(listener);
  }

  get isLeader(): boolean {
    return this.log.isLeader;
  }

  get isLearner(): boolean {
    return this.#isLearner;
  }

  get pendingProposals(): number {
    return this.machine.proposals.count + this.#largeWrites.waiting;
  }

  /** Returns a random number between 0 and 1. */
  jitter(): number {
    return Number(BigInt.asUintN(32, this.#options.random64())) / 2 ** 32;
  }

  #authenticationHost(): AuthenticationHost {
    return {
      appliedIndex: () => this.machine.appliedIndex,
      linearizable: (ready, failed) => this.linearizable(ready, failed),
      statusChanged: () => this.#statusChanged(),
      lagMs: () => {
        const uptimeMs = this.clock.wallMs() - (this.#startedMs ?? Number.NEGATIVE_INFINITY);
        return Math.min(this.log.lagMs, Math.abs(uptimeMs));
      },
    };
  }

  // Events of the log.

  #logListener(): LogListener {
    return {
      tick: (nowMs, lateMs) => this.#tick(nowMs, lateMs),
      needsEveryTick: () => this.leases.needsEveryTick || this.#clusterVersions.mayChange,
      statusChanged: () => this.#statusChanged(),
      leaderReady: (outageMs) => {
        this.leases.promote(outageMs);
        this.#clusterVersions.onLeaderReady();
      },
      replayed: () => this.#caughtUp.resolve(),
      dropped: (entries) => this.#proposer.rejected(entries),
      proposalsLost: (term) => this.#proposer.failSentBefore(term),
      memberRemoved: (safeToExit) => this.#memberRemoved(safeToExit),
      learnerMatches: (learner, sinceMs) => this.corruptionChecks.learners.matches(learner, sinceMs),
      failed: (error) => this.#failed(error),
    };
  }

  #tick(nowMs: number, lateMs: number): void {
    const { settings, metrics } = this.#options;
    metrics.loopDelaySeconds.observe(lateMs / 1000);
    this.#largeWrites.tick(requestTimeoutMs(settings));
    this.#proposer.tick(nowMs);
    this.availability.tick(nowMs);
    this.leases.tick();
    this.#clusterVersions.tick(nowMs);
    this.machine.storage.snapshots.tick(nowMs);
    this.tickTimers.tick(nowMs);
  }

  #statusChanged(): void {
    this.#isLearner = this.cluster.isLearner;
    this.availability.update();
    this.#updateServesAll();
    if (!this.isLeader) this.leases.demote();
    this.#leaderCalls.leaderChanged();
    for (const listener of this.#statusListeners) listener();
  }

  #updateServesAll(): void {
    const isAvailable = this.hasLeader && this.availability.impairment === undefined;
    this.servesAll = isAvailable && !this.#isLearner && this.auth.isStarted && !this.auth.isMandatory;
  }

  #memberRemoved(safeToExit: Promise<void>): void {
    const { logger, settings, onRemoved } = this.#options;
    this.#isRemoved = true;
    this.#removal.resolve();
    void safeToExit.then(() => {
      if (this.#isStopping) return;
      logger.warn("server error", { error: "the member has been permanently removed from the cluster" });
      if (!settings.isStoreCache) logger.warn("data-dir used by this member must be removed");
      onRemoved();
    });
  }

  #failed(error: Error): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.machine.abandon();
    this.#stopRequests();
    this.#options.onFatal(error);
  }

  // Events of the state machine.

  #stateObserver(): StateObserver {
    return {
      auth: this.auth,
      rejections: this.corruption,
      storeOpened: (backend, store) => this.corruption.attach(backend, store),
      stateReplaced: () => this.auth.restored(),
      corruptWrite: (...failure) => this.corruption.detected(...failure),
      proposalCompleted: (proposal, error, result) => this.#proposalCompleted(proposal, error, result),
      onReplay: (requestId, proposed) => this.#replaying(requestId, proposed),
      onGuestWrite: (id) => this.guestWrites?.unapplied.delete(id),
      withMemory: (bytes, steps) => this.heavyWork.applying(bytes, steps),
      onSeal: () => this.#sealed(),
      leaseClockMs: () => this.leases.nowMs(),
      leaseRevoked: (id) => {
        this.keyLeases?.revoked(id);
        this.leases.revoked(id);
      },
      // A replayed entry must not raise an alarm that the cluster has resolved since.
      quotaLeftBytes: () => this.quota.leftBytes,
      hasSpaceFor: (bytes) => this.#startedMs === undefined || this.quota.hasSpaceFor(bytes),
      diskFullError: ({ request }) => new NotAppliedError(this.#diskFullError(request?.origin)),
      delaysRejection: () => this.availability.isAboutToClose(),
      raiseNoSpace: (then) => this.quota.raiseAlarm(then),
      failed: (error) => this.#failed(error),
    };
  }

  /** @see ApplyContext.onReplay */
  #replaying(requestId: bigint, proposed: ProposedRequest): Done | undefined {
    const guestWriteId = this.guestWrites && guestWriteIdOf(requestId);
    const forGuest =
      guestWriteId === undefined ? undefined : this.guestWrites!.replaying(guestWriteId, proposed.kind);
    const forLease = this.keyLeases?.replaying(proposed);
    if (forGuest === undefined || forLease === undefined) return forGuest ?? forLease;

    return (error, result) => {
      forGuest(error, result);
      forLease(error, result);
    };
  }

  #sealed(): void {
    const { guestWrites, keyLeases } = this;
    guestWrites?.sealed();
    // No start replays the puts that have replaced these leases any more.
    if (keyLeases) this.clock.nextIteration(() => void keyLeases.revokeRetired());
  }

  #proposalCompleted(
    { request, startMs, isApplied }: Proposal,
    error: EtcdError | undefined,
    result: unknown,
  ): void {
    if (request === undefined) return;
    if (!error && request.kind === leaseRevoke && (result as RevokedKeys).count > 0) this.#leaseRevisions++;
    this.audit?.recordProposal(request, error, result, this.store.revision, (proposed) =>
      this.machine.isPermitted(proposed),
    );
    const nowMs = this.iterationClock.now();
    // As in etcd, `success` means that the request passed through the log, even if applying it returned an
    // error.
    this.#options.metrics.requestSeconds
      .of(request.kind, isApplied)
      .observe(Math.max(0, nowMs - startMs) / 1000);
    if (nowMs - startMs > traceAfterMs && !error) this.slowTraces.proposal(request, startMs, nowMs);
  }
}
