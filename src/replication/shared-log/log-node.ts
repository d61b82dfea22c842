/**
 * The protocol of a member on a shared log, without I/O, clocks or randomness of its own. Its inputs are
 * ticks, messages, proposals and the results of calls to the store. `ready` returns its outputs, which
 * include the next call; only one call is in flight at a time. DESIGN.md states the rules. Each is a
 * protected method, so that the simulation can remove it.
 */

import type { Entry, LogPosition } from "../../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { Followers, HeartbeatKind } from "./followers.ts";
import { type LogRead, type LogRecord, silenceFactor } from "./log-store.ts";
import { Outage, type OutageConfig } from "./outage.ts";
import { decodeRecord, emptyEntry, encodeRecord } from "./record.ts";
import { RecordHistory } from "./record-history.ts";

const recordBytesMax = 1024 * 1024;
/**
 * A claim raises the term by a random amount up to this, so that a term that the store has lost is not used
 * again.
 */
export const termStepMax = 2 ** 24;
/** A follower polls the log once it has missed this many heartbeats. */
const pollAfterTicks = 2;

/**
 * The delay doubles at first, and then stays near a tenth of the outage so far, so that a waiting write is
 * not held up for long.
 */
const backoffTicks = (failures: number): number =>
  Math.ceil(Math.min(2 ** failures, 3 * 1.1 ** failures, 50));

export interface LogNodeConfig extends OutageConfig {
  readonly id: MemberId;
  /** The last entry that the state machine has applied. */
  readonly applied: LogPosition;
  /** The entries that add this process to the member list. They are sent until `joined` is called. */
  readonly join: readonly Entry[];
  /** The highest term that this member saw before the log lost it, or 0. The log is moved to a higher one. */
  readonly lostTerm: Term;
  /** An idle member checks the store at this interval. */
  readonly idleTicks: number;
  readonly historyBytesMax: ByteLimit;
  /** A leader drops forwarded proposals while this many bytes wait to be appended. */
  readonly queueBytesMax: ByteLimit;
  /** Returns a random integer from 0 up to, but excluding, `limit`. */
  readonly randomBelow: (limit: number) => number;
}

export type StoreCall =
  | { readonly kind: "read"; readonly after: RaftIndex }
  | {
      readonly kind: "append" | "claim" | "repair";
      readonly record: LogRecord;
      readonly previousTerm: Term;
    };

/**
 * Why a member cannot continue with its data: the log no longer has the entries that follow it, or has
 * different ones.
 */
export type Mismatch = "trimmed" | "diverged";

export interface LogReady {
  /** Report its result with `readCompleted`, `appendCompleted` or `callFailed`. */
  readonly call: StoreCall | undefined;
  readonly messages: readonly Message[];
  /** New committed entries. */
  readonly entries: Entry[];
  /** The reads of all rounds up to `round` may be served once `index` is applied. */
  readonly confirmed: { readonly round: number; readonly index: RaftIndex } | undefined;
  /** If set, the node does nothing further. */
  readonly mismatch: Mismatch | undefined;
}

export class LogNode {
  readonly history: RecordHistory;
  protected readonly config: LogNodeConfig;
  readonly #followers = new Followers();
  #members: readonly MemberId[] = [];
  #hasJoined = false;
  /** The last entry that this member has passed to its state machine. */
  #last: LogPosition;
  #commitIndex: RaftIndex;
  #appliedIndex: RaftIndex;
  #isPaused = false;

  #call: (StoreCall & { readonly entries?: Entry[] }) | undefined;
  /** The number of calls started, which identifies the one in flight. */
  #round = 0;
  /** Ticks since the latest call started or made progress. */
  #callTicks = 0;
  #hasFailed = false;
  /** The calls that have failed since this member last had a leader. */
  #failures = 0;
  #backoff: { ticks: number; readonly allowsReads: boolean } | undefined;
  readonly #outage: Outage;
  #ticksUntilPing = 0;
  /** Whether the latest call found that the log ends at `#last`. */
  #isAtEnd = false;
  #wantsRead = false;
  /** The highest index that a peer has announced since the latest read started. */
  #announcedIndex = 0;
  #wantedRound = 0;
  #confirmedRound = 0;
  /** Set while the log ends before `#last`. `ticks` is the time for which it has not been repaired. */
  #rollback: { end: LogPosition; ticks: number; canRepair: boolean } | undefined;

