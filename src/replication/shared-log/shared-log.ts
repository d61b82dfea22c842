/**
 * `ReplicatedLog` for `--shared-log`, which keeps the log in an external database, the *store*. An entry is
 * committed once the store has it, so there is no quorum. The leader appends, and the other members forward
 * their proposals to it and read the store.
 *
 * The protocol is in `LogNode`, the *node*, which does no I/O. This class drives it as etcd drives Raft's
 * `RawNode`: every event is an input to the node, after which `#handleReady` takes the node's outputs and
 * carries them out.
 *
 *     proposals, reads, peer messages ──►           ──► a call to the store (`StoreCaller`)
 *     ticks, results of calls ──────────►  LogNode  ──► messages to peers
 *     progress of the state machine ────►           ──► committed entries, and confirmed reads
 *
 * One call to the store runs at a time: a read, or an append. It fails if the store is silent for three
 * election timeouts, or longer for a large payload. `StoreCaller` times calls and logs their failures, and
 * the node decides whether to repeat them.
 *
 * A proposal waits in `#queue` until there is a leader, and then in `#submitted` until it is applied. It is
 * appended in the term in which it was submitted, or never. So when a later term starts, the remaining ones
 * can safely go back into the queue.
 */

import type { ConfChange, ConfChangeV2 } from "../../codec/conf-change.ts";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { type ConfState, type Entry, emptyConfState } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { ByteLimit } from "../../lib/byte-limit.ts";
import { toError } from "../../lib/caught.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { type MemberId, noMember, type RaftIndex, type Revision, type Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { Metrics } from "../../lib/metrics.ts";
import type { Proposal } from "../../state/apply/proposal.ts";
import { departureContext } from "../../state/membership/cluster.ts";
import { formatId } from "../../state/membership/member.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import type { EntrySource, StateMachine } from "../../state/state-machine.ts";
import { leaderChangeMessage } from "../leader-change.ts";
import {
  electionTimeoutMs,
  type LogListener,
  type LogReader,
  linearize,
  type ReplicatedLog,
  requestTimeoutMs,
  type Timing,
} from "../log.ts";
import { PeerSet, type PeerSetOptions } from "../peer-set.ts";
import { ProposalQueue } from "../proposal-queue.ts";
import { ConfirmedReads } from "./confirmed-reads.ts";
import { problemOf } from "./forwarded-entries.ts";
import { SharedLogJoin, type SharedLogJoinOptions } from "./joining.ts";
import type { LogNode, Mismatch } from "./log-node.ts";
import { SharedLogReader } from "./log-reader.ts";
import { CorruptLogError, type LogStore } from "./log-store.ts";
import { departure, idsAfter, notOnSharedLog, removedBy, SharedMembers, sharesUrl } from "./members.ts";
import { createSharedLogMetrics, type SharedLogMetrics } from "./metrics.ts";
import { DivergedError, RestartError } from "./restart-error.ts";
import { SnapshotPublisher } from "./snapshots.ts";
import { StoreCaller } from "./store-caller.ts";
import { StoreMonitor } from "./store-monitor.ts";

/** The leader removes a member that has not responded for this long. */
const silentMemberMs = 5 * 60_000;
/** A member whose data is older than this is behind. */
const behindAfterMs = 1000;
/** A member that finds no leader warns after this many election timeouts, and then at this interval. */
const leaderlessWarning = { after: 3, every: 30 };

interface SharedLogSettings extends Timing {
  /** The log grows by at least this much between two snapshots. */
  readonly logBytesMax: number;
  /** Maximum size of this member's proposed but unapplied entries. */
  readonly proposalBytesMax?: ByteLimit | undefined;
}

export type SharedPeers = PeerSetOptions["peers"] & { send(messages: readonly Message[]): void };

export interface SharedLogOptions
  extends Pick<SharedLogJoinOptions, "plan" | "lostPosition" | "onRecovered" | "node"> {
  /** Used only for the node's calls. The log closes both stores. */
  readonly store: LogStore;
  /** Used for snapshots, trimming and backups. */
  readonly bulkStore: LogStore;
  /** The most that one read of the log returns. */
  readonly readBytesMax: number;
  readonly peers: SharedPeers;
  readonly settings: SharedLogSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random64: () => bigint;
  readonly metrics: Pick<ServerMetrics, "leaderChanges">;
  readonly sharedMetrics?: SharedLogMetrics | undefined;
}

