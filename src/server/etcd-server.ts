/**
 * One member, as the RPC services see it: the request path, lease expiry, tokens and corruption checks on top
 * of a state machine and a replicated log. See DESIGN.md.
 */

import { authBuckets } from "../auth/auth-state.ts";
import type { Backend, BackendSizes } from "../backend/backend.ts";
import { encodeCompactionRequest } from "../codec/compaction.ts";
import { type HeaderFields, headerPrefix } from "../codec/header.ts";
import { create } from "../codec/messages.ts";
import type { Entry } from "../codec/raftpb/entry.ts";
import { EtcdError, GrpcCode } from "../errors/etcd-error.ts";
import { errors } from "../errors/table.ts";
import type { AlarmMember } from "../gen/etcdserverpb/rpc_pb.ts";
import { AlarmType } from "../gen/services.ts";
import { type Lessor, leaseBucket } from "../lease/lessor.ts";
import type { Timer } from "../lib/clock.ts";
import {
  type LeaseId,
  type MemberId,
  noLease,
  noMember,
  type RaftIndex,
  type Revision,
  type Term,
} from "../lib/ids.ts";
import { IterationClock } from "../lib/iteration-clock.ts";
import type { Logger } from "../lib/logger.ts";
import type { DiskSteps, Steps } from "../lib/steps.ts";
import { etcdVersion, type MemberVersions, storageVersionIn } from "../lib/versions.ts";
import { type Cluster, membershipBuckets } from "../membership/cluster.ts";
import { metaBucket } from "../membership/conf-state-row.ts";
import { formatId } from "../membership/member.ts";
import type { ServerMetrics } from "../metrics/server-metrics.ts";
import type { MvccStore } from "../mvcc/store.ts";
import type { WatchHub } from "../mvcc/watch/watch-hub.ts";
import { LeaderCalls } from "../replication/leader-calls.ts";
import {
  electionTimeoutMs,
  type LogFactory,
  type LogListener,
  type Reconfiguration,
  type ReplicatedLog,
  requestTimeoutMs,
} from "../replication/log.ts";
import { alarmChange } from "../requests/alarm/alarm.ts";
import { alarmBucket } from "../requests/alarm/alarms.ts";
import { compaction } from "../requests/kv/compaction.ts";
import type { ProposalDone, ProposedRequest } from "../requests/request-kind.ts";
import type { Proposal } from "../state/apply/proposal.ts";
import type { CooperativeScheduler, Gate } from "../state/cooperative-scheduler.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../state/snapshot/database-snapshot.ts";
import { StateMachine, type StateObserver } from "../state/state-machine.ts";
import type { RevisionAtTime, TimeOfRevision } from "../state/store/revision-times.ts";
import type { AuditLog } from "./audit/audit-log.ts";
import { currentLines } from "./audit/timelines.ts";
import { Authentication, noTokens } from "./auth/authentication.ts";
import type { NearQuotaOptions } from "./auto-compaction/near-quota.ts";
import { CorruptionChecks } from "./corruption/corruption-checks.ts";
import { CorruptionPolicy } from "./corruption/corruption-policy.ts";
import { LeaseCalls } from "./leases/lease-calls.ts";
import { LeaseManager } from "./leases/lease-manager.ts";
import { ClusterVersions } from "./members/cluster-versions.ts";
import { Downgrades } from "./members/downgrade.ts";
import { MemberMaintenance } from "./members/member-maintenance.ts";
import { corruptDataProblem, type MemberReport, statusFields } from "./members/member-report.ts";
import { MemberStates } from "./members/member-states.ts";
import { publish } from "./members/publisher.ts";
import { ReadTimes } from "./metrics/read-times.ts";
import { SlowTraces, traceAfterMs } from "./metrics/slow-traces.ts";
import type { LeaseTimes, PeerHash } from "./peers.ts";
import { mayDeleteTooMuch, proposeDeletion } from "./propose/large-deletes.ts";
import {
  type LargeWrite,
  LargeWrites,
  smallWriteBytesMax,
  type WriteSender,
} from "./propose/large-writes.ts";
import { Proposer } from "./propose/proposer.ts";
import { SpaceQuota } from "./propose/space-quota.ts";

