/**
 * Wires the components of a member together: event routing, startup, shutdown and the request path. The
 * remaining operations that the RPC services use are in etcd-server.ts.
 */

import type { EtcdError } from "../errors/etcd-error.ts";
import { errors } from "../errors/table.ts";
import type { Lessor } from "../lease/lessor.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import type { SnapshotMetadata } from "../lib/raft-entry.ts";
import { type Message, MessageType } from "../lib/raft-message.ts";
import type { DiskSteps } from "../lib/steps.ts";
import { TurnClock } from "../lib/turn-clock.ts";
import { etcdVersion } from "../lib/versions.ts";
import type { Cluster } from "../membership/cluster.ts";
import { formatId } from "../membership/member.ts";
import type { ServerMetrics } from "../metrics/server-metrics.ts";
import type { MvccStore } from "../mvcc/store.ts";
import { WatchHub } from "../mvcc/watch/watch-hub.ts";
import type { SoftState } from "../raft/ready.ts";
import { type ClusterComponents, createClusterComponents } from "../replication/raft/cluster-components.ts";
import { reportLateHeartbeats } from "../replication/raft/late-heartbeats.ts";
import { Leadership } from "../replication/raft/leadership.ts";
import { LinearizableReads } from "../replication/raft/linearizable-reads.ts";
import type { MemberChanges } from "../replication/raft/member-changes.ts";
import { RaftLoop } from "../replication/raft/raft-loop.ts";
import type { IncomingSnapshot } from "../replication/raft/receive-snapshot.ts";
import type { ProposalDone, ProposedRequest } from "../requests/request-kind.ts";
import { Applier, isPermitted } from "../state/apply/applier.ts";
import type { ApplyContext } from "../state/apply/apply-context.ts";
import { ApplyLoop } from "../state/apply/apply-loop.ts";
import { ApplyTimer } from "../state/apply/apply-timer.ts";
import type { Proposals } from "../state/apply/proposal.ts";
import { CooperativeScheduler, type Gate } from "../state/cooperative-scheduler.ts";
import { MemberStorage } from "../state/state-machine.ts";
import { WatchDriver } from "../state/watch-driver.ts";
import { Authentication } from "./auth/authentication.ts";
import { CorruptionPolicy } from "./corruption/corruption-policy.ts";
import { LeaseCalls } from "./leases/lease-calls.ts";
import { LeaseManager } from "./leases/lease-manager.ts";
import { publish } from "./members/publisher.ts";
import { SlowTraces } from "./metrics/slow-traces.ts";
import {
  type LargeWrite,
  LargeWrites,
  smallWriteBytesMax,
  type WriteSender,
} from "./propose/large-writes.ts";
import { createProposals, Proposer } from "./propose/proposer.ts";
import { type EtcdServerDependencies, electionTimeoutMs, requestTimeoutMs } from "./server-options.ts";

const ignore = () => {};
const never = () => false;

export class ServerCore {
  readonly cluster: Cluster;
  readonly lessor: Lessor;
  readonly scheduler: CooperativeScheduler;
  readonly corruption: CorruptionPolicy;
  readonly turnClock: TurnClock;
  readonly watchHub: WatchHub;
  readonly metrics: ServerMetrics;
  readonly auth: Authentication;
  /**
   * The current store. It is replaced when a leader's snapshot is installed, so callers must not cache it.
   */
  store: MvccStore;
  /**
   * False if some calls may have to be rejected: on a learner, without a leader, or while waiting for
   * authentication to be enabled.
   */
  servesAll = false;
  /** Lease timing on the leader, used for keep-alives. */
  readonly leases: LeaseManager;
  /** Membership changes. */
  readonly members: MemberChanges;
  readonly slowTraces: SlowTraces;
  protected readonly deps: EtcdServerDependencies;
  protected readonly clusterComponents: ClusterComponents;
  protected readonly leaseCalls: LeaseCalls;
  protected readonly storage: MemberStorage;
  protected readonly catchingUp = Promise.withResolvers<void>();
  protected readonly leadership: Leadership;
  readonly #proposals: Proposals;
  readonly #proposer: Proposer;
  readonly #largeWrites: LargeWrites;
  #applyContext: ApplyContext | undefined;
  readonly #applyLoop: ApplyLoop;
  readonly #raftLoop: RaftLoop;
  readonly #reads: LinearizableReads;
  readonly #watches: WatchDriver;
  #isLearner = false;
  #fatal = false;
  #stopping = false;
  #removed = false;
  #lastTickMs = 0;

