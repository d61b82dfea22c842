/**
 * Decides when Raft's messages are sent. A message costs a TLS record, two system calls and a wake-up of the
 * receiver, and an append also costs a WAL write. The outbox therefore drops redundant messages and, under
 * sustained load, holds others for up to `holdMs` so that they share one write. Raft tolerates both, so no
 * rule here affects safety. DESIGN.md lists the rules.
 */

import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { MemberId } from "../../lib/ids.ts";
import { quorumOf } from "../../lib/quorum.ts";
import type { RawNode } from "../../raft/raw-node.ts";

/** The longest time for which a message is held. */
export const holdMs = 8;
/** Entries of this total size are sent at once, because a larger batch would save little. */
const heldBytesMax = 256 * 1024;
/** Load counts as sustained once the rounds exceed one per `roundLeakMs` by this many. */
export const sustainedRounds = 32;
const roundLeakMs = 12;
/**
 * With this election timeout, every second heartbeat still gives five per timeout, the minimum that etcd
 * accepts.
 */
const skippingElectionTicksMin = 10;
/** The context of a MsgAppResp from a member without watchers. etcd neither sends nor reads it. */
const noWatchers = Uint8Array.of(1);

export interface OutboxOptions {
  readonly node: Pick<
    RawNode,
    "id" | "role" | "term" | "confState" | "lastIndex" | "stableIndex" | "hasPendingReads" | "isSolo"
  >;
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly electionTicks: number;
  readonly hasWatchers: () => boolean;
  readonly send: (messages: readonly Message[]) => void;
  /** Called after held messages were sent because they had waited for `holdMs`. */
  readonly onExpired: () => void;
}

/**
 * A leaky bucket that detects sustained load. Without it, a held message would have nothing to share a write
 * with.
 */
class Load {
  #rounds = 0;
  #lastMs = Number.NEGATIVE_INFINITY;

  get isSustained(): boolean {
    return this.#rounds >= sustainedRounds;
  }

  record(nowMs: number): void {
    const remaining = Math.max(0, this.#rounds - (nowMs - this.#lastMs) / roundLeakMs);
    this.#rounds = Math.min(remaining + 1, 2 * sustainedRounds);
    this.#lastMs = nowMs;
  }
}

/** The traffic with one peer in the current term and role. */
class Link {
  readonly id: MemberId;
  /** Appends on a leader, proposals on a follower. */
  held: Message[] = [];
  heldBytes = 0;
  heldSinceMs = 0;
  heartbeat: Message | undefined = undefined;
  heartbeatSinceMs = 0;
  /** The last heartbeat that was not skipped, and whether a response has arrived since. */
  lastHeartbeat: Message | undefined = undefined;
  hasResponded = false;
  /** The last entry and the commit index of the latest append, whether held or sent. */
  offeredIndex = -1;
  offeredCommit = 0;
  sentIndex = -1;
  sentCommit = 0;
  ackedIndex = -1;
  /** A client of the peer waits until this index is applied there. */
  awaitedIndex = 0;
  mayHaveWatchers = true;

