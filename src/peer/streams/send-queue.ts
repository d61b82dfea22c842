/**
 * Messages waiting for a connection. Messages with entries have their own, lower-priority queue: a heartbeat
 * is small, and a late one causes an election. Raft tolerates reordering.
 */
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";

export interface SendQueueLimits {
  readonly streamMessages: number;
  readonly streamBytes: ByteLimit;
}

/** Approximate overhead per message and per entry, excluding entry data. */
const messageBytes = 64;
const entryBytes = 16;

export class PeerSendQueue {
  readonly #limits: SendQueueLimits;
  readonly #urgent = new Fifo();
  readonly #bulk = new Fifo();
  #bytes = 0;

  constructor(limits: SendQueueLimits) {
    this.#limits = limits;
  }

  get length(): number {
    return this.#urgent.length + this.#bulk.length;
  }

  /** Returns false if the queue is full. An empty queue accepts a message of any size. */
  push(message: Message): boolean {
    // Raft sends an empty append on every heartbeat response. While they wait, the latest one is enough.
    if (isEmptyAppend(message) && isEmptyAppend(this.#bulk.last)) this.#bytes -= weightOf(this.#bulk.pop());
    const bytes = weightOf(message);
    const { streamMessages, streamBytes } = this.#limits;
    const tooMany = this.length >= streamMessages;
    if (tooMany || (this.length > 0 && this.#bytes + bytes > currentBytes(streamBytes))) return false;
    this.#bytes += bytes;
    (isBulk(message) ? this.#bulk : this.#urgent).push(message);
    return true;
  }

  shift(): Message | undefined {
    const message = this.#urgent.shift() ?? this.#bulk.shift();
    if (message !== undefined) this.#bytes -= weightOf(message);
    return message;
  }

  clear(): void {
    this.#urgent.clear();
    this.#bulk.clear();
    this.#bytes = 0;
  }
}

function isBulk(message: Message): boolean {
  return message.type === MessageType.app || message.type === MessageType.prop;
}

function isEmptyAppend(message: Message | undefined): boolean {
  return message?.type === MessageType.app && message.entries.length === 0;
}

function weightOf(message: Message): number {
  let bytes = messageBytes + message.context.length + message.entries.length * entryBytes;
  for (const entry of message.entries) bytes += entry.data.length;
  return bytes;
}

class Fifo {
  #items: (Message | undefined)[] = [];
  #first = 0;

  get length(): number {
    return this.#items.length - this.#first;
  }

  get last(): Message | undefined {
    return this.#items.at(-1);
  }

  pop(): Message {
    return this.#items.pop()!;
  }

  push(message: Message): void {
    this.#items.push(message);
  }

  shift(): Message | undefined {
    if (this.#first === this.#items.length) return undefined;
    const message = this.#items[this.#first];
    this.#items[this.#first++] = undefined;
    if (this.#first === this.#items.length) this.clear();
    else if (this.#first >= 1024) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return message;
  }

  clear(): void {
    this.#items = [];
    this.#first = 0;
  }
}