export class SharedLog implements ReplicatedLog, EntrySource {
  readonly name = "the shared log";
  readonly reconfiguration: SharedMembers;
  readonly dependency: StoreMonitor;
  readonly sizeBytes = 0;
  readonly #options: SharedLogOptions;
  readonly #node: LogNode;
  readonly #machine: StateMachine;
  readonly #listener: LogListener;
  readonly #queue: ProposalQueue;
  readonly #caller: StoreCaller;
  /** Linearizable reads, each of which waits for the next call to the store. */
  readonly #reads: ConfirmedReads;
  /** Adds this process to the member list. No client's proposal is submitted until that is complete. */
  readonly #joining: SharedLogJoin;
  readonly #snapshots: SnapshotPublisher;
  readonly #peerSet: PeerSet;
  /**
   * The pending leadership transfers. Each checks whether it has ended when the leader or the members change.
   */
  readonly #transfers = new Set<() => void>();
  /** The leader and term that the listener was last notified of. */
  #status: { readonly leader: MemberId; readonly term: Term; readonly sinceMs: number };
  /** The latest term whose first entry is applied. */
  #appliedTerm = 0 as Term;
  /**
   * All entries that were committed at this time are applied. Wall-clock time, which continues while the host
   * is suspended.
   */
  #caughtUpMs = Number.NEGATIVE_INFINITY;
  /** The queue's entries that were submitted in `term`. Completed ones are removed on each tick. */
  #submitted = { term: 0 as Term, entries: [] as Entry[] };
  /** Since when the state machine has applied backpressure. */
  #pausedSinceMs: number | undefined;
  #leaderlessTicks = 0;
  #tickTimer: Timer | undefined;
  /**
   * Handling the node's outputs can cause new inputs, for example when an entry is applied. `#run` must then
   * go round again.
   */
  #loop: "idle" | "running" | "must rerun" = "idle";
  #isRunScheduled = false;
  #isStopped = false;