import {
  type BackupProgress,
  type EtcdServerOptions,
  quotaBytes,
  type RecoveryPointList,
} from "./server-options.ts";

/** The buckets that Hash covers in addition to the keys. As in etcd, that is all of them. */
const hashedBuckets = [
  leaseBucket,
  alarmBucket,
  membershipBuckets.members,
  membershipBuckets.removed,
  membershipBuckets.cluster,
  metaBucket,
  ...Object.values(authBuckets),
];

type QuotaSource = Omit<NearQuotaOptions, "clock" | "logger" | "compacts">;

export class EtcdServer<Log extends ReplicatedLog = ReplicatedLog> implements StateObserver, LogListener {
  readonly log: Log;
  readonly machine: StateMachine;
  readonly cluster: Cluster;
  readonly lessor: Lessor;
  readonly scheduler: CooperativeScheduler;
  readonly watchHub: WatchHub;
  readonly metrics: ServerMetrics;
  readonly auth: Authentication;
  readonly corruption: CorruptionPolicy;
  readonly iterationClock: IterationClock;
  /** Lease timing on the leader, used for keep-alives. */
  readonly leases: LeaseManager;
  readonly slowTraces: SlowTraces;
  readonly downgrades: Downgrades;
  readonly readTimes: ReadTimes;
  /** Status reports of all members. */
  readonly memberStates: MemberStates;
  readonly maintenance: MemberMaintenance;
  /**
   * False if some calls may have to be rejected: on a learner, without a leader, or while waiting for
   * authentication to be enabled.
   */
  servesAll = false;
  readonly #options: EtcdServerOptions;
  readonly #headerPrefix: Uint8Array;
  readonly #proposer: Proposer;
  readonly #largeWrites: LargeWrites;
  readonly #quota: SpaceQuota;
  readonly #leaderCalls: LeaderCalls;
  readonly #leaseCalls: LeaseCalls;
  readonly #clusterVersions: ClusterVersions;
  readonly #hashChecks: CorruptionChecks;
  readonly #caughtUp = Promise.withResolvers<void>();
  readonly #removal = Promise.withResolvers<void>();
  #isLearner = false;
  #hasFailed = false;
  #isStopping = false;
  #isRemoved = false;
  #lastTickMs = 0;
  /** The wall-clock time of `start`. Set once this member has applied every entry that is older. */
  #startedMs: number | undefined;

