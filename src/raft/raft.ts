/**
 * The state of one member (Raft paper, figure 2) and the operations shared by all roles. Role-specific
 * behavior is in the neighboring files; see DESIGN.md.
 */

import type { ConfState, LogPosition } from "../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../codec/raftpb/message.ts";
import { assert, fail } from "../lib/assert.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import { checkConfig } from "./confchange/changer.ts";
import type { ResolvedConfig } from "./config.ts";
import { EtcdDetector } from "./etcd-presence.ts";
import { isFenced } from "./fence.ts";
import { HeldProposals } from "./held-proposals.ts";
import type { LogRead } from "./log/raft-log.ts";
import { RaftLog } from "./log/raft-log.ts";
import type { RaftStart } from "./log/start.ts";
import { ReadOnly } from "./read-only.ts";
import { Tracker } from "./tracker/tracker.ts";

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** A read that can be served once the state machine has applied `index`. */
export interface ReadState {
  readonly index: RaftIndex;
  readonly context: Uint8Array;
}

/**
 * Whether a message asserts durable state and must wait for pending writes (see PersistQueue). This includes
 * vote requests: a candidate that won an election and lost its term in a crash could win the same term again
 * from the same voters, and append different entries.
 */
function requiresDurability(type: MessageType): boolean {
  return type === MessageType.appResp || type === MessageType.voteResp || type === MessageType.vote;
}

function supersedes(next: Message, last: Message): boolean {
  const acknowledges = next.type === MessageType.appResp && last.type === MessageType.appResp;
  if (!acknowledges || next.reject || last.reject) return false;
  return next.to === last.to && next.term === last.term && next.index >= last.index;
}

/** See known-loss.ts. */
interface KnownLoss {
  /** As in `RaftStart`, when the member started. */
  readonly soloTerm: number;
  readonly unbumpedIndex: number | undefined;
  /** Set when this member has won an election that needs a revision bump. It then does nothing more. */
  mustBump: boolean;
  /** Set once this member has recovered, if the cluster continues without its entries up to this one. */
  end: LogPosition | undefined;
}

/** See lost-tail.ts. */
export class LostTail {
  /** The voters that have reported their term. */
  readonly responded = new Set<MemberId>();
  /**
   * A term above any that this member can have known before the loss. Undefined until all voters have
   * responded.
   */
  safeTerm: Term | undefined;
  ticks = 0;
  /** @see HardState.lostEnd */
  readonly end: LogPosition | undefined;
  /** Whether this member has voted for a log that ends before `end`. */
  hasVotedForLess = false;

  constructor(end: LogPosition | undefined) {
    this.end = end;
  }
}

export class Raft {
  readonly id: MemberId;
  readonly config: ResolvedConfig;
  readonly log: RaftLog;
  readonly tracker: Tracker;

  term: Term;
  /** The candidate that this member voted for in `term`. Modified only by `castVote` and `reset`. */
  vote: MemberId;
  role: Role = "follower";
  /** The leader of `term`, or `noMember` if unknown. */
  leader: MemberId = noMember;

  /** The latest term for which this member has given up its pre-vote in favor of another. */
  yieldedTerm = 0 as Term;
  readonly etcdDetector = new EtcdDetector();

  /** Set while this member may lack entries or a vote that it has acknowledged. */
  lostTail: LostTail | undefined;
  /** How often a leader has credited this member with entries that it lacks. */
  falseCredits = 0;
  /** What this member knows of entries that no voter has any more. */
  readonly knownLoss: KnownLoss;
  /** The latest committed entry that a vote rejection has named. No log that ends before it may lead. */
  peerCommit: LogPosition | undefined;

  /** The current configuration includes all changes up to this index, whether applied or not. */
  confIndex: RaftIndex;

  /** Ticks since this instance was created. */
  ticks = 0;
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** The current election timeout, randomized in [electionTicks, 2 * electionTicks) (Raft paper, 5.2). */
  randomizedElectionTicks = 0;

  /** Ticks for which a write has been in flight without any completing. */
  writeTicks = 0;
  /** @see RawNode.leaderSinceTerm */
  leaderSinceTerm: Term | undefined = undefined;
  /** Whether a pre-vote from the witness is awaited. */
  awaitsWitness = false;
  /** Whether the server is shutting down, so that a solo term would lock the peer out. */
  isStopping = false;
  /**
   * The entries up to here are known to be committed, although no disk may have them. A shorter log gets no
   * vote, and does not campaign.
   */
  requiredIndex = 0;
  /** Whether this member has led or followed since it started. */
  hasHadLeader = false;
  /** When this member was last solo, and how many solo terms have closely followed the one before. */
  lastSoloTick = Number.NEGATIVE_INFINITY;
  relapses = 0;

  // Leader state.
  /** The target of the leadership transfer in progress (dissertation 3.10). */
  leadTransferee: MemberId = noMember;
  /**
   * Ticks left for a leader that is no longer a voter to transfer leadership before it steps down. 0 while it
   * is a voter.
   */
  leavingTicks = 0;
  /** No configuration change is accepted until this index is applied (dissertation 4.1). */
  pendingConfIndex: RaftIndex = 0 as RaftIndex;
  /**
   * Bytes of data appended in this term and not yet returned as committed. May underestimate, but never
   * overestimates.
   */
  uncommittedBytes = 0;
  readOnly = new ReadOnly();
  /** Reads received before this leader committed an entry from its own term. */
  earlyReads: Message[] = [];
  /** Forwarded proposals that cannot be appended yet. They survive role changes. */
  readonly heldProposals = new HeldProposals();
  /** Whether the next Ready should check for appends to send. */
  appendsPending = false;
  /** Whether reads have been added since the last heartbeat round. */
  readRoundPending = false;