  constructor(options: SharedLogOptions, machine: StateMachine, listener: LogListener) {
    const { node, bulkStore, clock, logger, peers, settings } = options;
    const { cluster, proposals } = machine;
    this.#options = options;
    this.#node = node;
    this.#machine = machine;
    this.#listener = listener;
    this.#status = { leader: noMember, term: node.last.term, sinceMs: clock.monotonicMs() };

    this.#queue = new ProposalQueue({
      ...settings,
      machine,
      clock,
      submit: (batch) => this.#submitQueued(batch),
      onPace: () => this.#run(),
    });
    this.#reads = new ConfirmedReads(machine, clock);
    this.#joining = new SharedLogJoin({ ...options, proposals, listener });

    const { displayName } = bulkStore;
    const metrics = options.sharedMetrics ?? createSharedLogMetrics(new Metrics(), displayName);
    const monitor = new StoreMonitor(displayName, metrics, clock);
    this.dependency = monitor;
    this.#caller = new StoreCaller({ ...options, cluster, monitor, run: (input) => this.#run(input) });

    const logBytesMin = settings.logBytesMax;
    this.#snapshots = new SnapshotPublisher({
      store: bulkStore,
      machine,
      clock,
      logger,
      metrics,
      logBytesMin,
    });

    const removalDelayMs = 2 * electionTimeoutMs(settings);
    this.#peerSet = new PeerSet({ cluster, peers, clock, removalDelayMs, ownUrls: options.plan.peerUrls });
    this.reconfiguration = new SharedMembers({ proposals, clock, propose: (entry) => this.propose(entry) });
    machine.attach(this);
  }

  // Implementation of `ReplicatedLog`.

  get term(): Term {
    return this.#node.last.term;
  }

  get leader(): MemberId {
    return this.#node.leader;
  }

  get isLeader(): boolean {
    return this.#node.isLeader;
  }

  get leaderAgeMs(): number {
    return this.#options.clock.monotonicMs() - this.#status.sinceMs;
  }

  get outage(): ReplicatedLog["outage"] {
    return this.#node.outage;
  }

  get isDispensable(): boolean {
    return this.outage !== "cluster" && this.#machine.cluster.members().length > 1;
  }

  get commitIndex(): RaftIndex {
    return this.#node.commitIndex;
  }

  get lagMs(): number {
    return Math.abs(this.#options.clock.wallMs() - this.#caughtUpMs);
  }

  get stallsBlockReads(): boolean {
    return true;
  }

  /**
   * There is no WAL, so this is the time for which the backend or, on the leader, the store has held up new
   * entries.
   */
  get stalledMs(): number {
    const { clock, settings } = this.#options;
    if (this.#pausedSinceMs !== undefined) return clock.monotonicMs() - this.#pausedSinceMs;
    return this.isLeader ? this.#node.silentTicks * settings.tickMs : 0;
  }

  start(): void {
    this.membershipChanged();
    this.#scheduleTick();
    this.#run();
  }

  propose(entry: Entry): void {
    this.#queue.add(entry);
    if (!this.#queue.isBlocked) this.#runSoon();
  }

  proposeAsLeader(entry: Entry): boolean {
    if (this.#isStopped || !this.isLeader) return false;

    const isSubmitted = this.#submit([entry]);
    if (isSubmitted) this.#runSoon();
    return isSubmitted;
  }

  readIndex(ready: () => void, failed: (error: EtcdError) => void, needsState = true): void {
    if (this.#isStopped || this.#isCutOff) {
      failed(this.#isStopped ? errors.stopped() : errors.noLeader());
      return;
    }

    const round = this.#node.requestRead();
    this.#reads.add(round, { ready, failed }, needsState);
    this.#runSoon();
  }

  verifyLeader(ready: () => void, failed: (error: EtcdError) => void, needsState: boolean): void {
    const { term } = this;
    const confirmed = () => {
      const isStillLeader = this.isLeader && this.term === term;
      if (isStillLeader) ready();
      else failed(errors.notLeader());
    };
    this.readIndex(confirmed, failed, needsState);
  }

  async transferLeadership(target?: MemberId): Promise<void> {
    const { settings } = this.#options;
    if (target === undefined) {
      const { successor } = this.#node;
      if (successor !== undefined) await this.#transfer(successor, electionTimeoutMs(settings));
      return;
    }

    if (!this.isLeader) throw errors.notLeader();
    if (this.#machine.cluster.member(target) === undefined) throw errors.badLeaderTransferee();

    const hasTransferred = await this.#transfer(target, requestTimeoutMs(settings));
    if (!hasTransferred) throw errors.timeoutLeaderTransfer();
  }

  /**
   * Removes this member from the list before a shutdown. If that fails, the leader removes it after
   * `silentMemberMs`.
   */
  async leave(): Promise<void> {
    if (!this.#joining.isComplete || !this.#node.isConnected) return;
    this.#joining.isLeaving = true;

    // If the database has just failed over, this read records that nothing was lost. A later member without
    // data could not tell, and would have to assume a restore.
    await linearize(this).catch(() => {});
    await this.reconfiguration.remove(this.#machine.cluster.localId, departureContext).catch(() => {});
    await this.transferLeadership();
  }

  /** Resolves to whether `target` became the leader in time. */
  #transfer(target: MemberId, timeoutMs: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();

    const end = () => {
      timer.cancel();
      this.#transfers.delete(check);
      resolve(this.leader === target);
    };
    const check = () => {
      if (this.#hasTransferEnded(target)) end();
    };
    const timer = this.#options.clock.after(timeoutMs, end);
    this.#transfers.add(check);

    this.#node.transferLeadership(target);
    this.#run();
    check();
    return promise;
  }

  #hasTransferEnded(target: MemberId): boolean {
    const { cluster } = this.#machine;

    // A member that has left gets no heartbeat from its successor, so it would never see the transfer
    // succeed.
    const hasLeft = cluster.isRemoved(cluster.localId) && !this.isLeader;
    return this.leader === target || this.#isStopped || cluster.isRemoved(target) || hasLeft;
  }

  #checkTransfers(): void {
    for (const check of this.#transfers) check();
  }

  readCommitted(after: RaftIndex): Promise<LogReader> {
    return SharedLogReader.open(this.#node.history, this.#options.bulkStore, after);
  }

  /** The log belongs to all members. It always keeps the entries between its two newest snapshots. */
  retain(): void {}

  checkDowngrade(): void {
    throw notOnSharedLog("a downgrade", "to move to etcd, save a snapshot and restore it with etcdutl");
  }

  timeoutError(startMs: number): EtcdError {
    const { leader, sinceMs } = this.#status;
    if (!this.#node.isConnected) return errors.timeoutDueToConnectionLost();

    const hasNewLeader = leader !== noMember && startMs < sinceMs;
    return hasNewLeader ? errors.timeoutDueToLeaderFail() : errors.timeout();
  }

  stop(): void {
    this.#isStopped = true;
    this.#tickTimer?.cancel();
    this.#queue.stop();
    void this.#snapshots.stop();
    this.#reads.failBefore(Number.POSITIVE_INFINITY, errors.stopped);
    this.#checkTransfers();
  }

  async close(): Promise<void> {
    await Promise.all([this.#options.store.close(), this.#options.bulkStore.close()]);
  }

  // Inputs from the peer transport. Members learn of joins and removals only from the log.

  readonly admission = undefined;
  readonly joined = Promise.resolve();

  receive(message: Message): void {
    if (this.#isStopped || message.to !== this.#machine.cluster.localId) return;
    const valid = message.type === MessageType.prop ? this.#withValidEntries(message) : message;

    // A process that joins puts its ID in `vote`, and proposes to remove any member with its peer URL. That
    // one may still be running.
    const isJoin = valid.vote !== noMember;
    const displacesLiveMember = isJoin && removedBy(valid.entries).some((id) => this.#node.isAlive(id));
    if (displacesLiveMember) return;

    this.#node.step(valid);
    this.#runSoon();
  }

  /** An entry whose apply throws would stop every member, at each replay of the log. */
  #withValidEntries(message: Message): Message {
    const problems = message.entries.map(problemOf);
    const error = problems.find((problem) => problem !== undefined);
    if (error === undefined) return message;

    const fields = { "remote-peer-id": formatId(message.from), error };
    this.#options.logger.warn("dropped invalid proposals from a peer", fields);
    return { ...message, entries: message.entries.filter((_, at) => problems[at] === undefined) };
  }

  async receiveSnapshot(): Promise<void> {
    throw new Error("a member with --shared-log takes snapshots only from the log");
  }

  reportUnreachable(id: MemberId): void {
    if (id === this.leader) this.#queue.resetWindow();
  }

  isRemoved(): boolean {
    return false;
  }

  wasRemoved(): void {}

  bootstrapStatus(): undefined {
    return undefined;
  }

  // Implementation of `EntrySource`.

  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    if (!("nodeId" in change)) throw new Error("a shared log cannot contain a joint configuration change");
    this.#joining.changeApplied(change, this.#machine.storage.store.revision);
    return { ...emptyConfState, voters: idsAfter(this.#machine.cluster, change) };
  }

  entriesApplied(index: RaftIndex): void {
    this.#node.applied(index);
    this.#run();
  }

  leaderEntryApplied(term: Term): void {
    if (term === this.#appliedTerm) return;
    this.#appliedTerm = term;

    // What an earlier term has not appended by now is certain not to be in the log.
    if (this.#submitted.term < term) this.#queue.requeue(this.#takeUnapplied());
    this.#listener.proposalsLost(term);

    if (this.isLeader && term === this.term) this.#listener.leaderReady();
  }

  membershipChanged(): void {
    this.#node.setMembers(this.#machine.cluster.members().map(({ id }) => id));
    this.#peerSet.sync();
    this.#listener.statusChanged();
    this.#checkTransfers();
  }

  setBackpressure(isOn: boolean): void {
    if (isOn) this.#pausedSinceMs ??= this.#options.clock.monotonicMs();
    else this.#pausedSinceMs = undefined;

    this.#node.setPaused(isOn);
    if (!isOn) this.#runSoon();
  }

  isBehind(): boolean {
    return this.lagMs > behindAfterMs;
  }

  // Proposals.

  /** Passes entries to the node. Returns false if there is no leader. */
  #submit(batch: readonly Entry[]): boolean {
    const isAccepted = this.#node.propose(batch);
    if (isAccepted) this.#machine.proposals.sent(batch, this.term);
    return isAccepted;
  }

  /** Takes a batch from the queue. Returns false if it must stay there. */
  #submitQueued(batch: readonly Entry[]): boolean {
    if (!this.#joining.isComplete) return false;

    if (this.#isCutOff) {
      this.#machine.proposals.failEntries(batch, errors.noLeader);
      return true;
    }

    // Entries of an earlier term may have to be submitted again. Later ones wait for them, so that the order
    // is kept.
    const submitted = this.#submitted;
    const awaitsEarlierTerm = submitted.term !== this.term && submitted.entries.length > 0;
    if (awaitsEarlierTerm) return false;

    const isSubmitted = this.#submit(batch);
    if (!isSubmitted) return false;

    submitted.term = this.term;
    for (const entry of batch) submitted.entries.push(entry);
    return true;
  }

  /** Empties `#submitted`, and returns those of its entries that a caller still waits for. */
  #takeUnapplied(): Entry[] {
    const { proposals } = this.#machine;
    const isUnapplied = (entry: Entry) => proposals.isWanted(entry) && !(entry.decoded as Proposal).isApplied;
    return this.#submitted.entries.splice(0).filter(isUnapplied);
  }

  /**
   * Whether this member cannot use the store, although its peers may. Its requests fail at once, so that
   * clients try a peer.
   */
  get #isCutOff(): boolean {
    return !this.#node.isConnected && this.#node.outage === "member";
  }

  // The loop.

  /** Batches the proposals, reads and messages of this event-loop iteration. */
  #runSoon(): void {
    if (this.#isRunScheduled) return;

    this.#isRunScheduled = true;
    this.#options.clock.nextIteration(() => {
      this.#isRunScheduled = false;
      this.#run();
    });
  }

  /**
   * Handles the node's outputs until there are no more. Any error stops the member.
   * @param input Runs first. Only timers and completed calls pass one, because a nested call would skip it.
   */
  #run(input?: () => void): void {
    if (this.#isStopped) return;

    const isNested = this.#loop !== "idle";
    this.#loop = "must rerun";
    if (isNested) return;

    try {
      input?.();
      while (this.#loop === "must rerun" && !this.#isStopped) {
        this.#loop = "running";
        this.#handleReady();
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#loop = "idle";
    }
  }

  #fail(error: unknown): void {
    // A restart gets past a corrupt record, because it loads a snapshot.
    const mayRestart = error instanceof CorruptLogError;
    const { lostPosition } = this.#joining;
    this.#listener.failed(mayRestart ? new RestartError(error.message, lostPosition) : toError(error));
  }

  #handleReady(): void {
    this.#reportStatus();
    this.#joining.advance();
    this.#queue.flush();

    const { call, messages, entries, confirmed, mismatch } = this.#node.ready();
    if (mismatch) throw this.#errorFor(mismatch);

    // The next call starts before entries are applied, so that the store works in the meantime.
    if (call) {
      if (call.kind !== "read") this.#snapshots.appended(call.record.data.length);
      this.#caller.start(call);
    }
    if (messages.length > 0) this.#options.peers.send(messages);

    // The listener must learn of a step-down before a read completes.
    this.#reportStatus();
    this.#machine.apply(entries);
    if (confirmed) this.#confirm(confirmed.round, confirmed.index);
  }

  /** The call with the number `round` has found that the log ends at `index`. */
  #confirm(round: number, index: RaftIndex): void {
    const callStartMs = this.#caller.completedCallStartMs;
    this.#machine.whenApplied(index, () => {
      this.#caughtUpMs = callStartMs;
    });
    this.#reads.confirm(round, index);
  }

  /**
   * The log no longer continues this member's data. Either error restarts the member, which then loads a
   * snapshot.
   */
  #errorFor(mismatch: Mismatch): RestartError {
    const { index, term } = this.#node.last;
    const { lostPosition } = this.#joining;
    if (mismatch === "trimmed") {
      return new RestartError(`the shared log has been trimmed past entry ${index}`, lostPosition);
    }

    // Clients may have seen this revision and term, so the restarted member first moves the cluster past
    // them.
    const { revision } = this.#machine.storage.store;
    const lost = {
      revision: Math.max(revision, lostPosition?.revision ?? 0) as Revision,
      term: Math.max(term, lostPosition?.term ?? 0) as Term,
    };
    return new DivergedError(
      `the shared log has lost entries that this member has applied, up to index ${index} and revision ${revision}: ` +
        "the database has failed over to a lagging replica, or was restored",
      lost,
    );
  }

  /** Notifies the listener if the leader or its term has changed. */
  #reportStatus(): void {
    this.dependency.setAvailable(this.#node.isConnected);

    const { leader, term } = this;
    const hasOtherLeader = leader !== this.#status.leader;
    const isReelected = leader !== noMember && term !== this.#status.term;
    if (!hasOtherLeader && !isReelected) return;

    const { clock, logger, metrics } = this.#options;
    const previousLeader = this.#status.leader;
    this.#status = { leader, term, sinceMs: clock.monotonicMs() };
    if (leader !== noMember) metrics.leaderChanges.inc();

    const { localId } = this.#machine.cluster;
    const role = this.isLeader ? "leader" : "follower";
    logger.info(`${formatId(localId)} became ${role} at term ${term}`);
    logger.info(leaderChangeMessage(localId, previousLeader, leader, term));

    this.#queue.resetWindow();
    this.#listener.statusChanged();
    this.#checkTransfers();
  }

  // Ticks, once per heartbeat interval.

  #scheduleTick(): void {
    const { clock, settings } = this.#options;
    const dueMs = clock.monotonicMs() + settings.tickMs;
    this.#tickTimer = clock.after(settings.tickMs, () => {
      this.#scheduleTick();
      this.#run(() => this.#tick(dueMs));
    });
  }

  #tick(dueMs: number): void {
    const nowMs = this.#options.clock.monotonicMs();

    this.#caller.reportProgress();
    this.#node.tick();
    this.#reportStatus();

    this.#stayCaughtUp();
    this.#expireRequests();
    this.#listener.tick(nowMs, Math.max(0, nowMs - dueMs));

    const isLeaderReady = this.isLeader && this.#appliedTerm === this.term;
    this.#snapshots.tick(isLeaderReady, nowMs);

    this.#reportMissingLeader();
    this.#transferIfStalled();
    this.#removeSilentMembers();
  }

  /** An idle member rarely calls the store. The leader's heartbeats show that it misses nothing. */
  #stayCaughtUp(): void {
    const { clock, settings } = this.#options;
    const isIdle = this.#machine.appliedIndex >= this.commitIndex && this.#pausedSinceMs === undefined;
    const followsLeader = this.leader !== noMember && this.#node.isConnected;
    const wasCaughtUp = this.lagMs < electionTimeoutMs(settings);
    if (isIdle && followsLeader && wasCaughtUp) this.#caughtUpMs = clock.wallMs();
  }

  #expireRequests(): void {
    const { settings } = this.#options;
    this.#submitted.entries = this.#takeUnapplied();

    if (this.#isCutOff) {
      this.#machine.proposals.failEntries(this.#takeUnapplied(), errors.timeoutDueToConnectionLost);
      this.#reads.failBefore(Number.POSITIVE_INFINITY, errors.noLeader);
    }
    this.#reads.tick(requestTimeoutMs(settings) / settings.tickMs, errors.timeout);
  }

  /**
   * With a working store, this member would have become the leader by now, if it were not for a leader that
   * it cannot reach.
   */
  #reportMissingLeader(): void {
    const { settings, logger, plan } = this.#options;
    const { cluster, appliedIndex } = this.#machine;
    const isMissing = this.leader === noMember && this.#node.isConnected && appliedIndex >= this.commitIndex;
    this.#leaderlessTicks = isMissing ? this.#leaderlessTicks + 1 : 0;

    const tickOfInterval = this.#leaderlessTicks % (leaderlessWarning.every * settings.electionTicks);
    const isDue = tickOfInterval === leaderlessWarning.after * settings.electionTicks;
    if (!isDue) return;

    const others = cluster.members().filter(({ id }) => id !== cluster.localId);
    const problem = others.some((member) => sharesUrl(member, plan.peerUrls))
      ? "waiting for the member with the same peer URL to stop; to run both, give each its own --initial-advertise-peer-urls"
      : "no leader responds on its peer port; check firewalls, peer TLS and --initial-advertise-peer-urls";
    logger.warn(`not ready: ${problem}`, { "remote-peer-urls": others.flatMap(({ peerUrls }) => peerUrls) });
  }

  /** A leader that cannot append holds up the writes of all members. */
  #transferIfStalled(): void {
    const { successor } = this.#node;
    const isStalled = this.stalledMs > requestTimeoutMs(this.#options.settings);
    if (isStalled && successor !== undefined) this.#node.transferLeadership(successor);
  }

  /** Only the leader finds any. A member that returns joins again. */
  #removeSilentMembers(): void {
    const { settings, logger } = this.#options;
    const silentTicks = Math.ceil(silentMemberMs / settings.tickMs);

    for (const id of this.#node.silentMembers(silentTicks)) {
      logger.warn("removing a member that has not responded for five minutes", { "member-id": formatId(id) });
      this.#node.propose([departure(id)]);
    }
  }
}
