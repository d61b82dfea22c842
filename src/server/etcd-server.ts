/** The interface of one member to the RPC services. Its components are wired together in server-core.ts. */

import { authBuckets } from "../auth/auth-state.ts";
import { type HeaderFields, headerPrefix } from "../codec/header.ts";
import { create, toBinary } from "../codec/messages.ts";
import type { EtcdError } from "../errors/etcd-error.ts";
import { errors } from "../errors/table.ts";
import {
  type AlarmMember,
  AlarmMemberSchema,
  AlarmType,
  CompactionRequestSchema,
} from "../gen/tables/etcdserverpb/rpc.ts";
import { leaseBucket } from "../lease/lessor.ts";
import type { Timer } from "../lib/clock.ts";
import { formatGoDuration } from "../lib/go-duration.ts";
import {
  type LeaseId,
  type MemberId,
  noLease,
  noMember,
  type RaftIndex,
  type Revision,
  type Term,
} from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { DiskSteps, Steps } from "../lib/steps.ts";
import { etcdVersion, type MemberVersions, storageVersionIn } from "../lib/versions.ts";
import { membershipBuckets } from "../membership/cluster.ts";
import { metaBucket } from "../membership/conf-state-row.ts";
import {
  type Joined,
  type JoinOrigin,
  type JoinRequest,
  type JoinResponse,
  statusHeader,
} from "../replication/raft/auto/protocol.ts";
import { alarmChange } from "../requests/alarm/alarm.ts";
import { alarmBucket } from "../requests/alarm/alarms.ts";
import { compaction } from "../requests/kv/compaction.ts";
import type { ProposedRequest } from "../requests/request-kind.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../state/snapshot/database-snapshot.ts";
import type { RevisionAtTime, TimeOfRevision } from "../state/store/revision-times.ts";
import type { AuditLog } from "./audit/audit-log.ts";
import { currentLines } from "./audit/timelines.ts";
import type { NearQuotaOptions } from "./auto-compaction/near-quota.ts";
import { CorruptionChecks } from "./corruption/corruption-checks.ts";
import { Downgrades } from "./members/downgrade.ts";
import { type MemberReport, statusFields } from "./members/member-report.ts";
import { MemberStates } from "./members/member-states.ts";
import { ReadTimes } from "./metrics/read-times.ts";
import type { LeaseTimes, PeerHash } from "./peers.ts";
import { ServerCore } from "./server-core.ts";
import {
  type BackupProgress,
  type EtcdServerDependencies,
  electionTimeoutMs,
  quotaBytes,
  requestTimeoutMs,
} from "./server-options.ts";

export type { EtcdServerDependencies, EtcdServerSettings } from "./server-options.ts";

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

export class EtcdServer extends ServerCore {
  readonly downgrades: Downgrades;
  readonly readTimes: ReadTimes;
  /** Status reports of all members. */
  readonly memberStates: MemberStates;
  /**
   * Returns undefined unless this member writes the backup. Assigned by the backup writer (`--backup-to`).
   */
  backupProgress: () => BackupProgress | undefined = () => undefined;
  /** Returns the metrics to include in this member's reports. */
  reportedMetrics: () => string = () => "";
  readonly #headerPrefix: Uint8Array;
  readonly #hashChecks: CorruptionChecks;