  #isLeader = false;
  #queue: Entry[] = [];
  #queueBytes = 0;
  /** The next append waits until this index is applied, which limits the unapplied entries to two records. */
  #appendAfterIndex = 0;
  #ticksSinceAppend = 0;
  /** For each member ID whose join was accepted in this term: the index that the joining process had read. */
  readonly #joinIndexes = new Map<MemberId, RaftIndex>();
  #transfer: { readonly to: MemberId; ticks: number } | undefined;

  #heartbeat: { readonly message: Message; ticks: number } | undefined;
  #ticksUntilClaim = 0;
  #ticksUntilJoin = 0;
  /** Ticks since this member last saw a leader act, which includes a change of the store's `pulse`. */
  #quietTicks = 0;
  #pulse = "";
  /** If the log ends in one of these terms, this member claims it without waiting. */
  #ownTerms: readonly Term[] = [];

  #messages: Message[] = [];
  #entries: Entry[] = [];
  #confirmed: LogReady["confirmed"];
  #mismatch: Mismatch | undefined;

  constructor(config: LogNodeConfig) {
    this.config = config;
    this.history = new RecordHistory(config.historyBytesMax);
    this.#outage = new Outage(config);
    this.#last = config.applied;
    this.#commitIndex = config.applied.index;
    this.#appliedIndex = config.applied.index;
    this.#restartClaimTimer();
  }

  get last(): LogPosition {
    return this.#last;
  }

  get commitIndex(): RaftIndex {
    return this.#commitIndex;
  }

  get isLeader(): boolean {
    return this.#isLeader;
  }

  /** `noMember` unless this member leads, or receives the leader's heartbeats and can reach the store. */
  get leader(): MemberId {
    if (this.#isLeader) return this.config.id;
    return this.#hasHeartbeat && this.reportsLeader() ? this.#heartbeat!.message.from : noMember;
  }

  /** False while calls fail or are overdue. */
  get isConnected(): boolean {
    return !this.#hasFailed && this.#backoff === undefined && !this.#isOverdue;
  }

  /** @see ReplicatedLog.outage */
  get outage(): "member" | "cluster" | undefined {
    if (this.leader !== noMember) return undefined;
    return this.#outage.isLocal ? "member" : "cluster";
  }

  /** For how long the call in flight has made no progress. */
  get silentTicks(): number {
    return this.#call === undefined ? 0 : this.#callTicks;
  }

  get acceptsProposals(): boolean {
    return this.leader !== noMember;
  }

  /** On a leader: the members that have been silent for at least `ticks`, once per election timeout. */
  silentMembers(ticks: number): MemberId[] {
    return this.#isLeader
      ? this.#followers.where(
          (silentTicks) => silentTicks >= ticks && silentTicks % this.config.electionTicks === 0,
        )
      : [];
  }

  /**
   * On a leader: whether `id` is this member, or a listed one that has responded within an election timeout.
   */
  isAlive(id: MemberId): boolean {
    const responsive = this.#followers.where((silentTicks) => silentTicks < this.config.electionTicks);
    return this.#isLeader && (id === this.config.id || responsive.includes(id));
  }

  /** On a leader: the best member to transfer leadership to, if any. */
  get successor(): MemberId | undefined {
    return this.#isLeader ? this.#followers.mostAdvanced : undefined;
  }

  // Inputs from the state machine and from clients.

