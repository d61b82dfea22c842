/**
 * Proposals that another member has passed on to this one while nobody can take them: leadership is being handed
 * over, there is no leader yet, too many bytes are uncommitted, or a change of the configuration has to wait for the one before it. So a handover
 * costs nobody a write, and of two clients who change the members at once neither is forgotten. A held proposal is in
 * nobody's log yet, and leaves only once: to this member's own log, or to the leader.
 */
import type { Message } from "../lib/raft-message.ts";
import type { Raft } from "./raft.ts";

/** Enough for the proposal windows of two followers (server/consensus/proposal-window.ts). */
const messagesMax = 4096;
const bytesMax = 72 * 1024 * 1024;

interface Held {
  readonly message: Message;
  readonly bytes: number;
  /** After this tick the proposer has given the proposal up. */
  readonly untilTick: number;
}

export class HeldProposals {
  #held: Held[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  /** Keeps a proposal. Beyond `messagesMax` and `bytesMax` it is lost, and its proposer finds out by its timeout. */
  hold(message: Message, untilTick: number): void {
    const bytes = bytesOf(message);
    if (this.#held.length >= messagesMax || this.#bytes + bytes > bytesMax) return;
    this.#held.push({ message, bytes, untilTick });
    this.#bytes += bytes;
  }

  /**
   * Offers the proposals to `take`, in the order in which they came. A proposal for which `take` returns false stays
   * here.
   */
  offer(tick: number, take: (message: Message) => boolean): void {
    const held = this.#held;
    this.#held = [];
    this.#bytes = 0;
    for (const one of held) {
      if (tick > one.untilTick || take(one.message)) continue;
      this.#held.push(one);
      this.#bytes += one.bytes;
    }
  }
}

/** Keeps a proposal that nobody can take now, for an election timeout. */
export function holdProposal(raft: Raft, message: Message): void {
  raft.heldProposals.hold(message, raft.ticks + raft.config.electionTicks);
}

function bytesOf(message: Message): number {
  let bytes = 0;
  for (const { data } of message.entries) bytes += data.length;
  return bytes;
}
