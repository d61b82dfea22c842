/**
 * The server's interface to one Raft member. It takes ticks, proposals and messages, and produces Readys. It
 * is passive and uses no clock, disk or network. DESIGN.md shows the loop that drives it.
 */

import type { ConfChange, ConfChangeV2 } from "../codec/conf-change.ts";
import { encodeConfChange, encodeConfChangeV2 } from "../codec/conf-change-wire.ts";
import {
  type ConfState,
  type Entry,
  EntryType,
  type LogPosition,
  type SnapshotMetadata,
} from "../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../codec/raftpb/message.ts";
import { assert } from "../lib/assert.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import { acknowledgeSelf } from "./commit.ts";
import { type RaftConfig, resolveConfig } from "./config.ts";
import { hup, suspectLeader } from "./election.ts";
import { fenceContext } from "./fence.ts";
import { contradictsCommitted } from "./follower/append.ts";
import { receivingFromLeader } from "./follower/follower.ts";
import { finishLogRead } from "./leader/catch-up.ts";
import { reportSnapshot, reportUnreachable } from "./leader/leader.ts";
import { appendProposals, checkConfChange, type ProposalRejection } from "./leader/propose.ts";
import { requestRead } from "./leader/read-index.ts";
import type { LogRead, LogReadResult } from "./log/raft-log.ts";
import type { RaftStart } from "./log/start.ts";
import { awaitedVoters } from "./lost-tail.ts";
import { isForwardable, isLocal, isResponse } from "./message.ts";
import { Raft, type Role } from "./raft.ts";
import { type Ready, ReadyBuilder } from "./ready.ts";
import { applyConfChange, maybeLeaveJoint } from "./reconfigure.ts";
import { releaseProposals } from "./release-proposals.ts";
import { becomeFollower } from "./roles.ts";
import { type RaftStatus, statusOf } from "./status.ts";
import { step } from "./step.ts";
import { tick } from "./tick.ts";
import { oldestNeededIndex, trimLog } from "./trim-log.ts";
import { type EmptyTail, emptyTail, sendGoSolo } from "./witness.ts";

/** The reason why a ReadIndex request was rejected. */
export type ReadRejection = "no leader" | "too many pending reads";

export class RawNode {
  /** Exposed to subclasses for tests and checkers. Modifying it can break invariants. */
  protected readonly raft: Raft;
  readonly #readyBuilder: ReadyBuilder;

  constructor(config: RaftConfig, start: RaftStart) {
    this.raft = new Raft(resolveConfig(config), start);
    this.#readyBuilder = new ReadyBuilder(this.raft);
  }