  constructor(deps: EtcdServerDependencies) {
    this.deps = deps;
    const { clock, cluster, node, lessor } = deps;
    this.cluster = cluster;
    this.lessor = lessor;
    this.metrics = deps.metrics;
    this.corruption = new CorruptionPolicy({
      cluster,
      clock,
      logger: deps.logger.at("server/corruption/corruption-policy.ts"),
      replacesData: deps.settings.auto?.replacesCorruptData === true,
      replayedIndex: node.lastIndex,
      // Corruption may be detected inside a constructor or an apply.
      halt: (error) => clock.nextTurn(() => this.#failed(error)),
    });
    this.scheduler = new CooperativeScheduler(clock);
    this.turnClock = new TurnClock(clock);
    this.store = deps.store;
    this.watchHub = new WatchHub(deps.store, () => clock.monotonicMs());
    this.#largeWrites = new LargeWrites(clock);
    this.leadership = new Leadership(deps);
    this.slowTraces = new SlowTraces({ ...deps, revision: () => this.store.revision });
    this.#proposals = createProposals(
      deps,
      this.turnClock,
      this.slowTraces,
      () => this.store.revision,
      (request) => isPermitted(this.#applyContext!, request),
    );
    this.storage = this.#createStorage();
    this.auth = new Authentication(deps, {
      appliedIndex: () => this.#applyLoop.applied,
      linearizable: (ready, failed) => this.linearizable(ready, failed),
      onReady: () => this.#leadershipChanged(),
    });
    this.#applyLoop = this.#createApplyLoop();
    this.#raftLoop = this.#createRaftLoop();
    this.#proposer = new Proposer({
      deps,
      metrics: this.metrics,
      turnClock: this.turnClock,
      leadership: this.leadership,
      raftLoop: this.#raftLoop,
      pending: this.#proposals,
      isStopped: () => this.isStopped,
    });
    this.#reads = new LinearizableReads({
      node,
      applyLoop: this.#applyLoop,
      clock,
      raftLoop: this.#raftLoop,
      isSoleVoterLeader: () => this.leadership.isSoleVoterLeader,
      random64: deps.random64,
      metrics: this.metrics,
    });
    this.#watches = new WatchDriver({
      hub: this.watchHub,
      clock,
      onBacklog: () => this.scheduler.throttle(),
      onFatal: (error) => this.#failed(error),
    });
    this.clusterComponents = this.#createClusterComponents();
    this.members = this.clusterComponents.changes;
    this.leases = this.#createLeaseManager();
    this.leaseCalls = this.#createLeaseCalls();
  }

  #createStorage(): MemberStorage {
    return new MemberStorage({
      deps: this.deps,
      scheduler: this.scheduler,
      corruption: this.corruption,
      raftLoop: () => this.#raftLoop,
      propose: (request, done) => this.#proposer.propose(request, done),
      isStopped: () => this.isStopped,
      onFatal: (error) => this.#failed(error),
    });
  }

  #createApplyLoop(): ApplyLoop {
    const { clock, logger, node, cluster, lessor, alarms, settings } = this.deps;
    const { metrics } = this;
    const timer = new ApplyTimer({ metrics, logger, warnAfterMs: settings.warningApplyDurationMs });
    const context: ApplyContext = {
      store: this.store,
      lessor,
      cluster,
      alarms,
      auth: this.auth,
      proposals: this.#proposals,
      rejections: this.corruption,
      logger,
      leaseClockMs: () => this.leases.nowMs(),
      hasSpaceFor: (bytes) => this.storage.quota.hasSpaceFor(bytes),
      onNoSpace: (then) => this.storage.quota.raiseAlarm(then),
      applyConfChange: (change) => this.#raftLoop.applyConfChange(change),
      onMembershipChange: () => this.#membershipChanged(),
      onLeaderEntry: (term) => this.#leaderEntryApplied(term),
      onCompaction: (revision, previous) => this.storage.current.hashes.scheduled(revision, previous),
      onLeaseRevoked: (id) => this.leases.revoked(id),
      onApplied: (proposed, error, result) => {
        if (!error) proposed.kind.count(metrics, proposed.request, result);
        timer.add(proposed, error);
      },
    };
    this.#applyContext = context;
    return new ApplyLoop(node.appliedIndex, {
      clock,
      applier: new Applier(context),
      timer,
      entriesPerClockCheck: timer.entriesPerClockCheck,
      onApplied: (index) => this.#applied(index),
      onFatal: (error) => this.#failed(error),
    });
  }

  #createRaftLoop(): RaftLoop {
    const { settings, clock, logger, node, wal } = this.deps;
    return new RaftLoop({
      logger: logger.at("replication/raft/raft-loop.ts"),
      node,
      wal,
      clock,
      tickMs: settings.tickMs,
      admit: (entries) => {
        const count = this.#watches.admit(entries.length);
        return this.storage.current.writer.admit(count < entries.length ? entries.slice(0, count) : entries);
      },
      applyLoop: this.#applyLoop,
      proposals: this.#proposals,
      onReadState: (index, context) => this.#reads.confirmed(index, context),
      onSoftState: (state) => this.#softStateChanged(state),
      onRejected: (entries) => this.#proposer.rejected(entries),
      onTick: () => this.#tick(),
      send: (messages) => this.#send(messages),
      onSnapshot: ({ metadata }) => this.storage.accept(metadata),
      install: ({ metadata }) => this.#install(metadata),
      onFatal: (error) => this.#failed(error),
    });
  }

  #createClusterComponents(): ClusterComponents {
    const { node } = this.deps;
    return createClusterComponents({
      parts: this.deps,
      proposals: this.#proposals,
      whenCaughtUp: (run) => this.#applyLoop.whenApplied(node.commitIndex, run),
      process: () => this.#raftLoop.process(),
      transfer: (target) => {
        this.#raftLoop.withNode(() => node.transferLeader(target));
      },
      isLeader: () => this.isLeader,
      linearize: () => new Promise((resolve, reject) => this.linearizable(resolve, reject)),
      propose: (proposal) => this.propose(proposal, ignore),
    });
  }

  #createLeaseManager(): LeaseManager {
    const { settings, clock, logger, lessor, metrics } = this.deps;
    return new LeaseManager({
      lessor,
      clock,
      settings,
      metrics,
      walStallMonitor: this.clusterComponents.walStallMonitor,
      logger: logger.at("server/leases/lease-manager.ts"),
      proposeHere: (request, done) =>
        this.#proposer.proposeHere({ ...request, caller: this.auth.asRoot }, done),
      confirmLeadership: (then, failed, needsState) => this.#confirmLeadership(then, failed, needsState),
      forwardRenewal: (id, done) => this.leaseCalls.renew(id, done),
      runSteps: (steps) => this.runSteps(steps, ignore, (error) => this.#failed(error), never),
    });
  }

  #createLeaseCalls(): LeaseCalls {
    return new LeaseCalls({
      deps: this.deps,
      leaderCalls: this.clusterComponents.leaderCalls,
      store: () => this.store,
      linearizable: (ready, failed) => this.linearizable(ready, failed),
      stepped: (steps) => this.stepped(steps),
      manager: this.leases,
    });
  }

  /**
   * Starts Raft. Resolves when this member is part of the cluster and has published its name and client URLs.
   */
  start(): Promise<void> {
    const { node, cluster, clock, logger, remotes } = this.deps;
    this.#lastTickMs = clock.monotonicMs();
    this.leadership.start(this.#lastTickMs);
    this.clusterComponents.peerSet.addRemotes(remotes);
    this.#membershipChanged();
    this.#raftLoop.start();
    this.#raftLoop.process();
    const { voters, votersOutgoing } = node.confState;
    let catchUpIndex = node.commitIndex;
    if (votersOutgoing.length === 0 && voters.length === 1 && voters[0] === cluster.localId) {
      catchUpIndex = node.lastIndex;
      node.campaign();
      this.#raftLoop.process();
    }
    this.#applyLoop.whenApplied(catchUpIndex, () => {
      if (cluster.member(cluster.localId) !== undefined) this.catchingUp.resolve();
    });
    this.storage.current.compaction.poke();
    this.storage.quota.logQuota();
    logger.info("starting etcd server", {
      "local-member-id": formatId(cluster.localId),
      "local-server-version": etcdVersion,
      "cluster-id": formatId(cluster.id),
      "cluster-version": cluster.version ?? "to_be_decided",
    });
    return publish(this.deps, {
      isStopping: () => this.#stopping,
      propose: (request, done) => this.propose(request, done),
    });
  }

  /**
   * Transfers leadership, stops accepting requests, finishes work in progress, and closes the WAL and the
   * store.
   */
  async stop(): Promise<void> {
    if (this.#stopping) return;
    if (!this.#fatal && !this.#removed) await this.withinOneSecond(this.#transferLeadership());
    this.#stopping = true;
    this.leases.stop();
    this.auth.stop();
    this.clusterComponents.leaderCalls.stop();
    this.#reads.failAll(errors.stopped());
    this.#proposer.failAll();
    this.#raftLoop.stop();
    await this.storage.stop({ flush: !this.#fatal, beforeClose: () => this.#applyLoop.halt() });
  }

  async #transferLeadership(): Promise<void> {
    if (this.isLeader) await this.leases.checkpointAll();
    await this.clusterComponents.transfer.beforeStop(electionTimeoutMs(this.deps.settings));
  }

  protected withinOneSecond(work: Promise<void>): Promise<void> {
    const timeout = new Promise<void>((resolve) => {
      this.deps.clock.after(1000, resolve);
    });
    return Promise.race([work, timeout]);
  }

  // Inputs from the peer transport.

  /** Handles a Raft message other than MsgSnap. */
  receive(message: Message): void {
    const { cluster } = this;
    if (message.to !== cluster.localId || message.type === MessageType.snap) return;
    if (!this.isRemoved(message.from)) this.#raftLoop.receive(message);
  }

  /**
   * Whether messages from a member must be ignored because it was removed. A removed leader is exempt, so
   * that it can transfer leadership.
   */
  isRemoved(id: MemberId): boolean {
    return this.cluster.isRemoved(id) && id !== this.deps.node.leader;
  }

  /**
   * Handles a snapshot from the leader. Resolves when the file is no longer needed; rejects if it could not
   * be used.
   */
  receiveSnapshot(snapshot: IncomingSnapshot): Promise<void> {
    return this.storage.receive(snapshot);
  }

  /** Reports that a message to member `id` was lost. */
  reportUnreachable(id: MemberId): void {
    this.#raftLoop.reportUnreachable(id);
  }

  /** Call when this member learns of its own removal, by applying it or from a peer. */
  wasRemoved(): void {
    if (this.#removed) return;
    this.#removed = true;
    const { logger, onRemoved } = this.deps;
    const { departure } = this.clusterComponents;
    departure.markRemoved();
    void departure.waitUntilSafeToExit().then(() => {
      if (this.#stopping) return;
      logger.warn("server error", { error: "the member has been permanently removed from the cluster" });
      logger.warn("data-dir used by this member must be removed");
      onRemoved();
    });
  }

  // Request path.

  /** A large request with a `sender` first waits for admission: see `LargeWrites`. */
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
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
    const { quota, current } = this.storage;
    const corrupt = request.kind.touchesData && this.corruption.writeError(current.writer.hasCapacity);
    if (this.#removed) done(errors.stopped());
    else if (corrupt) done(corrupt);
    else if (quota.accepts(request.kind.addedBytes(request.request))) this.#proposer.propose(request, done);
    else quota.beforeReject(() => done(errors.noSpace()));
  }

  linearizable(ready: () => void, failed: (error: EtcdError) => void): void {
    if (this.isStopped || this.#removed) failed(errors.stopped());
    else this.#reads.add(ready, failed);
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

  protected stepped<T>(steps: DiskSteps<T>): Promise<T> {
    return new Promise((resolve, reject) => this.runSteps(steps, resolve, reject, never));
  }

  /** Whether this member has stopped accepting requests. */
  protected get isStopped(): boolean {
    return this.#stopping || this.#fatal;
  }

  get isLeader(): boolean {
    return this.leadership.isLeader;
  }

  get isLearner(): boolean {
    return this.#isLearner;
  }

  get pendingProposals(): number {
    return this.#proposals.count + this.#largeWrites.waiting;
  }

  protected get appliedIndex(): RaftIndex {
    return this.#applyLoop.applied;
  }

  // Callbacks from components.

  #applied(index: RaftIndex): void {
    this.#raftLoop.applied(index);
    this.#watches.applied();
    this.storage.current.writer.applied();
  }

  #send(messages: readonly Message[]): void {
    const { peers } = this.deps;
    const isSnapshot = ({ type }: Message) => type === MessageType.snap;
    if (!messages.some(isSnapshot)) {
      peers.send(messages);
      return;
    }
    peers.send(messages.filter((message) => !isSnapshot(message)));
    for (const message of messages.filter(isSnapshot)) this.storage.send(message);
  }

  #softStateChanged(state: SoftState): void {
    this.leadership.softStateChanged(state);
    this.#leadershipChanged();
    if (state.leader === noMember) return;
    this.#reads.leaderChanged();
    this.clusterComponents.leaderCalls.leaderChanged();
    this.members.retry();
  }

  #leaderEntryApplied(term: Term): void {
    if (!this.leadership.entryApplied(term)) return;
    this.#leadershipChanged();
    if (!this.isLeader || term !== this.deps.node.term) return;
    this.leases.promote();
    this.clusterComponents.onLeaderReady();
  }

  #membershipChanged(): void {
    const { cluster } = this;
    this.clusterComponents.peerSet.sync();
    this.#isLearner = cluster.isLearner;
    this.#leadershipChanged();
    if (cluster.isRemoved(cluster.localId)) this.wasRemoved();
  }

  #leadershipChanged(): void {
    this.leadership.update();
    this.servesAll = !this.#isLearner && this.deps.node.leader !== noMember && !this.auth.isPendingEnable;
    if (!this.isLeader) this.leases.demote();
  }

  /**
   * Calls `then` once a quorum has confirmed the leader after this call, provided that this member is still
   * the leader in the same term.
   */
  #confirmLeadership(then: () => void, failed: (error: EtcdError) => void, needsState: boolean): void {
    const { term } = this.deps.node;
    const ready = () => (this.leadership.confirmed(term) ? then() : failed(errors.notLeader()));
    if (this.isStopped || this.#removed) failed(errors.stopped());
    else this.#reads.add(ready, failed, needsState);
  }

  #tick(): void {
    const { clock, settings, metrics } = this.deps;
    const nowMs = clock.monotonicMs();
    metrics.loopDelaySeconds.observe(Math.max(0, nowMs - this.#lastTickMs - settings.tickMs) / 1000);
    if (this.isLeader) reportLateHeartbeats(this.deps, nowMs - this.#lastTickMs);
    this.#lastTickMs = nowMs;
    this.#largeWrites.tick(requestTimeoutMs(settings));
    this.#proposer.tick(nowMs);
    this.leadership.fastForwardFirstElection(nowMs);
    this.#reads.tick(requestTimeoutMs(settings));
    this.leases.tick();
    this.members.retry();
    this.clusterComponents.auto?.reconciler.tick();
    this.clusterComponents.versions.tick(nowMs);
    this.clusterComponents.walStallMonitor.tick(nowMs);
    this.storage.current.snapshots.tick(nowMs);
  }

  /** Replaces this member's store with the one built from a leader's snapshot. */
  async #install(metadata: SnapshotMetadata): Promise<void> {
    const { logger } = this.deps;
    this.metrics.snapshotBeingApplied.set(1);
    logger.info("applying snapshot", { "incoming-leader-snapshot-index": metadata.index });
    this.#applyLoop.halt();
    await this.storage.replace((store) => {
      this.store = store;
      this.#applyContext!.store = store;
      this.watchHub.restore(store);
      this.auth.restored();
      this.storage.installed();
      this.#membershipChanged();
      this.#applyLoop.resume(metadata.index);
      this.storage.current.compaction.poke();
      this.metrics.snapshotBeingApplied.set(0);
      logger.info("applied snapshot", { "incoming-leader-snapshot-index": metadata.index });
    });
  }

  #failed(error: Error): void {
    if (this.#fatal) return;
    this.#fatal = true;
    this.#raftLoop.stop();
    this.clusterComponents.leaderCalls.stop();
    this.#reads.failAll(errors.stopped());
    this.#proposer.failAll();
    this.deps.onFatal(error);
  }
}
