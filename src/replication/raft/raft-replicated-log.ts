/**
 * `ReplicatedLog` on etcd's Raft protocol: connects the Raft core to the WAL, the peers and the state
 * machine.
 */

import { asV2, type ConfChange, type ConfChangeV2 } from "../../codec/conf-change.ts";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { ConfState, Entry } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { LostEntriesError } from "../../lib/assert.ts";
import { noBytes } from "../../lib/bytes.ts";
import { isWitnessId, type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { quorumOf } from "../../lib/quorum.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { SoftState } from "../../raft/ready.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { Member } from "../../state/membership/member.ts";
import type { EntrySource, StateMachine } from "../../state/state-machine.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { LeaderCalls } from "../leader-calls.ts";
import {
  electionTimeoutMs,
  type LogListener,
  type LogReader,
  type ReplicatedLog,
  requestTimeoutMs,
  type TailOptions,
} from "../log.ts";
import { PeerSet } from "../peer-set.ts";
import { LearnerAdmission, MembershipReconciler } from "./auto/membership.ts";
import { type Joined, statusHeader } from "./auto/protocol.ts";
import { BaseSender } from "./base/send-base.ts";
import { DuplicateCheck } from "./duplicate-member.ts";
import { healthyLagMsMax } from "./lag-probe.ts";
import { LeaderTransfer } from "./leader-transfer.ts";
import { RaftLeadership } from "./leadership.ts";
import { LinearizableReads } from "./linearizable-reads.ts";
import { LogTrimmer } from "./log-trimmer.ts";
import { LostTailStatus } from "./lost-tail-status.ts";
import { Departure } from "./members/departure.ts";
import { MemberChanges } from "./members/member-changes.ts";
import type { RaftEnvironment, RaftPeers } from "./options.ts";
import { isChecking } from "./peer-check.ts";
import { RaftLoop } from "./raft-loop.ts";
import { BumpRequiredError } from "./revision-bump.ts";
import { type IncomingSnapshot, SnapshotReceiver } from "./snapshot/receive-snapshot.ts";
import { SnapshotSender } from "./snapshot/send-snapshot.ts";
import { SnapshotSpace } from "./snapshot/snapshot-space.ts";
import { StaleAddressMonitor } from "./stale-address.ts";
import { WalStallMonitor } from "./wal-stall-monitor.ts";
import { Witness } from "./witness/witness.ts";

export interface RaftReplicatedLogOptions extends RaftEnvironment {
  readonly node: RawNode;
  readonly wal: Wal;
  readonly peers: RaftPeers;
  /** The members that this member learned of when it joined. */
  readonly remotes: readonly Member[];
}

const bypassesStreams = ({ type, to }: Message): boolean =>
  type === MessageType.snap ||
  ((type === MessageType.vote || type === MessageType.preVote) && isWitnessId(to));

export class RaftReplicatedLog implements ReplicatedLog, EntrySource {
  readonly name = "raft";
  readonly reconfiguration: MemberChanges;
  /** Admits joining members. Undefined unless this member runs with `--initial-cluster-state auto`. */
  readonly admission: LearnerAdmission | undefined;
  readonly snapshotSpace: SnapshotSpace;
  readonly witness: Witness;
  readonly bases: BaseSender;
  readonly #options: RaftReplicatedLogOptions;
  readonly #machine: StateMachine;
  readonly #listener: LogListener;
  readonly #cluster: Cluster;
  readonly #loop: RaftLoop;
  readonly #leadership: RaftLeadership;
  readonly #leaderCalls: LeaderCalls;
  readonly #reads: LinearizableReads;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #transfer: LeaderTransfer;
  readonly #departure: Departure;
  readonly #peerSet: PeerSet;
  readonly #walStall: WalStallMonitor;
  readonly #staleAddress: StaleAddressMonitor;
  readonly #duplicates: DuplicateCheck | undefined;
  readonly #lostTail: LostTailStatus;
  readonly #reconciler: MembershipReconciler | undefined;
  /** Replaced together with the store when a snapshot is installed. */
  #trimmer: LogTrimmer;
  #retainedAfter = 0 as RaftIndex;
  /** The commit index, and the last tick at which it had advanced or no entry was waiting for it. */
  #commitProgress = { index: 0, atMs: 0 };
  /** `RawNode.falseCredits` at the last tick. */
  #falseCredits = 0;
  #isStopped = false;
  #isRemoved = false;

  constructor(options: RaftReplicatedLogOptions, machine: StateMachine, listener: LogListener) {
    const { node, settings, clock, peers } = options;
    const { cluster } = machine;
    const timeoutMs = electionTimeoutMs(settings);
    const shared = { ...options, cluster, machine };
    this.#options = options;
    this.#machine = machine;
    this.#listener = listener;
    this.#cluster = cluster;
    this.#leadership = new RaftLeadership(shared);
    this.#leaderCalls = new LeaderCalls({ cluster, clock, log: node, timeoutMs: requestTimeoutMs(settings) });
    const loop = this.#createLoop();
    this.#loop = loop;
    this.#reads = new LinearizableReads({ ...shared, loop, leadership: this.#leadership });
    this.#trimmer = this.#createTrimmer();
    this.#sender = new SnapshotSender({
      ...shared,
      open: (reader) => machine.snapshot(reader),
      storeBytes: () => machine.storage.backend.sizes().inUseBytes,
      report: (to, ok) => loop.withNode(() => node.reportSnapshot(to, ok)),
    });
    this.bases = new BaseSender({ ...shared, log: this, onFatal: (error) => listener.failed(error) });
    this.#receiver = new SnapshotReceiver({ ...shared, loop, holdTrimmer: () => this.#trimmer.hold() });
    this.snapshotSpace = new SnapshotSpace(options);
    const revision = () => machine.storage.store.revision;
    this.#lostTail = new LostTailStatus({ ...options, revision });
    this.#transfer = new LeaderTransfer({ ...shared, loop });
    this.#departure = new Departure({
      ...shared,
      commitIndex: () => node.commitIndex,
      checksPeers: settings.auto !== undefined,
    });
    this.#peerSet = new PeerSet({
      cluster,
      peers,
      clock,
      urlsByName: settings.auto?.urlsByName,
      removalDelayMs: 2 * timeoutMs,
    });
    this.#walStall = new WalStallMonitor({
      node,
      tickMs: settings.tickMs,
      transferLeadership: (ownMs, followersMs) =>
        void this.#transfer.onWalStalled(ownMs, followersMs, timeoutMs),
    });
    this.#staleAddress = new StaleAddressMonitor({
      ...shared,
      transferLeadership: (candidates) => this.#transfer.onUnreached(candidates, requestTimeoutMs(settings)),
    });
    const probe = options.probeOriginal;
    this.#duplicates =
      probe && new DuplicateCheck({ ...shared, probe, onFound: (error) => listener.failed(error) });
    const leaderCalls = this.#leaderCalls;
    const witness = new Witness({ ...shared, loop, revision, changes: () => this.reconfiguration });
    this.witness = witness;
    const departure = this.#departure;
    this.reconfiguration = new MemberChanges({ ...shared, loop, leaderCalls, witness, departure, listener });
    const auto = settings.auto && {
      ...shared,
      auto: settings.auto,
      changes: this.reconfiguration,
      log: this,
    };
    this.admission = auto && new LearnerAdmission({ ...auto, leaderCalls });
    this.#reconciler = auto && new MembershipReconciler(auto);
    options.diskSpace.subscribe({
      onFull: () => void this.#transfer.onDiskFull(timeoutMs),
      onMeasured: () => this.#trimmer.measured(),
    });
    machine.attach(this);
  }

  #createLoop(): RaftLoop {
    const { node, wal, clock, logger, settings, peers } = this.#options;
    return new RaftLoop({
      node,
      wal,
      clock,
      logger,
      tickMs: settings.tickMs,
      electionTicks: settings.electionTicks,
      proposalBytesMax: settings.proposalBytesMax,
      machine: this.#machine,
      onReadState: (index, context) => this.#reads.confirmed(index, context),
      onSoftState: (state) => this.#softStateChanged(state),
      onRejected: (entries) => this.#listener.dropped(entries),
      onTick: (lateMs) => this.#tick(lateMs),
      needsEveryTick: () => this.#reconciler?.isPending === true || this.#listener.needsEveryTick(),
      send: (messages) => this.#send(messages),
      pauseAppends: (isPaused) => (isPaused ? peers.pauseAppends() : peers.resumeAppends()),
      isLogFull: () => this.isLogFull(),
      onSnapshot: ({ metadata }) => this.#receiver.accept(metadata),
      install: () => this.#install(),
      onFatal: (error) => this.#failed(error),
    });
  }

  #createTrimmer(): LogTrimmer {
    const { node, wal, logger, settings, diskSpace } = this.#options;
    const { backend, compaction, writer } = this.#machine.storage;
    const { rejections } = this.#machine;
    return new LogTrimmer({
      node,
      wal,
      settings,
      backend,
      compaction,
      logger,
      diskSpace,
      appliedIndex: () => this.#machine.appliedIndex,
      flush: () => writer.flush(),
      onTrimmed: () => this.#loop.flush(),
      retainedAfter: () => this.#retainedAfter,
      lacksIntactDatabase: () => rejections?.isCorrupt === true && rejections.isSingleMember,
      onFatal: (error) => {
        // Shutdown aborts the writes that wait for disk space.
        if (!(this.#isStopped && diskSpace.isFull)) this.#listener.failed(error);
      },
    });
  }

  // Implementation of `ReplicatedLog`.

  get term(): Term {
    return this.#options.node.term;
  }

  get leader(): MemberId {
    return this.#options.node.leader;
  }

  get isLeader(): boolean {
    return this.#options.node.role === "leader";
  }

  get leaderAgeMs(): number {
    return this.#leadership.unchangedMs(this.#options.clock.monotonicMs());
  }

  get commitIndex(): RaftIndex {
    return this.#options.node.commitIndex;
  }

  get uncommittedMs(): number {
    const { node, clock } = this.#options;
    return node.commitIndex === node.lastIndex ? 0 : clock.monotonicMs() - this.#commitProgress.atMs;
  }

  get lagMs(): number {
    return this.#loop.lagProbe.lagMs;
  }

  get stalledMs(): number {
    return this.#walStall.stalledMs(this.#options.clock.monotonicMs());
  }

  get sizeBytes(): number {
    return this.#options.wal.sizeBytes;
  }

  get problem(): string | undefined {
    return this.snapshotSpace.problem ?? this.#lostTail.problem ?? this.witness.problem;
  }

  get incomingSnapshot(): object | undefined {
    return this.#receiver.incoming;
  }

  get connectedPeers(): readonly Member[] {
    const { localId } = this.#cluster;
    return this.#cluster
      .members()
      .filter(({ id }) => id !== localId && this.#options.peers.activeSinceMs(id) !== undefined);
  }

  get checkingPeers(): readonly Member[] {
    return this.#cluster.members().filter(({ id }) => isChecking(this.#options, id));
  }

  get isDispensable(): boolean {
    const { voters } = this.#options.node.confState;
    const others = voters.filter((id) => id !== this.#cluster.localId);
    if (this.leader === noMember) return others.length >= quorumOf(voters.length);
    return others.some((id) => !isWitnessId(id));
  }

  /**
   * A follower without disk space cannot catch up. Its reads fail at once, so that the client retries
   * elsewhere.
   */
  get isStuck(): boolean {
    const { diskSpace, settings } = this.#options;
    const timeoutMs = electionTimeoutMs(settings);
    const isFull =
      diskSpace.isFull &&
      !this.isLeader &&
      Math.max(this.stalledMs, this.lagMs - healthyLagMsMax) > timeoutMs;
    return (
      isFull ||
      this.witness.claims.hasYielded ||
      this.#lostTail.isBlocked ||
      this.snapshotSpace.problem !== undefined
    );
  }

  start(): void {
    const { node, clock, remotes } = this.#options;
    const cluster = this.#cluster;
    this.#leadership.start(clock.monotonicMs());
    this.#peerSet.addRemotes(remotes);
    this.membershipChanged();
    this.#loop.start();
    this.#loop.process();
    let replayIndex = node.commitIndex;
    if (this.#leadership.isSoleVoter) {
      replayIndex = node.lastIndex;
      node.campaign();
      this.#loop.process();
    }
    this.#machine.whenApplied(replayIndex, () => {
      if (cluster.member(cluster.localId) !== undefined) this.#listener.replayed();
    });
  }

  requireIndex(index: number): void {
    this.#options.node.requireIndex(index);
  }

  propose(entry: Entry): void {
    this.#loop.propose(entry);
  }

  proposeAsLeader(entry: Entry): boolean {
    return this.#loop.proposeHere(entry);
  }

  readIndex(ready: () => void, failed: (error: EtcdError) => void): void {
    if (this.isStuck) failed(errors.unhealthy());
    else if (this.#isStopped || this.#isRemoved) failed(errors.stopped());
    else this.#reads.add(ready, failed);
  }

  verifyLeader(ready: () => void, failed: (error: EtcdError) => void, needsState: boolean): void {
    const { term } = this;
    const confirmed = () => (this.isLeader && this.term === term ? ready() : failed(errors.notLeader()));
    if (this.#isStopped || this.#isRemoved) failed(errors.stopped());
    else this.#reads.add(confirmed, failed, needsState);
  }

  unappliedAfter(after: RaftIndex): Iterable<Entry> {
    // A follower may have replaced them with a snapshot.
    return this.isLeader ? this.#options.node.committedAfter(after) : [];
  }

  transferLeadership(target?: MemberId): Promise<void> {
    const { settings } = this.#options;
    return target === undefined
      ? this.#transfer.beforeStop(electionTimeoutMs(settings))
      : this.#transfer.moveTo(target, requestTimeoutMs(settings));
  }

  leave(): Promise<void> {
    return this.witness.handOver();
  }

  async readCommitted(after: RaftIndex, tail?: TailOptions): Promise<LogReader> {
    const { LogFollower } = await import("../../storage/wal/log-follower.ts");
    return LogFollower.open(this.#options.wal, after, tail);
  }

  retain(after: RaftIndex): void {
    this.#retainedAfter = after;
  }

  timeoutError(startMs: number): EtcdError {
    return this.#leadership.timeoutError(startMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#loop.stop();
    this.#leaderCalls.stop();
    this.#duplicates?.stop();
    void this.#trimmer.stop();
    this.#reads.failAll(errors.stopped());
  }

  async close(): Promise<void> {
    await this.#trimmer.stop();
    await this.#options.wal.close();
  }

  // Inputs from the peer transport.

  /** Handles a Raft message other than MsgSnap. */
  receive(message: Message): void {
    const { type, from, to, term } = message;
    if (to !== this.#cluster.localId || type === MessageType.snap) return;
    if (this.isRemoved(from) || !this.witness.claims.admits(message)) return;

    this.#loop.receive(message);
    if (type === MessageType.heartbeatResp) this.#leadership.heartbeatAcknowledged(from, term);
  }

  /**
   * Handles a snapshot from the leader. Resolves when the file is no longer needed; rejects if it could not
   * be used.
   */
  receiveSnapshot(snapshot: IncomingSnapshot): Promise<void> {
    if (!this.witness.claims.admits(snapshot.message))
      return Promise.reject(new Error("the sender may lack this member's writes"));
    return this.#isStopped ? Promise.reject(errors.stopped()) : this.#receiver.receive(snapshot);
  }

  /** Reports that part of a large message or of a snapshot has arrived from member `id`. */
  reportReceiving(id: MemberId): void {
    this.#loop.withNode((node) => node.reportReceiving(id));
  }

  /** Reports that member `id` has closed its connections and refuses new ones. */
  reportDown(id: MemberId): void {
    this.#loop.withNode((node) => node.reportDown(id));
  }

  /**
   * Reports that a peer has ended a stream, and that none has a stream open to this member. A peer keeps only
   * the latest stream of each member ID, so a second process may have opened one.
   */
  reportDisplaced(): void {
    void this.#duplicates?.suspect();
  }

  /** Reports that a message to member `id` was lost. */
  reportUnreachable(id: MemberId): void {
    this.#loop.reportUnreachable(id);
  }

  /**
   * Whether messages from a member must be ignored because it was removed. A removed leader is exempt, so
   * that it can transfer leadership.
   */
  isRemoved(id: MemberId): boolean {
    return this.#cluster.isRemoved(id) && id !== this.leader;
  }

  /** Call when this member learns of its own removal, by applying it or from a peer. */
  wasRemoved(): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    this.#departure.markRemoved();
    this.#listener.memberRemoved(this.#departure.waitUntilSafeToExit());
  }

  /** Undefined unless this member runs with `--initial-cluster-state auto`. */
  bootstrapStatus(caller: MemberId): Joined | undefined {
    const { settings, node, peers } = this.#options;
    const cluster = this.#cluster;
    if (settings.auto === undefined) return undefined;
    const progress = this.isLeader ? node.status().progress.get(caller) : undefined;
    return {
      kind: "joined",
      ...statusHeader(settings.auto),
      clusterId: cluster.id,
      memberId: cluster.localId,
      members: cluster.members(),
      hasLeader: node.leader !== noMember,
      leaderId: node.leader,
      awaitsVoters: node.awaitedVoters.length > 0,
      last: { term: node.lastTerm, index: node.lastIndex },
      lastBump: cluster.lastBump,
      decision: settings.auto.decision,
      caller: {
        isRemoved: cluster.isRemoved(caller),
        isConnected: peers.activeSinceMs(caller) !== undefined,
        matchIndex: progress?.match ?? (0 as RaftIndex),
      },
    };
  }

  /**
   * Resolves when this member has fully joined the cluster. With `--initial-cluster-state auto`, that is when
   * it becomes a voter.
   */
  get joined(): Promise<void> {
    return this.#reconciler?.reconciled ?? Promise.resolve();
  }

  // Implementation of `EntrySource`.

  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    for (const single of asV2(change).changes) this.reconfiguration.newLearners.applied(single);
    return this.#loop.applyConfChange(change);
  }

  entriesApplied(index: RaftIndex): void {
    this.#trimmer.applied();
    this.#loop.applied(index);
  }

  isLogFull(): boolean {
    return this.#trimmer.isOverBudget;
  }

  releaseMemory(): void {
    this.#trimmer.evictWritten();
    this.#options.wal.releaseMemory?.();
  }

  entriesWritten(index: RaftIndex): void {
    this.#trimmer.written(index);
  }

  leaderEntryApplied(term: Term): void {
    this.#loop.repeatLost(term);
    if (!this.#leadership.entryApplied(term)) return;
    this.#statusChanged();
    if (!this.isLeader || term !== this.term) return;
    this.#listener.leaderReady(this.#leadership.endOutage());
    this.reconfiguration.newLearners.leaderReady();
    this.reconfiguration.repeatPromotions();
  }

  membershipChanged(): void {
    const cluster = this.#cluster;
    this.#peerSet.sync();
    this.#statusChanged();
    if (cluster.isRemoved(cluster.localId)) this.wasRemoved();
  }

  setBackpressure(isOn: boolean): void {
    this.#loop.setStoreFull(isOn);
  }

  isBehind(): boolean {
    return this.#loop.lagProbe.isBehind();
  }

  reclaimDiskSpace(): Promise<boolean> {
    return this.#trimmer.trimNow();
  }

  // Events from the Raft loop.

  #send(messages: readonly Message[]): void {
    const { peers } = this.#options;
    const { rejections } = this.#machine;
    if (rejections?.hasRejected) {
      // These entries had no effect here, but would succeed on a member that was added later.
      const asApplied = (entry: Entry) =>
        rejections.isRejected(entry.index) ? { ...entry, data: noBytes } : entry;
      messages = messages.map((message) => ({ ...message, entries: message.entries.map(asApplied) }));
    }
    messages = this.witness.claims.attachTo(messages);
    if (!messages.some(bypassesStreams)) {
      peers.send(messages);
      return;
    }
    peers.send(messages.filter((message) => !bypassesStreams(message)));
    for (const message of messages.filter(bypassesStreams)) {
      if (message.type === MessageType.snap) this.#sender.send(message);
      else void this.witness.vote(message);
    }
  }

  #softStateChanged(state: SoftState): void {
    this.#leadership.softStateChanged(state);
    this.#statusChanged();
    this.#reads.leaderChanged();
    if (state.leader !== noMember) this.reconfiguration.retry();
  }

  #statusChanged(): void {
    this.#leadership.update();
    this.#listener.statusChanged();
  }

  #tick(lateMs: number): void {
    const { node, clock, settings } = this.#options;
    if (node.mustBump) {
      this.#listener.failed(new BumpRequiredError(node.lastIndex));
      return;
    }

    const nowMs = clock.monotonicMs();
    const isWaiting = node.commitIndex < node.lastIndex && node.commitIndex === this.#commitProgress.index;
    if (!isWaiting) this.#commitProgress = { index: node.commitIndex, atMs: nowMs };

    this.#leadership.tick(nowMs, lateMs);
    if (this.isStuck) this.#reads.failAll(errors.unhealthy());
    this.#reads.tick(requestTimeoutMs(settings));
    this.#listener.tick(nowMs, lateMs);
    const lostBefore = this.#leadership.lostBefore(nowMs);
    if (lostBefore !== undefined) this.#listener.proposalsLost(lostBefore);
    this.reconfiguration.retry();
    this.reconfiguration.newLearners.tick();
    this.#reconciler?.tick();
    this.snapshotSpace.tick();
    this.#walStall.tick(nowMs);
    this.#staleAddress.tick(nowMs, this.#leadership.unchangedMs(nowMs));
    this.#lostTail.tick(nowMs);
    this.witness.tick(nowMs);

    // A second process with this member's ID may have acknowledged those entries.
    if (node.falseCredits > this.#falseCredits) void this.#duplicates?.suspect();
    this.#falseCredits = node.falseCredits;
  }

  #failed(error: Error): void {
    if (error instanceof LostEntriesError) {
      error.message +=
        `: a majority has lost writes that this member has, up to revision ${this.#machine.storage.store.revision}. To give them up, ` +
        "replace this member. To keep them instead of the cluster's later writes, stop its peers and start it with --force-new-cluster";
    }
    this.#listener.failed(error);
  }

  /**
   * Called once the snapshot record is durable. The receiver holds the old trimmer, so no trim is running.
   */
  #install(): Promise<void> {
    void this.#trimmer.stop();
    return this.#machine.commitRestore(() => {
      this.#trimmer = this.#createTrimmer();
      this.#receiver.installed();
      this.snapshotSpace.installed();
    });
  }
}