  constructor(options: EtcdServerOptions, createLog: LogFactory<Log>) {
    const { state, settings, clock, logger, metrics, peers } = options;
    const { cluster, lessor } = state;
    const iterationClock = new IterationClock(clock);
    this.#options = options;
    this.cluster = cluster;
    this.lessor = lessor;
    this.metrics = metrics;
    this.iterationClock = iterationClock;
    this.#headerPrefix = headerPrefix({ clusterId: cluster.id, memberId: cluster.localId });
    this.corruption = new CorruptionPolicy({
      cluster,
      clock,
      logger: logger.at("corruption"),
      isCache: settings.isStoreCache,
      replayedIndex: options.replayIndex,
      // Deferred, because corruption may be detected inside a constructor or during apply.
      halt: (error) => clock.nextIteration(() => this.failed(error)),
    });
    const authentication = options.authentication ?? noTokens;
    this.auth = new Authentication({ auth: state.auth, authentication, logger, clock }, this);
    const machine = new StateMachine(options, this);
    const log = createLog(machine, this);
    this.machine = machine;
    this.log = log;
    this.scheduler = machine.scheduler;
    this.watchHub = machine.watchHub;
    const leaderCalls = new LeaderCalls({ cluster, clock, log, timeoutMs: requestTimeoutMs(settings) });
    const shared = { ...options, cluster, lessor, machine, log, iterationClock, leaderCalls, server: this };
    this.#leaderCalls = leaderCalls;
    this.#largeWrites = new LargeWrites(clock, settings);
    this.#proposer = new Proposer({ ...shared, pending: machine.proposals });
    this.#quota = new SpaceQuota({
      quotaBytes: quotaBytes(settings),
      isDiskFull: () => this.isDiskFull,
      sizes: () => this.backendSizes(),
      bufferedBytes: () => machine.storage.store.overlayBytes,
      localId: cluster.localId,
      logger,
      propose: (request, done) => this.#proposer.propose(request, done),
    });
    this.leases = new LeaseManager({
      ...shared,
      logger: logger.at("lease"),
      proposer: this.#proposer,
      auth: this.auth,
      scheduler: machine.scheduler,
      forwardRenewal: (id, done) => this.#leaseCalls.renew(id, done),
      onFatal: (error) => this.failed(error),
    });
    this.#leaseCalls = new LeaseCalls({ ...shared, manager: this.leases });
    this.#clusterVersions = new ClusterVersions(shared);
    this.downgrades = new Downgrades(shared);
    this.#hashChecks = new CorruptionChecks(shared);
    this.memberStates = new MemberStates({ cluster, peers, own: () => this.report() });
    this.maintenance = new MemberMaintenance(this, peers);
    this.slowTraces = new SlowTraces({ ...options, revision: () => this.store.revision });
    this.readTimes = new ReadTimes({
      iterationClock,
      metrics,
      logger,
      warnAfterMs: settings.warningApplyDurationMs,
      slowTraces: this.slowTraces,
    });
  }

  /** `--audit-log`. */
  get audit(): AuditLog | undefined {
    return this.#options.audit;
  }

  /** Returns undefined unless this member writes the backup. */
  backupProgress(): BackupProgress | undefined {
    return this.#options.backupProgress?.();
  }

  /** Lists the backup target; empty without `--backup-to`. */
  async listRecoveryPoints(): Promise<RecoveryPointList> {
    return (await this.#options.listRecoveryPoints?.()) ?? {};
  }

  /** Resolves when this member is part of the cluster and has published its name and client URLs. */
  start(): Promise<void> {
    const { cluster } = this;
    this.#hashChecks.start();
    this.#lastTickMs = this.monotonicMs();
    this.log.start();
    this.machine.storage.compaction.poke();
    this.#quota.logQuota();
    this.logger.info("starting etcd server", {
      "local-member-id": formatId(cluster.localId),
      "local-server-version": etcdVersion,
      "cluster-id": formatId(cluster.id),
      "cluster-version": cluster.version ?? "to_be_decided",
    });
    const startedMs = this.#options.clock.wallMs();
    const published = publish(this.#options, this, this.log.name);
    void published.then(() => {
      this.#startedMs = startedMs;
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
   * Transfers leadership, stops accepting requests, finishes work in progress, and closes the log and the
   * store. With `stepsDown` false, it neither checkpoints leases nor transfers leadership.
   */
  async stop({ stepsDown = true } = {}): Promise<void> {
    this.#hashChecks.stop();
    if (this.#isStopping) return;
    if (stepsDown && !this.#hasFailed && !this.#isRemoved) {
      await this.#withinOneSecond(this.#stepDown());
      if (this.log.leave) await this.#withinOneSecond(this.log.leave());
    }
    this.#isStopping = true;
    this.corruption.stop();
    this.leases.stop();
    this.auth.stop();
    this.#stopRequests();
    await this.machine.stop({ flush: !this.#hasFailed });
    await this.log.close();
    await this.machine.close();
  }

  async #stepDown(): Promise<void> {
    if (this.isLeader) await this.leases.checkpointAll();
    await this.log.transferLeadership();
  }

  #stopRequests(): void {
    this.#leaderCalls.stop();
    this.log.stop();
    this.#proposer.stop();
  }

  #withinOneSecond(work: Promise<void>): Promise<void> {
    return Promise.race([work, new Promise<void>((resolve) => this.after(1000, resolve))]);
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

  /**
   * Proposes a request and calls `done` once it is applied or has failed. A large request with a `sender`
   * first waits for admission: see `LargeWrites`.
   */
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result> = () => {},
    sender?: WriteSender,
  ): void {
    const bytes = request.bytes.length;
    if (sender !== undefined && bytes > smallWriteBytesMax) {
      const propose: LargeWrite["propose"] = (completed) =>
        this.propose(request, (error, result) => {
          completed(error);
          done(error, result);
        });
      this.#largeWrites.add({ bytes, sender, propose, fail: done });
      return;
    }
    const { kind } = request;
    const corrupt = kind.touchesData && this.corruption.writeError(this.machine.storage.writer.hasCapacity);
    if (this.#isRemoved) done(errors.stopped());
    else if (corrupt) done(corrupt);
    else if (!this.#quota.accepts(kind.addedBytes(request.request)))
      this.#quota.beforeReject(() => done(errors.noSpace()));
    else if (!mayDeleteTooMuch(request, this.machine)) this.#proposer.propose(request, done);
    else void proposeDeletion(request, done, this.#proposer, this.machine, this.#options.diskSpace);
  }

  /** @see ReplicatedLog.readIndex */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void {
    const error = this.corruption.applyError;
    if (error === undefined) this.log.readIndex(ready, failed);
    else failed(error);
  }

  runSteps<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
    gate?: Gate,
  ): void {
    this.scheduler.run(steps, done, failed, isCancelled, gate);
  }

  /** @throws EtcdError Unimplemented if the log has a fixed membership. */
  get members(): Reconfiguration {
    const { reconfiguration } = this.log;
    if (reconfiguration) return reconfiguration;
    throw new EtcdError(GrpcCode.unimplemented, "etclite: the members of this cluster cannot be changed");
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

  appliedIndex(): RaftIndex {
    return this.machine.appliedIndex;
  }

  /** @see ReplicatedLog.lagMs */
  lagMs(): number {
    const uptimeMs = this.#options.clock.wallMs() - (this.#startedMs ?? Number.NEGATIVE_INFINITY);
    return Math.min(this.log.lagMs, Math.abs(uptimeMs));
  }

  // Implementation of `LogListener`.

  tick(nowMs: number): void {
    const { settings, metrics } = this.#options;
    metrics.loopDelaySeconds.observe(Math.max(0, nowMs - this.#lastTickMs - settings.tickMs) / 1000);
    this.#lastTickMs = nowMs;
    this.#largeWrites.tick(requestTimeoutMs(settings));
    this.#proposer.tick(nowMs);
    this.leases.tick();
    this.#clusterVersions.tick(nowMs);
    this.machine.storage.snapshots.tick(nowMs);
  }

  statusChanged(): void {
    this.#isLearner = this.cluster.isLearner;
    this.servesAll = !this.#isLearner && this.hasLeader && this.auth.isStarted;
    if (!this.isLeader) this.leases.demote();
    this.#leaderCalls.leaderChanged();
  }

  leaderReady(): void {
    this.leases.promote();
    this.#clusterVersions.onLeaderReady();
  }

  replayed(): void {
    this.#caughtUp.resolve();
  }

  dropped(entries: readonly Entry[]): void {
    this.#proposer.rejected(entries);
  }

  proposalsLost(term: Term): void {
    this.#proposer.failSentBefore(term);
  }

  memberRemoved(safeToExit: Promise<void>): void {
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

  failed(error: Error): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.machine.abandon();
    this.#stopRequests();
    this.#options.onFatal(error);
  }

  // Implementation of `StateObserver`.

  get rejections(): CorruptionPolicy {
    return this.corruption;
  }

  storeOpened(backend: Backend, store: MvccStore): void {
    this.corruption.attach(backend, store);
  }

  stateReplaced(): void {
    this.auth.restored();
  }

  corruptWrite(...failure: Parameters<CorruptionPolicy["detected"]>): void {
    this.corruption.detected(...failure);
  }

  proposalCompleted(
    { request, startMs, isApplied }: Proposal,
    error: EtcdError | undefined,
    result: unknown,
  ): void {
    if (request === undefined) return;
    this.audit?.recordProposal(request, error, result, this.store.revision, (proposed) =>
      this.machine.isPermitted(proposed),
    );
    const nowMs = this.iterationClock.now();
    // As in etcd, `success` means that the request passed through the log, even if applying it returned an error.
    this.metrics.requestSeconds.of(request.kind, isApplied).observe(Math.max(0, nowMs - startMs) / 1000);
    if (nowMs - startMs > traceAfterMs && !error) this.slowTraces.proposal(request, startMs, nowMs);
  }

  leaseClockMs(): number {
    return this.leases.nowMs();
  }

  leaseRevoked(id: LeaseId): void {
    this.leases.revoked(id);
  }

  hasSpaceFor(bytes: number): boolean {
    // A replayed entry must not raise an alarm that the cluster has resolved since.
    return this.#startedMs === undefined || this.#quota.hasSpaceFor(bytes);
  }

  raiseNoSpace(then: () => void): void {
    this.#quota.raiseAlarm(then);
  }

  // Status and maintenance.

  get versions(): MemberVersions {
    const { version } = this.cluster;
    return {
      server: etcdVersion,
      cluster: version ?? "not_decided",
      storage: storageVersionIn(version) ?? "",
    };
  }

  /**
   * Compares this member's hash with those of its peers before it serves clients.
   * @throws BootstrapError on a mismatch.
   */
  checkInitialHash(): Promise<void> {
    return this.#hashChecks.initial();
  }

  header(): HeaderFields {
    return this.headerAt(this.store.revision);
  }

  headerAt(revision: number): HeaderFields {
    return { prefix: this.#headerPrefix, revision, raftTerm: this.log.term };
  }

  raftStatus(): { term: Term; leader: MemberId; commitIndex: RaftIndex; appliedIndex: RaftIndex } {
    const { term, leader, commitIndex } = this.log;
    return { term, leader, commitIndex, appliedIndex: this.machine.appliedIndex };
  }

  get hasLeader(): boolean {
    return this.log.leader !== noMember;
  }

  /**
   * Whether the log has stored nothing for longer than the request timeout. No write
   * can complete in that state.
   */
  get isWalStalled(): boolean {
    return this.log.stalledMs > this.requestTimeoutMs;
  }

  /** Milliseconds since this member learned of the current leader, or since it lost the last one. */
  get leaderMs(): number {
    return this.log.leaderAgeMs;
  }

  /** Returns this member's own status report. */
  report(): MemberReport {
    const isCorrupt = this.alarms().some(
      ({ memberID, alarm }) => memberID === this.cluster.localId && alarm === AlarmType.CORRUPT,
    );
    const problem = this.isWalStalled
      ? "its writes are stalled"
      : (this.log.problem ?? (isCorrupt ? corruptDataProblem : ""));
    return { status: statusFields(this), problem, ...this.#options.reportDetails?.() };
  }

  /**
   * Returns this member's audit records for `revisions`; empty if audit logging is off. Rejects on I/O
   * errors.
   */
  async auditLines(revisions: readonly number[]): Promise<readonly string[]> {
    return (await this.audit?.linesAt(revisions)) ?? [];
  }

  /** As `auditLines`, merged from all members that respond. */
  async allAuditLines(revisions: readonly number[]): Promise<string[]> {
    const { cluster } = this;
    const { peers } = this.#options;
    const otherMembers = cluster.members().filter(({ id }) => id !== cluster.localId);
    const requests = [
      this.auditLines(revisions),
      ...otherMembers.map((member) => peers.auditLines(member, revisions)),
    ];
    const results = await Promise.allSettled(requests);
    return currentLines(results.map((result) => (result.status === "fulfilled" ? result.value : [])));
  }

  /**
   * Resolves when this member has been removed from the cluster. `onRemoved` exits the process shortly
   * afterwards.
   */
  get removed(): Promise<void> {
    return this.#removal.promise;
  }

  /**
   * Transfers leadership to `target`.
   * @throws EtcdError
   */
  async moveLeader(target: MemberId): Promise<void> {
    if (this.isLeader) await this.#withinOneSecond(this.leases.checkpointAll());
    return this.log.transferLeadership(target);
  }

  /** The replicated alarms, and this member's local ones: NOSPACE for a full disk, and CORRUPT for a corrupt backend. */
  alarms(): AlarmMember[] {
    const alarms = this.machine.alarms.list();
    const memberID = this.cluster.localId;
    const add = (alarm: AlarmType) => {
      if (alarms.some((raised) => raised.memberID === memberID && raised.alarm === alarm)) return;
      alarms.push(create("AlarmMember", { memberID, alarm }));
    };
    if (this.#options.diskSpace.isFull) add(AlarmType.NOSPACE);
    if (this.corruption.alarm !== undefined) add(AlarmType.CORRUPT);
    return alarms;
  }

  /** Whether a replicated CORRUPT alarm blocks requests in the whole cluster. */
  get isClusterCorrupt(): boolean {
    return this.machine.alarms.has(AlarmType.CORRUPT);
  }

  /** Clears this member's local CORRUPT alarm if `alarm` names it. */
  disarmLocal({ memberID, alarm }: Pick<AlarmMember, "memberID" | "alarm">): void {
    if (memberID === this.cluster.localId && alarm === AlarmType.CORRUPT) this.corruption.disarm();
  }

  get isDiskFull(): boolean {
    return this.#options.diskSpace.isFull;
  }

  backendSizes(): BackendSizes {
    return this.machine.storage.backend.sizes();
  }

  get walBytes(): number {
    return this.log.sizeBytes;
  }

  *hashAll(): DiskSteps<{ hash: number; revision: number }> {
    const { revision } = this.store;
    const startMs = this.monotonicMs();
    const hash = yield* this.store.hash(hashedBuckets);
    this.metrics.hashSeconds.observe((this.monotonicMs() - startMs) / 1000);
    return { hash, revision };
  }

  *hashKv(
    revision: number,
  ): DiskSteps<{ hash: number; compactRevision: number; hashRevision: number; currentRevision: number }> {
    const cached = this.machine.storage.hashes.at(revision);
    if (cached) return { ...cached, currentRevision: this.store.revision };
    const startMs = this.monotonicMs();
    const result = yield* this.store.hashByRevision(revision);
    this.metrics.hashRevisionSeconds.observe((this.monotonicMs() - startMs) / 1000);
    return { ...result, currentRevision: result.revision };
  }

  revisionAt(timeMs: number): RevisionAtTime {
    return this.machine.storage.times.at(timeMs);
  }

  timesOf(revisions: readonly Revision[]): Steps<TimeOfRevision[]> {
    return this.machine.storage.times.of(revisions);
  }

  physicallyCompacted(revision: number): Promise<void> {
    return this.machine.storage.compaction.done(revision);
  }

  /**
   * Proposes a compaction at `revision` and resolves when it is applied.
   * @throws EtcdError
   */
  compact(revision: number): Promise<void> {
    const request = { revision, physical: false };
    const bytes = encodeCompactionRequest(revision);
    return this.proposeAndWait({ kind: compaction, bytes, request });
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

  /** Returns the quota usage and the operations that near-quota compaction needs. */
  quotaSource(): QuotaSource {
    const noSpace = () => this.machine.alarms.list(AlarmType.NOSPACE);
    return {
      quotaBytes: this.quotaBackendBytes,
      usedBytes: () => this.#quota.usedBytes,
      slackBytes: () => this.backendSizes().slackBytes ?? 0,
      defragment: () => this.machine.defragment(false),
      checkOverrun: () => this.#quota.checkOverrun(),
      spareBytes: () => {
        const { totalBytes, inUseBytes, slackBytes = 0, spareBytes } = this.backendSizes();
        return totalBytes - inUseBytes - slackBytes + (spareBytes ?? Number.POSITIVE_INFINITY);
      },
      isLeader: () => this.isLeader,
      revision: () => this.store.revision,
      compactRevision: () => this.store.compactRevision,
      compact: (revision) => this.compact(revision).then(() => this.physicallyCompacted(revision)),
      hasAlarm: () => noSpace().length > 0,
      disarmAlarm: async () => {
        for (const { memberID } of noSpace()) {
          await this.proposeAndWait(alarmChange("DEACTIVATE", memberID, AlarmType.NOSPACE));
        }
      },
    };
  }

  defragment(): Promise<void> {
    return this.machine.defragment();
  }

  /**
   * Returns an unused positive lease ID. It is hard to guess, because anyone who knows it can revoke the
   * lease.
   */
  newLeaseId(): LeaseId {
    for (;;) {
      const id = BigInt.asUintN(63, this.#options.random64()) as LeaseId;
      if (id !== noLease && !this.lessor.has(id)) return id;
    }
  }

  /** Opens a snapshot of the store in etcd's database file format. */
  openSnapshot(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    return this.machine.snapshot(reader).then((snapshot) => {
      const startMs = this.monotonicMs();
      let isOpen = true;
      const close = () => {
        if (isOpen) this.metrics.backendSnapshotSeconds.observe((this.monotonicMs() - startMs) / 1000);
        isOpen = false;
        snapshot.close();
      };
      return { ...snapshot, close };
    });
  }

  /**
   * Fetches the TTLs of a lease from the leader.
   * @throws EtcdError `leaseNotFound`, among others.
   */
  leaseTimes(id: LeaseId, withKeys: boolean): Promise<LeaseTimes> {
    return this.#leaseCalls.times(id, withKeys);
  }

  /**
   * Serves HashKV for a peer.
   * @throws EtcdError `compacted` or `futureRev`.
   */
  async peerHash(revision: number): Promise<PeerHash> {
    const { hash, compactRevision, hashRevision, currentRevision } = await this.scheduler.toPromise(
      this.hashKv(revision),
    );
    return { hash, compactRevision, hashRevision, revision: currentRevision };
  }

  /** As `leaseTimes`, but rejects with `notLeader` instead of forwarding. */
  leaseTimesHere(id: LeaseId, withKeys: boolean): Promise<LeaseTimes> {
    return this.#leaseCalls.timesHere(id, withKeys);
  }

  /** Serves renewals that a peer has forwarded: see `LeaseCalls.renewHere`. */
  renewLeasesHere(ids: readonly LeaseId[]): Promise<number[]> {
    return this.#leaseCalls.renewHere(ids);
  }

  get quotaBackendBytes(): number {
    return quotaBytes(this.#options.settings);
  }

  get maxTxnOps(): number {
    return this.#options.settings.maxTxnOps;
  }

  get maxRequestBytes(): number {
    return this.#options.settings.maxRequestBytes;
  }

  get watchProgressIntervalMs(): number {
    return this.#options.settings.watchProgressIntervalMs;
  }

  /**
   * The request timeout in milliseconds.
   * @see etcd's `ServerConfig.ReqTimeout`
   */
  get requestTimeoutMs(): number {
    return requestTimeoutMs(this.#options.settings);
  }

  get electionTimeoutMs(): number {
    return electionTimeoutMs(this.#options.settings);
  }

  get logger(): Logger {
    return this.#options.logger;
  }

  jitter(): number {
    return Number(BigInt.asUintN(32, this.#options.random64())) / 2 ** 32;
  }

  after(delayMs: number, callback: () => void): Timer {
    return this.#options.clock.after(delayMs, callback);
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs();
  }
}
