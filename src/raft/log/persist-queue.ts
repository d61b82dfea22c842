/**
 * Tracks in-flight writes, oldest first, and the messages that wait for them. A message that asserts durable
 * state, such as a granted vote or an append acknowledgment, is sent only after all earlier writes are
 * durable (dissertation 3.8), so that a crash cannot invalidate it.
 */

import type { Message } from "../../codec/raftpb/message.ts";
import { assert } from "../../lib/assert.ts";

export interface PersistRecord {
  readonly token: number;
  /** Index of the last entry in this write that has not been overwritten since; 0 if none. */
  lastIndex: number;
  /** Index of the snapshot in this write; 0 if none. */
  readonly snapshotIndex: number;
  /** Messages to send once this write is durable. */
  readonly deferredMessages: Message[];
}

export class PersistQueue {
  #records: PersistRecord[] = [];
  #head = 0;
  #lastToken = 0;

  get empty(): boolean {
    return this.#head === this.#records.length;
  }

  /** Registers a write that is about to start and returns its token. */
  add({ lastIndex, snapshotIndex, deferredMessages }: Omit<PersistRecord, "token">): number {
    this.#lastToken++;
    this.#records.push({ token: this.#lastToken, lastIndex, snapshotIndex, deferredMessages });
    return this.#lastToken;
  }

  /**
   * Attaches messages to the latest write, for a Ready that has nothing to write. The queue must not be
   * empty.
   */
  addDeferredMessages(messages: readonly Message[]): void {
    this.#records[this.#records.length - 1]!.deferredMessages.push(...messages);
  }

  /**
   * Excludes the entries at and after `index`, which are being overwritten, from the in-flight writes. If
   * identical entries are appended again later, they need their own write.
   */
  clip(index: number): void {
    for (let i = this.#head; i < this.#records.length; i++) {
      const record = this.#records[i]!;
      if (record.lastIndex >= index) record.lastIndex = index - 1;
    }
  }

  /** Removes and returns the oldest write if `token` covers it. */
  shift(token: number): PersistRecord | undefined {
    assert(token <= this.#lastToken, "raft: persisted token was never issued");
    const record = this.#records[this.#head];
    if (record === undefined || record.token > token) return undefined;
    this.#head++;
    if (this.#head === this.#records.length) {
      this.#records = [];
      this.#head = 0;
    }
    return record;
  }
}
