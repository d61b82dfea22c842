/**
 * The format of the "message" stream and of the start of a snapshot upload: an 8-byte big-endian length,
 * followed by a raftpb.Message.
 */
import { DecodeError } from "../../codec/protowire-read.ts";
import { decodeMessage, messageSize, writeMessage } from "../../codec/raft-message.ts";
import type { Message } from "../../codec/raftpb/message.ts";
import { writeUint64 } from "../../lib/bytes.ts";
import { ByteQueue } from "./byte-queue.ts";
import {
  checkMessage,
  type FrameDecoder,
  type FrameEncoder,
  type FrameLimits,
  isLinkHeartbeat,
  PeerFrameError,
} from "./frame.ts";

const lengthBytes = 8;

export class MessageEncoder implements FrameEncoder {
  #added: { message: Message; size: number }[] = [];

  add(message: Message): number {
    const size = messageSize(message);
    this.#added.push({ message, size });
    return lengthBytes + size;
  }

  write(buffer: Uint8Array, at: number): number {
    for (const { message, size } of this.#added) {
      at = writeMessage(buffer, writeUint64(buffer, at, size), message);
    }
    this.#added = [];
    return at;
  }
}

export class MessageDecoder implements FrameDecoder {
  readonly #limits: FrameLimits;
  readonly #queue = new ByteQueue();
  /** Size of the message being read; -1 while waiting for its length prefix. */
  #size = -1;

  constructor(limits: FrameLimits) {
    this.#limits = limits;
  }

  push(bytes: Uint8Array, into: Message[]): void {
    this.#queue.push(bytes);
    for (let message = this.next(); message !== undefined; message = this.next()) {
      if (!isLinkHeartbeat(message)) into.push(message);
    }
  }

  /** Buffers bytes without decoding them, for a stream in which other data follows a message. */
  feed(bytes: Uint8Array): void {
    this.#queue.push(bytes);
  }

  /** Returns the next message, including link heartbeats; undefined if it is incomplete. */
  next(): Message | undefined {
    const queue = this.#queue;
    if (this.#size < 0) {
      if (queue.length < lengthBytes) return undefined;
      this.#size = queue.takeUint64();
      if (this.#size > this.#limits.messageBytes) throw new PeerFrameError("rafthttp: error limit exceeded");
    }
    if (queue.length < this.#size) return undefined;
    const bytes = queue.take(this.#size);
    this.#size = -1;
    return readMessage(bytes, this.#limits);
  }

  /** Takes the bytes that follow the last message. */
  takeRest(): Uint8Array {
    return this.#queue.take(this.#queue.length);
  }
}

/**
 * Decodes and validates a message.
 * @throws PeerFrameError if it is malformed, has too many entries or fails `checkMessage`.
 */
export function readMessage(bytes: Uint8Array, limits: FrameLimits): Message {
  try {
    const message = decodeMessage(bytes, limits.messageEntries);
    checkMessage(message);
    return message;
  } catch (error) {
    if (error instanceof DecodeError) throw new PeerFrameError(error.message);
    throw error;
  }
}