  constructor(deps: EtcdServerDependencies) {
    super(deps);
    this.readTimes = new ReadTimes({
      turnClock: this.turnClock,
      metrics: this.metrics,
      logger: deps.logger.at("server/metrics/read-times.ts"),
      warnAfterMs: deps.settings.warningApplyDurationMs,
      slowTraces: this.slowTraces,
    });
    const { id, localId } = deps.cluster;
    this.#headerPrefix = headerPrefix({ clusterId: id, memberId: localId });
    const linearize = () => new Promise<void>((resolve, reject) => this.linearizable(resolve, reject));
    this.downgrades = new Downgrades({
      cluster: deps.cluster,
      logger: deps.logger.at("server/members/downgrade.ts"),
      linearize,
      propose: (request) => this.#proposeAndWait(request),
    });
    const { cluster, peers } = deps;
    this.memberStates = new MemberStates({ cluster, peers, own: () => this.report() });
    this.#hashChecks = new CorruptionChecks({
      parts: deps,
      isLeader: () => this.isLeader,
      hash: () => this.store.hashByRevision(0),
      run: (steps) => this.stepped(steps),
      compactionHashes: () => this.storage.current.hashes.latestFirst(),
      linearize,
      propose: (request) => this.propose(request, () => {}),
    });
  }

  /** `--audit-log`. */
  get audit(): AuditLog | undefined {
    return this.deps.audit;
  }

  override start(): Promise<void> {
    this.#hashChecks.start();
    const published = super.start();
    void published.then(this.catchingUp.resolve);
    return published;
  }

  /**
   * Resolves when this member has reapplied the entries it had before the restart or, if it is joining, when
   * it has become part of the cluster. An earlier read could miss acknowledged writes.
   */
  get caughtUp(): Promise<void> {
    return this.catchingUp.promise;
  }

  override stop(): Promise<void> {
    this.#hashChecks.stop();
    return super.stop();
  }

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
    return { prefix: this.#headerPrefix, revision, raftTerm: this.deps.node.term };
  }

  raftStatus(): { term: Term; leader: MemberId; commitIndex: RaftIndex; appliedIndex: RaftIndex } {
    const { term, leader, commitIndex } = this.deps.node;
    return { term, leader, commitIndex, appliedIndex: this.appliedIndex };
  }

  get hasLeader(): boolean {
    return this.deps.node.leader !== noMember;
  }

  /**
   * A follower with a full WAL disk cannot catch up, so it fails linearizable reads at once and the client
   * retries on another member.
   */
  override linearizable(ready: () => void, failed: (error: EtcdError) => void): void {
    const { diskSpace, clock } = this.deps;
    const isBehind =
      diskSpace.isFull &&
      !this.isLeader &&
      this.clusterComponents.walStallMonitor.isStalled(clock.monotonicMs());
    if (isBehind) failed(errors.unhealthy());
    else super.linearizable(ready, failed);
  }

  /**
   * Whether a WAL write has been pending for longer than the request timeout. No write can complete in that
   * state.
   */
  get isWalStalled(): boolean {
    return (
      this.clusterComponents.walStallMonitor.stalledMs(this.deps.clock.monotonicMs()) > this.requestTimeoutMs
    );
  }

  /** Time since this member learned of the current leader, or since it lost the last one. */
  get leaderMs(): number {
    return this.leadership.unchangedMs(this.monotonicMs());
  }

  /** Returns this member's own status report. */
  report(): MemberReport {
    const problem = this.isWalStalled ? "WAL writes are stalled" : "";
    return { status: statusFields(this), problem, metrics: this.reportedMetrics() };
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
    const { cluster, peers } = this.deps;
    const otherMembers = cluster.members().filter(({ id }) => id !== cluster.localId);
    const requests = [
      this.auditLines(revisions),
      ...otherMembers.map((member) => peers.auditLines(member, revisions)),
    ];
    const results = await Promise.allSettled(requests);
    return currentLines(results.map((result) => (result.status === "fulfilled" ? result.value : [])));
  }

  /**
   * Resolves when this member has fully joined the cluster. With `--initial-cluster-state auto`, that is when
   * it becomes a voter.
   */
  get joined(): Promise<void> {
    return this.clusterComponents.auto?.reconciler.reconciled ?? Promise.resolve();
  }

  /**
   * Resolves when this member has been removed from the cluster. `onRemoved` exits the process shortly
   * afterwards.
   */
  get removed(): Promise<void> {
    return this.clusterComponents.departure.removed;
  }

  /** Undefined unless this member runs with `--initial-cluster-state auto`. */
  bootstrapStatus(caller: MemberId): Joined | undefined {
    const { settings, cluster, node, peers } = this.deps;
    if (settings.auto === undefined) return undefined;
    const progress = this.isLeader ? node.status().progress.get(caller) : undefined;
    return {
      kind: "joined",
      ...statusHeader(settings.auto),
      clusterId: cluster.id,
      memberId: cluster.localId,
      members: cluster.members(),
      hasLeader: this.hasLeader,
      leaderId: node.leader,
      last: { term: node.lastTerm, index: node.lastIndex },
      decision: settings.auto.decision,
      caller: {
        isRemoved: cluster.isRemoved(caller),
        isConnected: peers.activeSinceMs(caller) !== undefined,
        matchIndex: progress?.match ?? (0 as RaftIndex),
      },
    };
  }

  /**
   * Asks the leader to add a member. Returns undefined unless this member runs with `--initial-cluster-state
   * auto`.
   * @throws EtcdError
   */
  join(request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse> | undefined {
    return this.clusterComponents.auto?.admission.join(request, origin);
  }

  /** As `join`, for a request that a peer has forwarded to this member as the leader. */
  joinHere(request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse> | undefined {
    return this.clusterComponents.auto?.admission.joinHere(request, origin);
  }

  /**
   * Transfers leadership to `target`.
   * @throws EtcdError
   */
  async moveLeader(target: MemberId): Promise<void> {
    if (this.isLeader) await this.withinOneSecond(this.leases.checkpointAll());
    return this.clusterComponents.transfer.moveTo(target, this.requestTimeoutMs);
  }

  /** The replicated alarms, and this member's local ones: NOSPACE for a full disk, and CORRUPT for a corrupt backend. */
  alarms(): AlarmMember[] {
    const alarms = this.deps.alarms.list();
    const memberID = this.cluster.localId;
    const add = (alarm: AlarmType) => {
      if (alarms.some((raised) => raised.memberID === memberID && raised.alarm === alarm)) return;
      alarms.push(create(AlarmMemberSchema, { memberID, alarm }));
    };
    if (this.deps.diskSpace.isFull) add(AlarmType.NOSPACE);
    if (this.corruption.alarm !== undefined) add(AlarmType.CORRUPT);
    return alarms;
  }

  /** Whether a replicated CORRUPT alarm blocks requests in the whole cluster. */
  get isClusterCorrupt(): boolean {
    return this.deps.alarms.has(AlarmType.CORRUPT);
  }

  /** Clears this member's local CORRUPT alarm if `alarm` names it. */
  disarmLocal({ memberID, alarm }: Pick<AlarmMember, "memberID" | "alarm">): void {
    if (memberID === this.cluster.localId && alarm === AlarmType.CORRUPT) this.corruption.disarm();
  }

  get isDiskFull(): boolean {
    return this.deps.diskSpace.isFull;
  }

  backendSizes(): { totalBytes: number; inUseBytes: number } {
    return this.storage.current.backend.sizes();
  }

  get walBytes(): number {
    return this.deps.wal.sizeBytes;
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
    const cached = this.storage.current.hashes.at(revision);
    if (cached) return { ...cached, currentRevision: this.store.revision };
    const startMs = this.monotonicMs();
    const result = yield* this.store.hashByRevision(revision);
    this.metrics.hashRevisionSeconds.observe((this.monotonicMs() - startMs) / 1000);
    return { ...result, currentRevision: result.revision };
  }

  revisionAt(timeMs: number): RevisionAtTime {
    return this.storage.current.times.at(timeMs);
  }

  timesOf(revisions: readonly Revision[]): Steps<TimeOfRevision[]> {
    return this.storage.current.times.of(revisions);
  }

  physicallyCompacted(revision: number): Promise<void> {
    return this.storage.current.compaction.done(revision);
  }

  /**
   * Proposes a compaction at `revision` and resolves when it is applied.
   * @throws EtcdError
   */
  compact(revision: number): Promise<void> {
    const request = { revision, physical: false };
    const message = create(CompactionRequestSchema, { revision: BigInt(revision) });
    const bytes = toBinary(CompactionRequestSchema, message);
    return this.#proposeAndWait({ kind: compaction, bytes, request });
  }

  /**
   * Proposes a request and resolves when it is applied.
   * @throws EtcdError
   */
  #proposeAndWait<Request>(request: ProposedRequest<Request>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.propose(request, (error) => (error ? reject(error) : resolve()));
    });
  }

  /** Returns the quota usage and the operations that near-quota compaction needs. */
  quotaSource(): QuotaSource {
    const noSpace = () => this.deps.alarms.list(AlarmType.NOSPACE);
    return {
      quotaBytes: this.quotaBackendBytes,
      usedBytes: () => this.storage.quota.usedBytes,
      spareBytes: () => {
        const { totalBytes, inUseBytes } = this.storage.current.backend.sizes();
        const onDisk = this.deps.diskSpace.spaces.map(({ space }) => space.availableBytes);
        return totalBytes - inUseBytes + Math.min(...onDisk);
      },
      isLeader: () => this.isLeader,
      revision: () => this.store.revision,
      compactRevision: () => this.store.compactRevision,
      compact: (revision) => this.compact(revision).then(() => this.physicallyCompacted(revision)),
      hasAlarm: () => noSpace().length > 0,
      disarmAlarm: async () => {
        for (const { memberID } of noSpace()) {
          await this.#proposeAndWait(alarmChange("DEACTIVATE", memberID, AlarmType.NOSPACE));
        }
      },
    };
  }

  async defragment(): Promise<void> {
    const { clock, logger } = this.deps;
    const { backend, writer } = this.storage.current;
    const startMs = clock.monotonicMs();
    logger.info("starting defragment");
    this.metrics.defragsInFlight.inc();
    try {
      await writer.flush();
      await backend.defragment();
    } catch (error) {
      // Ignore the error if a leader's snapshot replaced and closed the store. The new store is not
      // fragmented.
      if (this.storage.current.backend === backend) throw error;
    } finally {
      this.metrics.defragsInFlight.inc(-1);
    }
    const tookMs = clock.monotonicMs() - startMs;
    this.metrics.defragSeconds.observe(tookMs / 1000);
    logger.info("finished defragment", { took: formatGoDuration(tookMs) });
  }

  /**
   * Returns an unused positive lease ID. It is hard to guess, because anyone who knows it can revoke the
   * lease.
   */
  newLeaseId(): LeaseId {
    for (;;) {
      const id = BigInt.asUintN(63, this.deps.random64()) as LeaseId;
      if (id !== noLease && !this.lessor.has(id)) return id;
    }
  }

  /** Opens a snapshot of the store in etcd's database file format. */
  openSnapshot(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    return this.storage.openSnapshot(reader).then((snapshot) => {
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
    return this.leaseCalls.times(id, withKeys);
  }

  /**
   * Serves HashKV for a peer.
   * @throws EtcdError ErrCompacted or ErrFutureRev.
   */
  async peerHash(revision: number): Promise<PeerHash> {
    const { hash, compactRevision, hashRevision, currentRevision } = await this.stepped(
      this.hashKv(revision),
    );
    return { hash, compactRevision, hashRevision, revision: currentRevision };
  }

  /** As `leaseTimes`, but rejects with ErrNotLeader instead of forwarding. */
  leaseTimesHere(id: LeaseId, withKeys: boolean): Promise<LeaseTimes> {
    return this.leaseCalls.timesHere(id, withKeys);
  }

  /** Serves renewals that a peer has forwarded: see `LeaseCalls.renewHere`. */
  renewLeasesHere(ids: readonly LeaseId[]): Promise<number[]> {
    return this.leaseCalls.renewHere(ids);
  }

  get quotaBackendBytes(): number {
    return quotaBytes(this.deps.settings);
  }

  get maxTxnOps(): number {
    return this.deps.settings.maxTxnOps;
  }

  get maxRequestBytes(): number {
    return this.deps.settings.maxRequestBytes;
  }

  get watchProgressIntervalMs(): number {
    return this.deps.settings.watchProgressIntervalMs;
  }

  /**
   * The request timeout in milliseconds.
   * @see etcd's `ServerConfig.ReqTimeout`
   */
  get requestTimeoutMs(): number {
    return requestTimeoutMs(this.deps.settings);
  }

  get electionTimeoutMs(): number {
    return electionTimeoutMs(this.deps.settings);
  }

  get logger(): Logger {
    return this.deps.logger;
  }

  jitter(): number {
    return Number(BigInt.asUintN(32, this.deps.random64())) / 2 ** 32;
  }

  after(delayMs: number, callback: () => void): Timer {
    return this.deps.clock.after(delayMs, callback);
  }

  monotonicMs(): number {
    return this.deps.clock.monotonicMs();
  }
}