  get id(): MemberId {
    return this.raft.id;
  }
  get role(): Role {
    return this.raft.role;
  }
  /** The current leader, or `noMember` if unknown. */
  get leader(): MemberId {
    return this.raft.leader;
  }
  /** Whether this member is the leader, or at most one tick has passed since its last leader contact. */
  get hasLeaderContact(): boolean {
    const { role, leader, electionElapsed } = this.raft;
    return role === "leader" || (leader !== noMember && electionElapsed <= 1);
  }
  /** Whether this member is the leader and has reads that a quorum has yet to confirm. */
  get hasPendingReads(): boolean {
    return this.raft.readOnly.pending > 0;
  }
  /** Whether this member may lack entries or a vote that it has acknowledged (lost-tail.ts). */
  get isRecovering(): boolean {
    return this.raft.lostTail !== undefined;
  }
  /** How often a leader has credited this member with entries that it lacks. */
  get falseCredits(): number {
    return this.raft.falseCredits;
  }
  /** Whether `prepareToStop` has been called. */
  get isStopping(): boolean {
    return this.raft.isStopping;
  }
  /** Whether this member was elected after a known loss, and must be stopped for a bump (known-loss.ts). */
  get mustBump(): boolean {
    return this.raft.knownLoss.mustBump;
  }
  /** The last entry that this member has lost, if the cluster continues without it. */
  get lostEnd(): LogPosition | undefined {
    return this.raft.knownLoss.end;
  }
  /** Whether this member leads a term that the witness has granted, and so is a quorum by itself. */
  get isSolo(): boolean {
    return this.raft.tracker.isSolo;
  }
  /**
   * On a leader, the term since which it has only led or campaigned, and never followed. No other member has
   * committed an entry in that term or a later one, up to `term`. It differs from `term` only after the
   * elections that a leader with a witness calls itself (DESIGN.md, "Witness").
   */
  get leaderSinceTerm(): Term | undefined {
    return this.raft.leaderSinceTerm;
  }
  /** Whether the current leader supports fenced proposals (fence.ts). */
  get canFence(): boolean {
    return this.raft.role === "leader" || this.raft.followsEtclite;
  }
  /** The voters that must respond before the recovery can continue. */
  get awaitedVoters(): MemberId[] {
    return awaitedVoters(this.raft);
  }
  get term(): Term {
    return this.raft.term;
  }
  get commitIndex(): RaftIndex {
    return this.raft.log.committed;
  }
  get commitTerm(): Term {
    return this.raft.log.term(this.raft.log.committed)!;
  }
  get appliedIndex(): RaftIndex {
    return this.raft.log.applied;
  }
  /** The size of the committed entries that wait for the state machine to finish earlier ones. */
  get backlogBytes(): number {
    return this.raft.log.backlogBytes;
  }
  /** The size of the entries that this leader has appended and not yet committed; 0 in other roles. */
  get uncommittedBytes(): number {
    return this.raft.uncommittedBytes;
  }
  get lastTerm(): Term {
    return this.raft.log.lastTerm;
  }

  get lastIndex(): RaftIndex {
    return this.raft.log.last;
  }
  /** Index of the last entry known to be locally durable. */
  get stableIndex(): RaftIndex {
    return this.raft.log.stable;
  }
  /**
   * On a leader, the last entry that is durable on enough followers to form a quorum without it. The local
   * stable index stands in for a follower that is not being streamed to, and for the result if there is no
   * such quorum.
   */
  get followersIndex(): RaftIndex {
    const { id, log, tracker } = this.raft;
    const index = tracker.quorumOf((member) => {
      if (member === id) return 0;

      const { state, match } = tracker.progress.get(member)!;
      return state === "replicate" ? match : log.stable;
    });
    return (index || log.stable) as RaftIndex;
  }
  /** The current configuration. */
  get confState(): ConfState {
    return this.raft.tracker.config;
  }

  /** Returns the committed entries after `after`, which must be at least `appliedIndex`. */
  committedAfter(after: RaftIndex): Iterable<Entry> {
    return this.raft.log.committedAfter(after);
  }

  /** Advances the election and heartbeat timers. Must be called at regular intervals. */
  tick(): void {
    tick(this.raft);
  }

  /** Starts an election immediately, for example in a new single-member cluster. */
  campaign(): void {
    hup(this.raft, this.raft.config.preVote ? "preElection" : "election");
  }

  /**
   * Proposes a batch atomically, or returns the reason for rejecting it. The leader sets each entry's term
   * and index immediately, and the same objects appear in `committedEntries` if they commit. A follower
   * forwards the entries, which may then be lost without notice. The caller must not reuse the entries.
   * @param isFenced Appends them in the current term or never. Requires `canFence`.
   */
  propose(entries: readonly Entry[], isFenced = false): ProposalRejection | undefined {
    const { raft } = this;
    if (entries.length === 0) return undefined;
    if (raft.role === "leader") return appendProposals(raft, entries);
    if (raft.leader === noMember) return "no leader";
    if (isFenced) raft.send({ type: MessageType.prop, to: raft.leader, entries, context: fenceContext });
    else raft.forward(createMessage({ type: MessageType.prop, entries }));
    return undefined;
  }

