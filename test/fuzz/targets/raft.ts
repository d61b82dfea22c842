/** Raft messages that a follower receives on a peer stream. */
import assert from "node:assert/strict";
import { confChangeOf } from "../../../src/codec/conf-change-wire.ts";
import { DecodeError } from "../../../src/codec/protowire-read.ts";
import { encodeMessage } from "../../../src/codec/raft-message.ts";
import { type Entry, EntryType, emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import { AssertionError } from "../../../src/lib/assert.ts";
import type { MemberId, RaftIndex, Term } from "../../../src/lib/ids.ts";
import { PeerFrameError } from "../../../src/peer/frames/frame.ts";
import { MessageDecoder, MessageEncoder } from "../../../src/peer/frames/message-frames.ts";
import { ConfChangeError } from "../../../src/raft/confchange/changer.ts";
import { freshStart, type RaftStart } from "../../../src/raft/log/start.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { catchExpected, type Target } from "../target.ts";

const [one, two, three] = [1n as MemberId, 2n as MemberId, 3n as MemberId];
const index = (value: number) => value as RaftIndex;
const term = (value: number) => value as Term;
const entry = (at: number, ofTerm: number): Entry => ({
  type: EntryType.normal,
  term: term(ofTerm),
  index: index(at),
  data: Uint8Array.of(at),
});

/**
 * Matches the assertions that fail when the leader's entries conflict with committed ones. As in etcd, this
 * is fatal by design.
 */
const lostLog = /^raft: (?:the leader's append at|entry) \d+ conflicts with a committed entry/;

/** Five entries, of which three are committed. */
const start: RaftStart = {
  ...freshStart,
  entries: [entry(1, 1), entry(2, 1), entry(3, 2), entry(4, 2), entry(5, 2)],
  applied: index(2),
  hardState: { term: term(2), vote: two, commit: index(3) },
  confState: { ...emptyConfState, voters: [one, two, three] },
};

const from = (more: Partial<Message> & Pick<Message, "type">): Message =>
  createMessage({ from: two, to: one, term: term(2), ...more });

function encode(messages: readonly Message[]): Uint8Array {
  const encoder = new MessageEncoder();
  const bytes = new Uint8Array(messages.reduce((size, message) => size + encoder.add(message), 0));
  encoder.write(bytes, 0);
  return bytes;
}

export function open(): Target {
  const append = from({
    type: MessageType.app,
    index: index(5),
    logTerm: term(2),
    entries: [entry(6, 2)],
    commit: index(5),
  });
  const snapshot = {
    metadata: { index: index(9), term: term(2), confState: start.confState },
    data: new Uint8Array(0),
  };
  const voteFields = { term: term(3), index: index(5), logTerm: term(2) };
  return {
    seeds: [
      encode([from({ type: MessageType.heartbeat, commit: index(4) }), append]),
      encode([
        from({ type: MessageType.snap, snapshot }),
        from({ type: MessageType.heartbeat, commit: index(9) }),
      ]),
      encode([
        from({ type: MessageType.preVote, ...voteFields }),
        from({ type: MessageType.vote, ...voteFields }),
      ]),
      encode([
        from({ type: MessageType.timeoutNow }),
        from({ type: MessageType.voteResp, term: term(3) }),
        append,
      ]),
    ],
    dictionary: [encodeMessage(append)],
    run: check,
  };
}

function check(input: Uint8Array): void {
  const messages: Message[] = [];
  const limits = { messageBytes: 1024 * 1024, messageEntries: 1000 };
  catchExpected([PeerFrameError], () => new MessageDecoder(limits).push(input, messages));
  const node = new RawNode({ id: one, electionTicks: 10, heartbeatTicks: 1, randomBelow: () => 0 }, start);
  drainReady(node);
  for (const message of messages) {
    const { term: before, commitIndex } = node;
    try {
      node.step(message);
    } catch (error) {
      if (error instanceof AssertionError && lostLog.test(error.message)) return;
      throw error;
    }
    drainReady(node);
    assert.ok(node.term >= before && node.commitIndex >= commitIndex, "term or commit index decreased");
  }
}

/** As in the server, an undecodable or invalid configuration change is ignored. */
function applyConfChange(node: RawNode, committed: Entry): void {
  catchExpected([ConfChangeError, DecodeError], () => {
    const change = confChangeOf(committed);
    if (change !== undefined) node.applyConfChange(change);
  });
}

function drainReady(node: RawNode): void {
  while (node.hasReady()) {
    const ready = node.ready();
    if (ready.token !== 0) node.persisted(ready.token);
    for (const committed of ready.committedEntries) applyConfChange(node, committed);
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) node.applied(last.index);
  }
}