  constructor(id: MemberId) {
    this.id = id;
  }
}

export class Outbox {
  readonly #options: OutboxOptions;
  readonly #writes = new Load();
  readonly #reads = new Load();
  #links: Link[] = [];
  /** The voters that responded first to the latest heartbeat that went to all of them. */
  #readQuorum: MemberId[] = [];
  #lastAck: Message | undefined;
  #lastIndex = 0;
  #term = 0;
  /** Set during every second tick. */
  #isSkippingTick = false;
  /** Whether the latest of those ticks has sent a heartbeat after all. */
  #hasFailedToSkip = true;
  #timer: Timer | undefined;
  #out: Message[] = [];

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  /** Call after Raft has stepped a message from a peer. */
  received(message: Message): void {
    const { node } = this.#options;
    if (node.role !== "leader") return;

    const { type, from } = message;
    if (type === MessageType.prop) {
      const link = this.#find(from);
      if (link !== undefined) link.awaitedIndex = node.lastIndex;
      return;
    }

    if (message.term !== this.#term) return;
    if (type === MessageType.appResp && !message.reject) this.#acknowledged(message);
    else if (type === MessageType.heartbeatResp) this.#heartbeatAcknowledged(from);
  }

  /**
   * Takes the messages of a Ready, and sends those that are due. Call for every Ready, even one without
   * messages.
   */
  send(messages: readonly Message[]): void {
    const { node, clock } = this.#options;
    if (node.term !== this.#term) this.reset();
    const nowMs = messages.length > 0 ? clock.monotonicMs() : 0;

    let hasReadRound = false;
    for (const message of messages) {
      switch (message.type) {
        case MessageType.app:
          this.#addAppend(message, nowMs);
          break;
        case MessageType.appResp:
          this.#addAck(message);
          break;
        case MessageType.prop:
          this.#addProposal(message, nowMs);
          break;
        case MessageType.readIndexResp:
          this.#addReadResponse(message);
          break;
        case MessageType.heartbeat:
          hasReadRound ||= message.context.length > 0;
          this.#addHeartbeat(message, nowMs);
          break;
        default:
          this.#addAfterHeld(message);
      }
    }

    if (hasReadRound) this.#reads.record(nowMs);
    if (node.role === "leader") this.#releaseDueAppends();
    this.#flush();
  }

  /** Whether the entry at `index` cannot commit yet, because it needs a peer and is held for all of them. */
  holdsEntry(index: number): boolean {
    let isHeld = false;
    for (const { sentIndex, offeredIndex } of this.#links) {
      if (sentIndex >= index) return false;
      isHeld ||= offeredIndex >= index;
    }
    return isHeld && this.#peersInQuorum > 0;
  }

  /**
   * Call before each Raft tick. Its heartbeats then reach every peer, and a lost acknowledgment can be
   * repeated.
   */
  tick(): void {
    this.#readQuorum = [];
    this.#lastAck = undefined;
    this.#isSkippingTick = !this.#isSkippingTick && this.#options.electionTicks >= skippingElectionTicksMin;
    if (this.#isSkippingTick) this.#hasFailedToSkip = false;
  }

  /** Whether the heartbeats of the next tick are expected to be skipped for all peers. */
  get skipsNextTick(): boolean {
    return !this.#isSkippingTick && !this.#hasFailedToSkip;
  }

  /**
   * Sends the held messages and discards all knowledge of the peers. Call when the role changes, and on
   * shutdown.
   */
  reset(): void {
    for (const link of this.#links) this.#release(link);
    this.#links = [];
    this.#term = this.#options.node.term;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#readQuorum = [];
    this.#lastAck = undefined;
    this.#isSkippingTick = false;
    this.#hasFailedToSkip = true;
    this.#flush();
  }

  /**
   * The number of peers that form a quorum with the leader. All of them while the configuration is changing.
   */
  get #peersInQuorum(): number {
    const { confState, id, isSolo } = this.#options.node;
    if (isSolo) return 0;
    const { voters, votersOutgoing } = confState;
    const isChanging = votersOutgoing.length > 0 || !voters.includes(id);
    return isChanging ? Number.POSITIVE_INFINITY : quorumOf(voters.length) - 1;
  }

  #find(id: MemberId): Link | undefined {
    for (const link of this.#links) if (link.id === id) return link;
    return undefined;
  }

  #linkTo(id: MemberId): Link {
    let link = this.#find(id);
    if (link === undefined) {
      link = new Link(id);
      this.#links.push(link);
    }
    return link;
  }

  #heartbeatAcknowledged(from: MemberId): void {
    this.#linkTo(from).hasResponded = true;

    const quorum = this.#readQuorum;
    if (quorum.length >= this.#peersInQuorum || quorum.includes(from)) return;
    if (this.#options.node.confState.voters.includes(from)) quorum.push(from);
  }

  #acknowledged({ from, index, context }: Message): void {
    const link = this.#find(from);
    if (link === undefined) return;
    link.mayHaveWatchers = context.length !== 1 || context[0] !== noWatchers[0];
    link.ackedIndex = Math.max(link.ackedIndex, index);
  }

  #addAppend(message: Message, nowMs: number): void {
    const { lastIndex } = this.#options.node;
    if (lastIndex !== this.#lastIndex) this.#writes.record(nowMs);
    this.#lastIndex = lastIndex;
    const link = this.#linkTo(message.to);
    const isProbe = message.index !== link.offeredIndex;
    link.offeredIndex = message.index + message.entries.length;
    link.offeredCommit = message.commit;
    // An empty append carries only a commit index, which the next append repeats.
    if (!isProbe && link.held.at(-1)?.entries.length === 0) link.held[link.held.length - 1] = message;
    else this.#hold(link, message, nowMs);
    if (isProbe || !this.#writes.isSustained || link.heldBytes >= heldBytesMax) this.#release(link);
  }

  /** An append that only advances the commit index gets the same response as the one before it. */
  #addAck(message: Message): void {
    if (message.reject || this.#options.node.role !== "follower") {
      this.#lastAck = undefined;
      this.#addAfterHeld(message);
      return;
    }
    const { type, to, from, term, index } = message;
    const ack = this.#options.hasWatchers()
      ? message
      : createMessage({ type, to, from, term, index, context: noWatchers });
    const last = this.#lastAck;
    this.#lastAck = ack;
    const isRepeated = last?.index === index && last.to === to && last.context === ack.context;
    if (isRepeated) this.#releaseTo(to);
    else this.#addAfterHeld(ack);
  }

  /**
   * While a WAL write is in flight, proposals wait for its acknowledgment. The leader holds their entries
   * until then.
   */
  #addProposal(message: Message, nowMs: number): void {
    const { node } = this.#options;
    const link = this.#linkTo(message.to);
    this.#writes.record(nowMs);
    this.#hold(link, message, nowMs);
    const awaitsAck = node.role === "follower" && node.stableIndex < node.lastIndex;
    if (!awaitsAck || !this.#writes.isSustained || link.heldBytes >= heldBytesMax) this.#release(link);
  }

  #addReadResponse(message: Message): void {
    const link = this.#linkTo(message.to);
    link.awaitedIndex = Math.max(link.awaitedIndex, message.index);
    this.#out.push(message);
  }

  /**
   * A heartbeat that confirms reads goes to a quorum first, and to the other peers if the reads remain
   * unconfirmed.
   */
  #addHeartbeat(message: Message, nowMs: number): void {
    const link = this.#linkTo(message.to);
    if (this.#skipsHeartbeat(link, message)) return;
    const quorum = this.#readQuorum;
    const isSpare = quorum.length >= this.#peersInQuorum && !quorum.includes(message.to);
    if (isSpare && message.context.length > 0 && this.#reads.isSustained) {
      if (link.heartbeat === undefined) link.heartbeatSinceMs = nowMs;
      link.heartbeat = message;
    } else {
      link.heartbeat = undefined;
      this.#out.push(message);
    }
  }

  /**
   * Skips every second heartbeat while they carry nothing new and the peer responds. They are most of an idle
   * cluster's traffic.
   */
  #skipsHeartbeat(link: Link, message: Message): boolean {
    const last = link.lastHeartbeat;
    const isRepeated = last?.commit === message.commit && compareBytes(last.context, message.context) === 0;
    if (this.#isSkippingTick && isRepeated && link.hasResponded) return true;

    this.#hasFailedToSkip ||= this.#isSkippingTick;
    link.lastHeartbeat = message;
    link.hasResponded = false;
    return false;
  }

  #addAfterHeld(message: Message): void {
    this.#releaseTo(message.to);
    this.#out.push(message);
  }