  /** Proposes a configuration change. The leader rejects a change that cannot be made now. */
  proposeConfChange(change: ConfChange | ConfChangeV2): ProposalRejection | undefined {
    const v2 = "changes" in change;
    const entry: Entry = {
      type: v2 ? EntryType.confChangeV2 : EntryType.confChange,
      term: 0 as Term,
      index: 0 as RaftIndex,
      data: v2 ? encodeConfChangeV2(change) : encodeConfChange(change),
    };
    if (this.raft.role === "leader") {
      const problem = checkConfChange(this.raft, entry);
      if (problem !== undefined) {
        this.raft.config.logger.info(`${this.raft.name} rejected conf change: ${problem}`);
        return "conf change not possible now";
      }
    }
    return this.propose([entry]);
  }

  /**
   * Applies a committed configuration change. Must be called for every entry of either configuration type, in
   * log order, before `applied` covers it. To cancel the change, set `nodeId` to 0n.
   */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    return applyConfChange(this.raft, change);
  }

  /**
   * Handles a message from another member. Local message types, spoofed messages from this member, and
   * responses from non-members are ignored.
   */
  step(message: Message): void {
    const { raft } = this;
    if (isLocal(message.type)) return;
    if (message.from === raft.id && !isForwardable(message.type)) return;
    const { progress, witness } = raft.tracker;
    if (isResponse(message.type) && !progress.has(message.from) && message.from !== witness) return;
    step(raft, message);
  }

  /**
   * Requests a read index. Reads are linearizable once the state machine has applied that index. The result
   * arrives as a ReadState with the same `context`. Requests can be lost, so the caller must retry after a
   * timeout and on leader changes.
   */
  readIndex(context: Uint8Array): ReadRejection | undefined {
    const { raft } = this;
    const zero = 0 as RaftIndex;
    const entry: Entry = { type: EntryType.normal, term: 0 as Term, index: zero, data: context };
    const request = createMessage({ type: MessageType.readIndex, entries: [entry] });
    if (raft.role === "leader") return requestRead(raft, request) ? undefined : "too many pending reads";
    if (raft.leader === noMember) return "no leader";
    raft.forward(request);
    return undefined;
  }

  hasReady(): boolean {
    return this.#readyBuilder.pending;
  }

  /** Returns the pending work. The caller must process every Ready that it takes. */
  ready(): Ready {
    return this.#readyBuilder.build();
  }

  /**
   * Reports that all Readys up to and including the one with `token` are durable. Tokens must be reported in
   * order, but may be skipped.
   */
  persisted(token: number): void {
    const { raft } = this;
    const { log } = raft;
    for (;;) {
      const record = log.inFlight.shift(token);
      if (record === undefined) break;
      raft.writeTicks = 0;
      if (record.snapshotIndex > 0) log.snapshotInstalled(record.snapshotIndex);
      log.stableTo(record.lastIndex);
      for (const message of record.deferredMessages) {
        if (message.to === raft.id) step(raft, message);
        else raft.messages.push(message);
      }
    }
    if (raft.role === "leader") acknowledgeSelf(raft);
  }

  /** Reports that the state machine has applied all entries up to `index`. */
  applied(index: RaftIndex): void {
    this.raft.log.appliedTo(index);
    maybeLeaveJoint(this.raft);
    releaseProposals(this.raft);
  }

  /**
   * Reports that the state at `index` can be sent as a snapshot, so that older entries can be evicted,
   * subject to `keepEntries`, `maxLogBytes` and follower progress. `confState` must be the configuration at
   * `index`, unless the server replaces MsgSnap's metadata. Returns the metadata of the latest snapshot,
   * which may be at a higher index.
   * @param keepBytes The size above which memory keeps only what active followers need. Pass it if the
   * durable log holds the rest.
   */
  createSnapshot(
    index: RaftIndex,
    confState: ConfState,
    keepBytes = Number.POSITIVE_INFINITY,
  ): SnapshotMetadata {
    const { log } = this.raft;
    assert(index <= log.applied, `raft: snapshot at ${index} is ahead of the applied index (${log.applied})`);
    if (log.snapshotMeta === undefined || index > log.snapshotMeta.index) {
      const term = log.term(index);
      assert(term !== undefined, `raft: snapshot at ${index} precedes the log`);
      log.snapshotMeta = { index, term, confState };
    }
    trimLog(this.raft, keepBytes);
    return log.snapshotMeta;
  }

  /** Reports the result of one of `Ready.logReads`; undefined if the entries could not be read. */
  logRead(read: LogRead, result: LogReadResult | undefined): void {
    finishLogRead(this.raft, read, result);
  }

  /** The oldest entry that `Ready.logReads` may still request; undefined without other members. */
  get oldestNeededIndex(): RaftIndex | undefined {
    return oldestNeededIndex(this.raft) as RaftIndex | undefined;
  }

  /** Evicts the entries up to `index` immediately. `index` must not be past the latest snapshot. */
  compactLog(index: RaftIndex): void {
    this.raft.log.compact(index);
  }

  /**
   * Transfers leadership to `target` as soon as its log is up to date. The transfer is aborted after one
   * election timeout.
   */
  transferLeader(target: MemberId): void {
    step(this.raft, createMessage({ type: MessageType.transferLeader, from: target }));
  }

  /** Sets `Raft.requiredIndex`. */
  requireIndex(index: number): void {
    this.raft.requiredIndex = index;
  }

  /** Call when a shutdown starts. This member no longer goes solo. */
  prepareToStop(): void {
    this.raft.isStopping = true;
  }

  /** Call at the end of a shutdown if there is a witness. The peer goes solo. */
  handOver(): void {
    this.prepareToStop();
    sendGoSolo(this.raft);
  }

  /**
   * Commits the durable entries of `term` and earlier. Only for a log that no other leader will overwrite.
   */
  commitThrough(term: Term): void {
    const { log } = this.raft;
    log.commitTo(log.findConflict(log.stable, term).index);
  }

  /**
   * Whether a current leader's append or snapshot contradicts a committed entry. `step` throws on such an
   * append.
   */
  contradicts(message: Message): boolean {
    const end = message.type === MessageType.snap ? message.snapshot?.metadata : undefined;
    const append = end ? { ...message, index: end.index, logTerm: end.term } : message;
    return message.term >= this.term && contradictsCommitted(this.raft, append);
  }

  /** Stops leading or campaigning in this term. */
  stepDown(): void {
    becomeFollower(this.raft, this.raft.term, noMember);
  }

  /**
   * The end of a solo leader's log, if a peer that has the entries up to `sharedIndex` lacks only empty ones.
   */
  emptyTail(sharedIndex: RaftIndex): EmptyTail | undefined {
    return emptyTail(this.raft, sharedIndex);
  }

  /**
   * Reports that part of a large message or of a snapshot has arrived from member `id`, which is therefore
   * alive.
   */
  reportReceiving(id: MemberId): void {
    const { raft } = this;
    const progress = raft.tracker.progress.get(id);
    if (raft.role === "leader" && progress !== undefined) {
      progress.recentActive = true;
      progress.silentTicks = 0;
    } else if (raft.role === "follower" && raft.leader === id) receivingFromLeader(raft);
  }

  /** Reports that a message to member `id` could not be delivered. */
  reportUnreachable(id: MemberId): void {
    reportUnreachable(this.raft, id);
  }

  /**
   * Reports that member `id` has closed its connections and refuses new ones. It may be running nevertheless.
   */
  reportDown(id: MemberId): void {
    if (id === this.raft.leader) suspectLeader(this.raft);
  }

  /** Reports the outcome of sending a snapshot to member `id`. Must be called for every MsgSnap. */
  reportSnapshot(id: MemberId, ok: boolean): void {
    reportSnapshot(this.raft, id, ok);
  }

  status(): RaftStatus {
    return statusOf(this.raft);
  }
}
