/** Peer streams. The first byte of an input selects the stream type, and the second the split point. */
import assert from "node:assert/strict";
import { type Entry, EntryType } from "../../../src/codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../../src/lib/ids.ts";
import { AppendDecoder, AppendEncoder } from "../../../src/peer/frames/append-frames.ts";
import {
  type FrameDecoder,
  type FrameEncoder,
  linkHeartbeat,
  PeerFrameError,
} from "../../../src/peer/frames/frame.ts";
import { MessageDecoder, MessageEncoder } from "../../../src/peer/frames/message-frames.ts";
import { outcome, splitInTwo } from "../split.ts";
import type { Target } from "../target.ts";

const [local, remote] = [1n as MemberId, 2n as MemberId];
const limits = { messageBytes: 1024 * 1024, messageEntries: 100 };

interface Kind {
  readonly decoder: () => FrameDecoder;
  readonly encoder: () => FrameEncoder;
  /** Returns the fields of a message that this stream type must preserve. */
  readonly carried: (message: Message) => Message;
}

const kinds: readonly Kind[] = [
  {
    decoder: () => new MessageDecoder(limits),
    encoder: () => new MessageEncoder(),
    carried: (message) => message,
  },
  {
    decoder: () => new AppendDecoder(local, remote, limits),
    encoder: () => new AppendEncoder(),
    carried: ({ type, term, logTerm, index, entries, commit }) =>
      createMessage({ type, from: remote, to: local, term, logTerm, index, entries, commit }),
  },
];

const entry = (index: number): Entry => ({
  type: EntryType.normal,
  term: 3 as Term,
  index: index as RaftIndex,
  data: Uint8Array.of(1, 2, 3),
});

const append = (index: number, entries: readonly Entry[]): Message =>
  createMessage({
    type: MessageType.app,
    from: remote,
    to: local,
    term: 3 as Term,
    logTerm: 3 as Term,
    index: index as RaftIndex,
    entries,
    commit: 4 as RaftIndex,
  });

function encode(encoder: FrameEncoder, messages: readonly Message[]): Uint8Array {
  let size = 0;
  for (const message of messages) size += encoder.add(message);
  const bytes = new Uint8Array(size);
  assert.equal(encoder.write(bytes, 0), size, "encoded size differs from the computed size");
  return bytes;
}

function decode({ decoder }: Kind, chunks: readonly Uint8Array[]): Message[] {
  const messages: Message[] = [];
  const reader = decoder();
  for (const chunk of chunks) reader.push(chunk, messages);
  return messages;
}

export function open(): Target {
  const appends = [append(4, [entry(5), entry(6)]), linkHeartbeat, append(6, [entry(7)]), append(7, [])];
  const vote = createMessage({ type: MessageType.vote, from: remote, to: local, term: 4 as Term });
  const beat = createMessage({
    type: MessageType.heartbeat,
    from: remote,
    to: local,
    commit: 3 as RaftIndex,
  });
  return {
    seeds: [
      Uint8Array.of(0, 9, ...encode(new MessageEncoder(), [vote, linkHeartbeat, beat, append(1, [])])),
      Uint8Array.of(1, 30, ...encode(new AppendEncoder(), appends)),
    ],
    run(input) {
      const kind = kinds[(input[0] ?? 0) % kinds.length]!;
      const bytes = input.slice(2);
      const messages = outcome(PeerFrameError, () => decode(kind, [bytes]));
      const cut = outcome(PeerFrameError, () => decode(kind, splitInTwo(bytes, input[1] ?? 0)));
      assert.deepEqual(cut, messages, "the result depends on the split point");
      if (typeof messages === "string") return;
      const sent = messages.map(kind.carried);
      assert.deepEqual(decode(kind, [encode(kind.encoder(), sent)]), sent);
    },
  };
}