  #hold(link: Link, message: Message, nowMs: number): void {
    if (link.held.length === 0) link.heldSinceMs = nowMs;
    link.held.push(message);
    for (const entry of message.entries) link.heldBytes += entry.data.length;
  }

  /**
   * Releases entries to a peer without an append in flight, and a commit index to a peer whose clients wait
   * for it.
   */
  #releaseDueAppends(): void {
    const { hasPendingReads } = this.#options.node;
    for (const link of this.#links) {
      if (!hasPendingReads) link.heartbeat = undefined;
      const { mayHaveWatchers, awaitedIndex, sentIndex, sentCommit } = link;
      const canWriteMore = link.offeredIndex > sentIndex && link.ackedIndex >= sentIndex;
      const canApplyMore = Math.min(link.offeredCommit, sentIndex) > sentCommit;
      const mayHaveWaitingClient = mayHaveWatchers || awaitedIndex > sentCommit;
      if (canWriteMore || (canApplyMore && mayHaveWaitingClient)) this.#release(link);
    }
  }

  #releaseTo(id: MemberId): void {
    const link = this.#find(id);
    if (link !== undefined) this.#release(link);
  }

  #release(link: Link): void {
    if (link.held.length === 0) return;
    for (const message of link.held) this.#out.push(message);
    link.held = [];
    link.heldBytes = 0;
    link.sentIndex = link.offeredIndex;
    link.sentCommit = link.offeredCommit;
  }

  /** Sends the released messages, and starts the timer for the oldest held one. */
  #flush(): void {
    const { clock, send } = this.#options;
    if (this.#timer === undefined) {
      let sinceMs = Number.POSITIVE_INFINITY;
      for (const link of this.#links) {
        if (link.held.length > 0) sinceMs = Math.min(sinceMs, link.heldSinceMs);
        if (link.heartbeat !== undefined) sinceMs = Math.min(sinceMs, link.heartbeatSinceMs);
      }
      if (sinceMs !== Number.POSITIVE_INFINITY) {
        this.#timer = clock.after(sinceMs + holdMs - clock.monotonicMs(), () =>
          this.#releaseExpired(sinceMs),
        );
      }
    }
    const out = this.#out;
    if (out.length === 0) return;
    this.#out = [];
    send(out);
  }

  /** Releases the messages that have been held since `sinceMs`, or for `holdMs`. */
  #releaseExpired(sinceMs: number): void {
    this.#timer = undefined;
    const expiredMs = Math.max(sinceMs, this.#options.clock.monotonicMs() - holdMs);
    for (const link of this.#links) {
      if (link.heldSinceMs <= expiredMs) this.#release(link);
      if (link.heartbeat === undefined || link.heartbeatSinceMs > expiredMs) continue;
      this.#out.push(link.heartbeat);
      link.heartbeat = undefined;
      this.#readQuorum = [];
    }
    this.#flush();
    this.#options.onExpired();
  }
}