  setMembers(ids: readonly MemberId[]): void {
    this.#members = ids;
    this.#followers.set(this.#others);
    if (this.#transfer && !ids.includes(this.#transfer.to)) this.#transfer = undefined;
  }

  /** Call when this process's `join` entries are applied. */
  joined(): void {
    this.#hasJoined = true;
  }

  applied(index: RaftIndex): void {
    this.#appliedIndex = index;
  }

  /** While `isPaused`, the node neither reads nor appends new entries. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
  }

  /**
   * Queues or forwards entries. They are appended in the current term or never. Returns false unless
   * `acceptsProposals`.
   */
  propose(entries: readonly Entry[]): boolean {
    if (!this.acceptsProposals) return false;
    if (this.#isLeader) this.#enqueue(entries);
    else if (entries.length > 0) this.#send({ type: MessageType.prop, to: this.leader, entries });
    return true;
  }

  /** Returns the round whose confirmation covers every entry that is committed now. */
  requestRead(): number {
    this.#wantedRound = this.firstRoundAfter(this.#round);
    return this.#wantedRound;
  }

  /**
   * On a leader: stops appending, and requests `to` to claim the log. Gives up unless `to` can within an
   * election timeout.
   */
  transferLeadership(to: MemberId): void {
    if (!this.#isLeader || this.#transfer !== undefined || !this.#others.includes(to)) return;
    this.#transfer = { to, ticks: 0 };
  }

  // Time and messages.

  /** Call once per heartbeat interval. */
  tick(): void {
    if (this.#backoff && --this.#backoff.ticks === 0) this.#backoff = undefined;
    this.#callTicks++;
    this.#ticksUntilJoin--;
    if (this.#callTicks >= this.config.idleTicks) this.#wantsRead = true;
    if (this.#heartbeat && ++this.#heartbeat.ticks >= this.config.electionTicks) this.#heartbeat = undefined;
    const hasLeader = this.leader !== noMember;
    if (hasLeader) this.#failures = 0;
    this.#outage.tick(hasLeader);
    if (this.isConnected || this.#others.length === 0) this.#outage.notIsolated();
    if (!this.#isLeader) this.#tickFollower();
    else if (this.sendsHeartbeats()) this.#tickLeader();
  }

  #tickLeader(): void {
    const { electionTicks } = this.config;
    this.#followers.tick();
    if (this.#transfer && ++this.#transfer.ticks > electionTicks) this.#transfer = undefined;
    this.#broadcast(HeartbeatKind.periodic);
    if (++this.#ticksSinceAppend >= Math.floor(electionTicks / 2) && this.#queue.length === 0) {
      if (this.hasUnreachableFollower()) this.#enqueue([emptyEntry()]);
    }
    if (!this.#isRemoved) return;
    const { successor } = this;
    if (successor === undefined) this.#stepDown();
    else this.transferLeadership(successor);
  }

  #tickFollower(): void {
    if (!this.#hasHeartbeat || this.#heartbeat!.ticks >= pollAfterTicks) this.#wantsRead = true;
    if (!this.isConnected) {
      this.#restartClaimTimer();
      if (--this.#ticksUntilPing > 0) return;
      // Without a leader there are no heartbeats, and the peers could not tell a common outage from a
      // partition.
      this.#ticksUntilPing = this.config.electionTicks;
      for (const to of this.#others) this.#send({ type: MessageType.heartbeatResp, to, reject: true });
      return;
    }
    this.#ticksUntilClaim--;
    this.#quietTicks++;
    if (this.#rollback === undefined) return;
    this.#wantsRead = true;
    if (++this.#rollback.ticks > 2 * this.config.electionTicks) this.diverged();
  }

  step(message: Message): void {
    const { type, from, term, index } = message;
    this.#outage.notIsolated();
    if (type === MessageType.prop) this.#receiveProposal(message);
    else if (type === MessageType.heartbeat) this.#receiveHeartbeat(message);
    else if (type === MessageType.timeoutNow) {
      this.#ownTerms = [term];
      this.#announcedIndex = Math.max(this.#announcedIndex, index);
    } else if (!this.#isLeader) return;
    else if (type === MessageType.heartbeatResp) {
      this.#followers.responded(message);
      // The follower may have found a later term or a loss of entries, which an idle leader would notice too
      // late.
      this.#wantsRead ||= message.reject && this.#callTicks >= this.config.electionTicks / 2;
    } else if (type === MessageType.transferLeader && term === this.#last.term) this.transferLeadership(from);
  }

  /**
   * A joining member knows no leader, so it sends its entries to all members, with its ID in `vote`. They
   * forward them once.
   */
  #receiveProposal(message: Message): void {
    const { from, term, index, vote: joiner, entries } = message;
    if (!this.#isLeader) {
      if (joiner === from && this.acceptsProposals) this.#send({ ...message, to: this.leader });
      // The join came back, so this process has the leader's ID and address. No member can reach that leader
      // any more.
      else if (joiner === this.config.id && !this.#hasJoined) this.#ownTerms = [term];
      return;
    }
    if (!this.acceptsProposalOf(term) || this.#queueBytes >= currentBytes(this.config.queueBytesMax)) return;
    if (joiner !== noMember) {
      // A late copy from a process that has exited would take the ID back from its successor.
      if (index <= (this.#joinIndexes.get(joiner) ?? -1)) return;
      this.#joinIndexes.set(joiner, index);
    }
    this.#enqueue(entries);
  }

  #receiveHeartbeat(message: Message): void {
    const { from: to, term, index, context } = message;
    const known = this.#heartbeat?.message;
    if (term > this.#last.term && this.#isOverdue) this.#stepDown();
    if (known?.from === to && message.commit > known.commit && this.#outage.leaderProgressed()) {
      // The store is back, at least for the leader.
      if (!this.#backoff?.allowsReads) this.#backoff = undefined;
    }
    if (known === undefined || term >= known.term || !this.#hasHeartbeat)
      this.#heartbeat = { message, ticks: 0 };
    this.#announcedIndex = Math.max(this.#announcedIndex, index);
    if (this.isCurrentHeartbeat(term)) {
      this.#restartClaimTimer();
      this.#followers.inherit(context);
    } else this.#wantsRead = true;
    if (context[0] === HeartbeatKind.appended) return;
    this.#send({
      type: MessageType.heartbeatResp,
      to,
      reject: this.leader !== to,
    });
    // A claim would hardly ever win against a busy leader's appends.
    if (this.#needsHigherTerm && this.#hasJoined) this.#send({ type: MessageType.transferLeader, to });
  }

  // The results of calls.

  /** @throws LogStoreError if a record is corrupt. */
  readCompleted({ records, end, pulse }: LogRead): void {
    this.#endCall();
    if (pulse !== this.#pulse) this.#quietTicks = 0;
    this.#pulse = pulse;
    const last = this.#last;
    if (records.length === 0) this.#mismatch = "trimmed";
    else if (end.index < last.index) this.#rolledBack(end);
    else if (last.index > 0 && records[0]!.term !== last.term) this.diverged();
    else {
      this.#rollback = undefined;
      if (end.index > last.index) {
        this.lostTrack();
        this.#outage.leaderProgressed();
      }
      for (const record of records) {
        if (record.lastIndex > this.#last.index) this.#deliver(record, decodeRecord(record));
      }
      this.#confirm(end.index);
    }
  }

  appendCompleted(isAppended: boolean): void {
    const call = this.#endCall();
    if (call.kind === "read") throw new Error("shared log: a read was completed as an append");
    const { kind, record, entries } = call;
    if (!isAppended) this.lostTrack();
    else if (kind === "repair") this.#repaired(record);
    else {
      this.#deliver(record, entries!);
      this.#confirm(record.lastIndex);
      if (kind === "claim") this.#becomeLeader();
      if (this.#isLeader) this.#broadcast(kind === "claim" ? HeartbeatKind.periodic : HeartbeatKind.appended);
    }
  }

  /** Call when a part of the response has arrived. */
  callProgressed(): void {
    if (this.#call !== undefined) this.#callTicks = 0;
  }

  /** The outcome of the call is unknown. */
  callFailed(): void {
    const { kind } = this.#endCall();
    this.#hasFailed = true;
    // On a full disk, reads may succeed although appends fail.
    this.#backoff = { ticks: backoffTicks(this.#failures++), allowsReads: kind !== "read" };
    this.#restartClaimTimer();
    this.lostTrack();
  }

  #endCall(): StoreCall & { readonly entries?: Entry[] } {
    const call = this.#call!;
    this.#call = undefined;
    this.#hasFailed = false;
    return call;
  }

  #deliver(record: LogRecord, entries: Entry[]): void {
    const last = this.#last;
    // After a restart, the state machine may have applied the start of the first record.
    const appliedCount = last.index + 1 - record.firstIndex;
    if (appliedCount === 0) this.history.add(record, last);
    for (let at = appliedCount; at < entries.length; at++) this.#entries.push(entries[at]!);
    this.#last = { index: record.lastIndex, term: record.term };
    this.#restartClaimTimer();
  }

  #confirm(endIndex: RaftIndex): void {
    this.#commitIndex = endIndex;
    this.#isAtEnd = endIndex === this.#last.index;
    this.#confirmedRound = this.#round;
    this.#confirmed = { round: this.#round, index: endIndex };
  }

  #rolledBack(end: LogPosition): void {
    this.#stepDown();
    this.#isAtEnd = false;
    const canRepair = this.recordToRepair(end) !== undefined;
    if (!canRepair && this.history.reaches(end.index)) this.diverged();
    const before = this.#rollback;
    // Within this member's own last term, a longer log can only be the result of a peer's repair.
    const isBeingRepaired =
      canRepair || (end.term === this.#last.term && end.index > (before?.end.index ?? 0));
    this.#rollback = { end, canRepair, ticks: isBeingRepaired ? 0 : (before?.ticks ?? 0) };
  }

  /**
   * A repair confirms no read: the log may have gone on beyond this member's history before it lost its end.
   */
  #repaired({ lastIndex: index, term }: LogRecord): void {
    this.#rollback =
      index < this.#last.index ? { end: { index, term }, ticks: 0, canRepair: true } : undefined;
  }

  // Outputs.

  /** Returns the outputs since the previous `ready`. Call after every input. */
  ready(): LogReady {
    if (this.#isLeader) this.#completeTransfer();
    else this.#sendJoin();
    const isBusy = this.#call !== undefined || this.#mismatch !== undefined;
    const call = isBusy ? undefined : this.#nextCall();
    if (call !== undefined) {
      this.#call = call;
      this.#round++;
      this.#callTicks = 0;
      this.#wantsRead = false;
      this.#announcedIndex = 0;
    }
    const [messages, entries, confirmed] = [this.#messages, this.#entries, this.#confirmed];
    this.#messages = [];
    this.#entries = [];
    this.#confirmed = undefined;
    return { call, messages, entries, confirmed, mismatch: this.#mismatch };
  }

  #nextCall(): StoreCall | undefined {
    if (this.#backoff === undefined) return this.#isLeader ? this.#leaderCall() : this.#followerCall();
    const isAwaited = this.#wantedRound > this.#confirmedRound && this.#rollback === undefined;
    return this.#backoff.allowsReads && isAwaited && this.#isCaughtUp ? this.#read() : undefined;
  }

  #leaderCall(): StoreCall | undefined {
    const mayAppend = !this.#isPaused && this.#appliedIndex >= this.#appendAfterIndex && !this.#isYielding;
    if (this.#queue.length === 0 || !mayAppend) return this.#isReadDue ? this.#read() : undefined;
    const queue = this.#queue;
    let count = 0;
    let bytes = 0;
    do bytes += queue[count++]!.data.length;
    while (count < queue.length && bytes + queue[count]!.data.length <= recordBytesMax);
    this.#queueBytes -= bytes;
    return this.#append("append", queue.splice(0, count), this.#last.term);
  }

  #followerCall(): StoreCall | undefined {
    const rollback = this.#rollback;
    if (rollback?.canRepair) {
      const record = this.recordToRepair(rollback.end)!;
      return { kind: "repair", record, previousTerm: rollback.end.term };
    }
    if (rollback !== undefined) return this.#wantsRead ? this.#read() : undefined;
    if (!this.#isCaughtUp) return undefined;
    if (!this.#isAtEnd || this.#announcedIndex > this.#last.index) return this.#read();
    if (!this.#isRemoved && this.isClaimDue()) return this.#claim();
    return this.#isReadDue ? this.#read() : undefined;
  }

  #read(): StoreCall {
    return { kind: "read", after: this.#last.index };
  }

  /**
   * A claim includes the join, so that a process that it replaces sees that before it can claim the log
   * again.
   */
  #claim(): StoreCall {
    const { join, lostTerm } = this.config;
    const term = this.termAfter(Math.max(this.#last.term, lostTerm) as Term);
    this.#ownTerms = [...this.#ownTerms.filter((own) => own === this.#last.term), term];
    const entries = [emptyEntry(), ...(this.#hasJoined ? [] : join.map((entry) => ({ ...entry })))];
    return this.#append("claim", entries, term);
  }

  #append(kind: "append" | "claim", entries: Entry[], term: Term): StoreCall & { entries: Entry[] } {
    let { index } = this.#last;
    this.#appendAfterIndex = index;
    this.#ticksSinceAppend = 0;
    for (const entry of entries) {
      entry.term = term;
      entry.index = ++index as RaftIndex;
    }
    return { kind, entries, record: encodeRecord(entries), previousTerm: this.#last.term };
  }

  #sendJoin(): void {
    if (this.#hasJoined || this.#ticksUntilJoin > 0 || !this.#isAtEnd || !this.#isCaughtUp) return;
    this.#ticksUntilJoin = Math.ceil(this.config.electionTicks / 2);
    const { join: entries, id: vote } = this.config;
    for (const to of this.#others) this.#send({ type: MessageType.prop, to, entries, vote });
  }

  #completeTransfer(): void {
    if (!this.#isYielding || this.#call !== undefined) return;
    // An entry that is not applied yet may remove the successor. A leader whose state machine is stalled
    // cannot wait for it.
    if (this.#appliedIndex < this.#last.index && !this.#isPaused) return;
    const { to } = this.#transfer!;
    this.#stepDown();
    this.#ownTerms = [];
    this.#send({ type: MessageType.timeoutNow, to });
  }

  #becomeLeader(): void {
    this.#isLeader = true;
    this.#heartbeat = undefined;
    this.#joinIndexes.clear();
    this.#followers.startTerm();
  }

  #stepDown(): void {
    if (this.#isLeader) this.#restartClaimTimer();
    this.#isLeader = false;
    this.#transfer = undefined;
    this.#queue = [];
    this.#queueBytes = 0;
  }

  #enqueue(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.#queue.push(entry);
      this.#queueBytes += entry.data.length;
    }
  }

  /** `commit` counts calls. */
  #broadcast(kind: HeartbeatKind): void {
    const context = this.#followers.context(kind);
    const commit = this.#confirmedRound as RaftIndex;
    for (const to of this.#others) this.#send({ type: MessageType.heartbeat, to, context, commit });
  }

  #send(fields: Partial<Message> & Pick<Message, "type" | "to">): void {
    const { index, term } = this.#last;
    this.#messages.push(createMessage({ index, term, ...fields, from: this.config.id }));
  }

  #restartClaimTimer(): void {
    const { electionTicks, randomBelow } = this.config;
    this.#quietTicks = 0;
    // Drawing only after the timer has run keeps randomness off the path of each record.
    if (this.#ticksUntilClaim < electionTicks)
      this.#ticksUntilClaim = electionTicks + randomBelow(electionTicks);
  }

  get #others(): MemberId[] {
    return this.#members.filter((id) => id !== this.config.id);
  }

  get #isRemoved(): boolean {
    return this.#hasJoined && !this.#members.includes(this.config.id);
  }

  get #isYielding(): boolean {
    return this.#transfer !== undefined && this.#followers.canLead(this.#transfer.to);
  }

  get #isOverdue(): boolean {
    const bytes = this.#call && "record" in this.#call ? this.#call.record.data.length : 0;
    return this.silentTicks >= this.config.electionTicks * silenceFactor(bytes);
  }

  get #isCaughtUp(): boolean {
    return this.#appliedIndex >= this.#last.index && !this.#isPaused;
  }

  get #isReadDue(): boolean {
    return this.#wantsRead || this.#wantedRound > this.#confirmedRound;
  }

  get #hasHeartbeat(): boolean {
    return this.#heartbeat !== undefined && this.isCurrentHeartbeat(this.#heartbeat.message.term);
  }

  get #needsHigherTerm(): boolean {
    return this.config.lostTerm > 0 && this.#last.term <= this.config.lostTerm;
  }

  // The rules.

  /** Rule 1: returns the term of a claim. */
  protected termAfter(term: Term): Term {
    return (term + 1 + this.config.randomBelow(termStepMax)) as Term;
  }

  /**
   * Rule 2: this member no longer knows where the log ends. That ends its term, and its next call is a read.
   */
  protected lostTrack(): void {
    this.#stepDown();
    this.#isAtEnd = false;
    if (this.#rollback === undefined) return;
    this.#rollback.canRepair = false;
    this.#wantsRead = true;
  }

  /**
   * Rule 2: a proposal is appended only in the term for which it was sent, so that its proposer can tell when
   * it is lost.
   */
  protected acceptsProposalOf(term: Term): boolean {
    return term === this.#last.term;
  }

  /**
   * Rule 2: a leader whose call is overdue keeps its term, but lets a member that reaches the store take
   * over.
   */
  protected sendsHeartbeats(): boolean {
    return !this.#isOverdue;
  }

  /** Rule 3. */
  protected isCurrentHeartbeat(term: Term): boolean {
    return term === this.#last.term;
  }

  /** Rule 4: whether a member may depend on new records to learn that the leader is alive. */
  protected hasUnreachableFollower(): boolean {
    return this.#followers.where((silentTicks) => silentTicks > pollAfterTicks).length > 0;
  }

  /** Rules 2 and 5. */
  protected isClaimDue(): boolean {
    if (this.#ownTerms.includes(this.#last.term) || this.#others.length === 0) return true;
    return this.#ticksUntilClaim <= 0 && !this.mayMissIdleLeader();
  }

  /**
   * Rule 5: rule 4 does not cover a process that is not listed yet. An idle leader shows only its periodic
   * reads to it.
   */
  protected mayMissIdleLeader(): boolean {
    const { id, idleTicks, electionTicks } = this.config;
    return !this.#members.includes(id) && this.#quietTicks < idleTicks + 3 * electionTicks;
  }

  /** Rule 6. */
  protected reportsLeader(): boolean {
    return this.isConnected && this.#rollback === undefined;
  }

  /** A read must wait for a call that starts after it has arrived. */
  protected firstRoundAfter(round: number): number {
    return round + 1;
  }

  /**
   * Returns the next record to append to a log that has lost everything after `end`, if this member has it.
   */
  protected recordToRepair(end: LogPosition): LogRecord | undefined {
    return this.history.after(end.index, end.term);
  }

  /** The log has lost entries that this member has applied. */
  protected diverged(): void {
    this.#stepDown();
    this.#mismatch = "diverged";
  }
}