  /** Messages that can be sent immediately. */
  messages: Message[] = [];
  /** Messages to send, or to step if addressed to this member, once all pending state is durable. */
  deferredMessages: Message[] = [];
  readStates: ReadState[] = [];
  logReads: LogRead[] = [];

  constructor(config: ResolvedConfig, start: RaftStart) {
    this.id = config.id;
    this.config = config;
    const { hardState } = start;
    this.log = new RaftLog(
      { ...start, commit: hardState?.commit ?? (0 as RaftIndex) },
      config.maxApplyingBytes,
    );
    this.term = Math.max(hardState?.term ?? 0, this.log.lastTerm) as Term;
    this.vote = this.term === hardState?.term ? hardState.vote : noMember;
    this.lostTail = hardState?.isRecovering ? new LostTail(hardState.lostEnd) : undefined;
    this.knownLoss = {
      soloTerm: start.soloTerm ?? 0,
      unbumpedIndex: start.unbumpedIndex,
      mustBump: false,
      end: undefined,
    };
    this.tracker = new Tracker({
      maxMessages: config.maxInflightMessages,
      maxBytes: config.maxInflightBytes,
    });
    checkConfig(start.confState);
    this.tracker.reconfigure(start.confState, this.log.last);
    this.#initSnapshotMeta(start.confState);
    this.confIndex = this.log.applied;
    this.resetElectionTimeout();
  }

  get name(): string {
    return this.id.toString(16);
  }

  get isLearner(): boolean {
    return this.tracker.progress.get(this.id)?.isLearner === true;
  }

  /**
   * Whether this member can become leader: it is a voter, is not installing a snapshot, and has the required
   * entries.
   */
  get promotable(): boolean {
    return (
      this.tracker.isVoter(this.id) && !this.log.installingSnapshot && this.log.last >= this.requiredIndex
    );
  }

  /** Whether the leader of this term is another member that is known to run etclite. */
  get followsEtclite(): boolean {
    return this.etcdDetector.isLedByEtclite(this.term);
  }

  /**
   * Whether this member's disk is stalled while its peer has a witness to turn to. It must then stay out of
   * elections.
   */
  get isStalled(): boolean {
    return this.tracker.witness !== undefined && this.writeTicks >= this.config.electionTicks;
  }

  /**
   * Queues a message from this member in its current term. Messages that assert durable state wait for
   * pending writes; all others go into the next Ready.
   */
  send(fields: Partial<Message> & { readonly type: MessageType; readonly to: MemberId }): void {
    const message = createMessage(fields, this.id, this.term);
    if (requiresDurability(message.type)) this.#defer(message);
    else {
      assert(message.to !== this.id, "raft: message addressed to self");
      this.messages.push(message);
    }
  }

  /** Forwards a client request to the leader. It is sent with term 0, because it is valid in any term. */
  forward(message: Message): void {
    this.forwardTo(this.leader, message);
  }

  /** Like `forward`, but to a given member, such as the expected next leader. */
  forwardTo(to: MemberId, message: Message): void {
    assert(to !== this.id, "raft: message addressed to self");
    if (isFenced(message)) return;
    const { type, entries, context } = message;
    const from = message.from === noMember ? this.id : message.from;
    this.messages.push(createMessage({ type, to, entries, context }, from));
  }

  /** Records a vote. A member votes at most once per term (Raft paper, 5.2). */
  castVote(candidate: MemberId): void {
    if (this.vote !== noMember && this.vote !== candidate) {
      fail(`raft: second vote in term ${this.term}: ${this.vote} and ${candidate}`);
    }
    this.vote = candidate;
  }

  /** Resets the state that does not survive a role change. A new term also clears the vote. */
  reset(term: Term): void {
    assert(term >= this.term, "raft: term must not decrease");
    if (this.term !== term) {
      this.term = term;
      this.vote = noMember;
    }
    this.leader = noMember;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.resetElectionTimeout();
    this.leadTransferee = noMember;
    this.leavingTicks = 0;
    this.awaitsWitness = false;
    this.pendingConfIndex = 0 as RaftIndex;
    this.uncommittedBytes = 0;
    this.readOnly = new ReadOnly();
    this.earlyReads = [];
    this.appendsPending = false;
    this.readRoundPending = false;
    this.tracker.resetVotes();
    this.tracker.resetProgress(this.log.last);
  }

  resetElectionTimeout(): void {
    const { electionTicks, randomBelow } = this.config;
    // The one follower of a pair has no rival, and needs the time for the witness.
    const spread = this.tracker.witness === undefined ? electionTicks : Math.ceil(electionTicks / 2);
    this.randomizedElectionTicks = electionTicks + randomBelow(spread);
  }

  /**
   * Defers a message until pending writes are durable. A later acknowledgment to the same leader replaces the
   * previous one.
   */
  #defer(message: Message): void {
    const last = this.deferredMessages.at(-1);
    if (last !== undefined && supersedes(message, last))
      this.deferredMessages[this.deferredMessages.length - 1] = message;
    else this.deferredMessages.push(message);
  }

  /** Makes the state at `applied` available as a snapshot immediately after startup. */
  #initSnapshotMeta(confState: ConfState): void {
    const { applied } = this.log;
    const term = this.log.term(applied);
    if (applied > 0 && term !== undefined && applied >= (this.log.snapshotMeta?.index ?? 0)) {
      this.log.snapshotMeta = { index: applied, term, confState };
    }
  }

  /** Buffers a proposal for up to one election timeout. */
  holdProposal(message: Message): void {
    this.heldProposals.hold(message, this.ticks + this.config.electionTicks);
  }
}
