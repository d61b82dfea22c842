/** Decides which received messages are traced, and converts them to the specification's form. */

import { type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import { noMember } from "../../../src/lib/ids.ts";
import type { NodeTracer } from "./node-tracer.ts";
import type { TracedMessage, TracedState, TraceEventName } from "./trace-event.ts";

const lineNames = new Map<MessageType, TraceEventName>([
  [MessageType.app, "ReceiveAppendEntriesRequest"],
  [MessageType.heartbeat, "ReceiveAppendEntriesRequest"],
  [MessageType.snap, "ReceiveAppendEntriesRequest"],
  [MessageType.appResp, "ReceiveAppendEntriesResponse"],
  [MessageType.heartbeatResp, "ReceiveAppendEntriesResponse"],
  [MessageType.vote, "ReceiveRequestVoteRequest"],
  [MessageType.voteResp, "ReceiveRequestVoteResponse"],
]);

export class ReceivedMessages {
  readonly #node: NodeTracer;
  #current: Message | undefined;
  /** The response to the current message. */
  #response: Partial<Message> | undefined;

  constructor(node: NodeTracer) {
    this.#node = node;
  }

  step(message: Message, work: () => void): void {
    const node = this.#node;
    const name = lineNames.get(message.type);
    if (!node.isOn || name === undefined) {
      node.run(work);
      return;
    }
    const before = node.state();
    const msg =
      message.type === MessageType.snap ? this.#snapshotAsAppend(message) : this.#traced(message, before);
    this.#current = message;
    this.#response = undefined;
    const line = node.write(name, { msg });
    node.run(work);
    this.#current = undefined;
    if (!this.#counts(message, before)) line.isLeftOut = true;
    else if (message.type === MessageType.heartbeat) node.trace.onHeartbeat(line.event);
    else if (message.type === MessageType.snap && !this.#sendSnapshot(msg))
      node.trace.stopBefore(line, "a snapshot is newer than its sender's traced commit index");
  }

  onResponse(response: Partial<Message>): void {
    this.#response = response;
  }

  /** Whether the current message introduced this term. */
  explainsTerm(term: number): boolean {
    return this.#current?.term === term;
  }

  /** Whether a candidate became a follower because its term already has a leader. */
  explainsFollower(role: TracedState["role"]): boolean {
    const type = this.#current?.type;
    const isFromLeader =
      type === MessageType.app || type === MessageType.heartbeat || type === MessageType.snap;
    return role === "StateCandidate" && isFromLeader;
  }

  #traced(message: Message, before: TracedState): TracedMessage {
    const traced = this.#node.traced(message);
    // The specification signals a higher term with a rejection; on the wire it is an empty acknowledgement.
    const isStale = message.type === MessageType.appResp && message.term > before.state.term;
    if (isStale) return { ...traced, reject: true, index: 0 };
    const { log } = this.#node.raft;
    const replaces =
      message.term >= before.state.term &&
      log.matches(message.index, message.logTerm) &&
      message.entries.some(({ index, term }) => index <= log.last && !log.matches(index, term));
    return replaces ? { ...traced, note: "that replaces entries" } : traced;
  }

  /**
   * Whether the message belongs in the trace: the specification must act on it, and in the same way as
   * etclite.
   */
  #counts(message: Message, before: TracedState): boolean {
    const { raft, trace } = this.#node;
    const response = this.#response;
    const isNews = message.term > before.state.term;
    const pair = `${trace.nameOf(message.from)}>${trace.nameOf(message.to)} ${message.term}`;
    switch (message.type) {
      case MessageType.vote: {
        if (response === undefined) return false;
        // A member with a known leader rejects vote requests that the specification would grant.
        const isFree = raft.vote === noMember || raft.vote === message.from;
        if (!response.reject || !isFree || !raft.log.isUpToDate(message.logTerm, message.index)) return true;
        trace.untracedRejections.add(
          `${trace.nameOf(message.to)}>${trace.nameOf(message.from)} ${message.term}`,
        );
        return false;
      }
      case MessageType.voteResp:
        return (
          !trace.untracedRejections.has(pair) &&
          (isNews || (before.role === "StateCandidate" && this.#isCurrentTerm(message, before)))
        );
      case MessageType.heartbeat: {
        if (response === undefined) return false;
        const after = this.#node.state();
        const isSame = after.role === before.role && after.state.commit === before.state.commit;
        if (isNews || !isSame || response.type !== MessageType.heartbeatResp || !trace.firstBeats.has(pair)) {
          // The first heartbeat of each term and its response are always traced.
          trace.firstBeats.add(pair);
          if (response.type === MessageType.heartbeatResp) trace.holdHeartbeatResponse(this.#node.name, pair);
          return true;
        }
        return false;
      }
      case MessageType.heartbeatResp: {
        const responseKey = `${trace.nameOf(message.to)}>${trace.nameOf(message.from)} ${message.term}`;
        const at = trace.heartbeatResponses.indexOf(responseKey);
        if (at < 0 || before.role !== "StateLeader" || !this.#isCurrentTerm(message, before)) return false;
        trace.heartbeatResponses.splice(at, 1);
        return true;
      }
      case MessageType.appResp:
        if (!raft.tracker.progress.has(message.from)) return false;
        // Skip the empty response to an append from an earlier term. The append's sender may be the leader
        // again by the time it arrives.
        if (!isNews && !message.reject && message.index === 0) return false;
        return isNews || (before.role === "StateLeader" && this.#isCurrentTerm(message, before));
      default:
        return response !== undefined;
    }
  }

  #isCurrentTerm(message: Message, before: TracedState): boolean {
    return message.term === before.state.term;
  }

  /**
   * Traces a snapshot as the equivalent append of part of the leader's log. The specification does model
   * snapshots, but it treats them as stale once the receiver has committed anything, and none of its
   * MsgAppResp messages matches the real response.
   */
  #snapshotAsAppend(message: Message): TracedMessage {
    const { trace, raft } = this.#node;
    const { log } = raft;
    const { index } = message.snapshot!.metadata;
    // An append starts at or after the leader's match index.
    const match = trace.matchOf(message.from, message.term, raft.id);
    const from = Math.max(log.committed, match);
    if (match > log.committed && match >= index)
      trace.stop(
        "a snapshot came to a member that had the entries, and did not know that they were committed",
      );
    return {
      ...this.#node.traced(message),
      type: "MsgApp",
      index: from,
      logTerm: log.term(from)!,
      entries: Math.max(0, index - from),
      commit: Math.max(from, index),
      note: "of a snapshot",
    };
  }

  /** The server may send a newer snapshot than the core requested, so the send is traced only on receipt. */
  #sendSnapshot(msg: TracedMessage): boolean {
    return this.#node.trace.writeBeforeReady(
      msg.from,
      ({ role, state }) => role === "StateLeader" && state.term === msg.term && state.commit >= msg.commit,
      (ready) => ({ ...ready, name: "SendAppendEntriesRequest", msg }),
    );
  }
}
