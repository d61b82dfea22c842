/**
 * Buffers forwarded proposals that cannot be appended yet: during a leadership transfer, while there is no
 * leader, while too many bytes are uncommitted, or while a previous configuration change is pending. As a
 * result, a leadership transfer drops no writes, and concurrent membership changes are all applied. A held
 * proposal is not in any log yet. It is released at most once, to this member's log or to the leader.
 */
import type { Message } from "../codec/raftpb/message.ts";

/** Buffer limits, sized for the proposal windows of two followers (replication/proposal-window.ts). */
const messagesMax = 4096;
const bytesMax = 72 * 1024 * 1024;

interface HeldProposal {
  readonly message: Message;
  readonly bytes: number;
  /** The tick after which the proposal expires. */
  readonly untilTick: number;
}

export class HeldProposals {
  #held: HeldProposal[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  /**
   * Buffers a proposal. If that would exceed `messagesMax` or `bytesMax`, the proposal is dropped and its
   * proposer times out.
   */
  hold(message: Message, untilTick: number): void {
    const bytes = bytesOf(message);
    if (this.#held.length >= messagesMax || this.#bytes + bytes > bytesMax) return;
    this.#held.push({ message, bytes, untilTick });
    this.#bytes += bytes;
  }

  /**
   * Offers the unexpired proposals to `accept` in arrival order. Those for which it returns false remain
   * buffered.
   */
  offer(tick: number, accept: (message: Message) => boolean): void {
    const held = this.#held;
    this.#held = [];
    this.#bytes = 0;
    for (const proposal of held) {
      if (tick > proposal.untilTick || accept(proposal.message)) continue;
      this.#held.push(proposal);
      this.#bytes += proposal.bytes;
    }
  }
}

function bytesOf(message: Message): number {
  let bytes = 0;
  for (const { data } of message.entries) bytes += data.length;
  return bytes;
}
