/** Types and checks shared by both stream formats. */

import type { ConfState } from "../../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { ConfChangeError, checkConfig } from "../../raft/confchange/changer.ts";

/**
 * A peer sent a malformed or oversized frame. The connection must be closed, because nothing after it can be
 * decoded.
 */
export class PeerFrameError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "PeerFrameError";
  }
}

export interface FrameLimits {
  /** Maximum size of one message, in bytes. */
  readonly messageBytes: number;
  /** Maximum entries per message; each entry costs memory beyond its encoded size. */
  readonly messageEntries: number;
}

/** Decodes messages from a byte stream. */
export interface FrameDecoder {
  /**
   * Appends the messages that `bytes` completes to `into`. May retain views into `bytes`.
   * @throws PeerFrameError if the stream is malformed or exceeds a limit.
   */
  push(bytes: Uint8Array, into: Message[]): void;
}

/**
 * Encodes several messages into one buffer. `add` returns the frame's size, and `write` writes all frames
 * added since the previous `write`. A frame's encoding may depend on all earlier frames.
 */
export interface FrameEncoder {
  add(message: Message): number;
  write(buffer: Uint8Array, at: number): number;
}

/** Keeps a stream alive. It cannot be confused with a Raft message, which always has a sender. */
export const linkHeartbeat: Message = createMessage({ type: MessageType.heartbeat });

export function isLinkHeartbeat(message: Message): boolean {
  return message.type === MessageType.heartbeat && message.from === 0n && message.to === 0n;
}

/**
 * Rejects messages that no correct member sends and that the Raft core would treat as a violated invariant:
 * non-consecutive entries, an empty snapshot, or a snapshot with an invalid configuration.
 * @throws PeerFrameError
 */
export function checkMessage(message: Message): void {
  const { entries, snapshot } = message;
  if (message.type === MessageType.snap) {
    if (snapshot === undefined || snapshot.metadata.index === 0 || snapshot.metadata.term === 0) {
      throw new PeerFrameError("MsgSnap without a snapshot");
    }
    checkConfState(snapshot.metadata.confState);
  } else if (message.type === MessageType.app) {
    let term = message.logTerm;
    let index = message.index;
    for (const entry of entries) {
      index = (index + 1) as RaftIndex;
      if (entry.index !== index) throw new PeerFrameError(`got entry ${entry.index}, expected ${index}`);
      if (entry.term < term || entry.term > message.term)
        throw new PeerFrameError(`entry ${index} has an invalid term`);
      term = entry.term;
    }
  }
}

function checkConfState(confState: ConfState): void {
  try {
    checkConfig(confState);
  } catch (error) {
    if (!(error instanceof ConfChangeError)) throw error;
    throw new PeerFrameError(`MsgSnap with an impossible configuration: ${error.message}`);
  }
}
