/** Ready, the batch of work that the core passes to the server. */

import type { Entry, HardState } from "../codec/raftpb/entry.ts";
import { type Message, noEntries, type Snapshot } from "../codec/raftpb/message.ts";
import type { MemberId } from "../lib/ids.ts";
import { replicate } from "./leader/replicate.ts";
import type { LogRead } from "./log/raft-log.ts";
import type { Raft, ReadState, Role } from "./raft.ts";

/** Volatile state that is not persisted. */
export interface SoftState {
  readonly leader: MemberId;
  readonly role: Role;
}

/**
 * One batch of work. The server starts these steps in order, without waiting between them:
 *
 *   1. Send `messages`.
 *   2. Write `snapshot`, `entries` and `hardState`, in Ready order. If `token` is not 0, call
 *      `persisted(token)` once they are durable. Further Readys may be taken in the meantime.
 *   3. Apply `committedEntries` in order, calling `applyConfChange` for configuration changes, and then call
 *      `applied(index)`. These entries are already durable.
 *   4. Serve each of `readStates` once the state machine has applied its index.
 *   5. Read each of `logReads` from the durable log and report the result with `logRead`.
 */
export interface Ready {
  /** Set when the leader or the role changed. */
  readonly softState: SoftState | undefined;
  /** Set when term, vote or commit index changed. */
  readonly hardState: HardState | undefined;
  /**
   * Entries to append to the durable log. They overwrite existing entries at or after the first one's index.
   */
  readonly entries: readonly Entry[];
  /** A snapshot to install in the state machine. It also becomes the start of the durable log. */
  readonly snapshot: Snapshot | undefined;
  readonly messages: readonly Message[];
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly ReadState[];
  readonly logReads: readonly LogRead[];
  /**
   * False if nothing but the commit index changed. The hard state can then be written lazily, without calling
   * `persisted`.
   */
  readonly mustSync: boolean;
  /** The argument for `persisted`, or 0 if no call is needed. Tokens increase monotonically. */
  readonly token: number;
}

const noMessages: readonly Message[] = [];
const noLogReads: readonly LogRead[] = [];
const noReadStates: readonly ReadState[] = [];

/** Builds Readys, and tracks the last reported soft and hard state. */
export class ReadyBuilder {
  readonly #raft: Raft;
  #softState: SoftState;
  #hardState: HardState;

  constructor(raft: Raft) {
    this.#raft = raft;
    this.#softState = { leader: raft.leader, role: raft.role };
    this.#hardState = hardStateOf(raft);
  }

  get pending(): boolean {
    const raft = this.#raft;
    return (
      raft.appendsPending ||
      raft.readRoundPending ||
      raft.messages.length > 0 ||
      raft.deferredMessages.length > 0 ||
      raft.readStates.length > 0 ||
      raft.log.hasUnwritten ||
      raft.log.hasUnapplied ||
      this.#softStateChanged() ||
      this.#hardStateChanged()
    );
  }

  build(): Ready {
    const raft = this.#raft;
    const { log } = raft;
    if (raft.role === "leader") replicate(raft);
    const softState = this.#softStateChanged() ? { leader: raft.leader, role: raft.role } : undefined;
    if (softState !== undefined) this.#softState = softState;
    const promisesChanged = this.#promisesChanged();
    const hardState = this.#hardStateChanged() ? hardStateOf(raft) : undefined;
    if (hardState !== undefined) this.#hardState = hardState;
    const snapshot = log.takeIncomingSnapshot();
    const entries = log.hasUnwritten ? log.takeUnwritten() : noEntries;
    const mustSync = promisesChanged || snapshot !== undefined || entries.length > 0;
    const token = this.#registerWrite(mustSync, entries, snapshot);
    const committedEntries = log.hasUnapplied ? this.#takeCommitted() : noEntries;
    const { messages, readStates, logReads } = raft;
    if (logReads.length > 0) raft.logReads = [];
    if (messages.length > 0) raft.messages = [];
    if (readStates.length > 0) raft.readStates = [];
    return {
      softState,
      hardState,
      entries,
      snapshot,
      messages: messages.length > 0 ? messages : noMessages,
      committedEntries,
      readStates: readStates.length > 0 ? readStates : noReadStates,
      logReads: logReads.length > 0 ? logReads : noLogReads,
      mustSync,
      token,
    };
  }

  /**
   * Attaches the deferred messages to this Ready's write or else to the latest in-flight write. With neither,
   * they are sent immediately. Returns the Ready's token.
   */
  #registerWrite(mustSync: boolean, entries: readonly Entry[], snapshot: Snapshot | undefined): number {
    const raft = this.#raft;
    const { inFlight } = raft.log;
    const { deferredMessages } = raft;
    // Always replace the array: the in-flight write owns the old one and may append to it.
    if (mustSync || deferredMessages.length > 0) raft.deferredMessages = [];
    if (mustSync) {
      return inFlight.add({
        lastIndex: entries.length > 0 ? raft.log.last : 0,
        snapshotIndex: snapshot?.metadata.index ?? 0,
        deferredMessages,
      });
    }
    if (deferredMessages.length === 0) return 0;
    if (inFlight.empty) raft.messages.push(...deferredMessages);
    else inFlight.addDeferredMessages(deferredMessages);
    return 0;
  }

  #takeCommitted(): Entry[] {
    const raft = this.#raft;
    const entries = raft.log.takeCommitted();
    if (raft.uncommittedBytes > 0) {
      let bytes = 0;
      for (const entry of entries) bytes += entry.data.length;
      // `bytes` may include entries of earlier terms, which were never counted in `uncommittedBytes`.
      raft.uncommittedBytes = Math.max(0, raft.uncommittedBytes - bytes);
    }
    return entries;
  }

  #softStateChanged(): boolean {
    return this.#raft.leader !== this.#softState.leader || this.#raft.role !== this.#softState.role;
  }

  #hardStateChanged(): boolean {
    return this.#promisesChanged() || this.#raft.log.committed !== this.#hardState.commit;
  }

  /** Whether the hard state has changed in more than its commit index. */
  #promisesChanged(): boolean {
    const { term, vote, lostTail } = this.#raft;
    const last = this.#hardState;
    return (
      term !== last.term || vote !== last.vote || (lostTail === undefined) === (last.isRecovering === true)
    );
  }
}

function hardStateOf(raft: Raft): HardState {
  const state = { term: raft.term, vote: raft.vote, commit: raft.log.committed };
  if (raft.lostTail === undefined) return state;

  const { end } = raft.lostTail;
  return { ...state, isRecovering: true, ...(end && { lostEnd: end }) };
}
