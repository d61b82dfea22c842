/** Checks that a member of a cluster keeps its term and its vote, unless a fault has made them unreadable. */

import type { HardState } from "../../../src/codec/raftpb/entry.ts";
import type { MemberId } from "../../../src/lib/ids.ts";
import type { SimMember } from "../world/sim-member.ts";
import { Violation } from "./violation.ts";

export type Vote = Pick<HardState, "term" | "vote">;

export class VoteCheck {
  readonly #synced = new Map<SimMember, Vote & { readonly id: MemberId | undefined }>();

  onSynced(member: SimMember, { term, vote }: Vote): void {
    this.#synced.set(member, { term, vote, id: member.id });
  }

  /** @param readable The last hard state that a fault has left in the member's WAL. */
  onCorruption(member: SimMember, readable: Vote | undefined): void {
    const synced = this.#synced.get(member);
    if (synced === undefined) return;

    if (readable === undefined) this.#synced.delete(member);
    else if (!includes(readable, synced)) this.#synced.set(member, { ...synced, ...readable });
  }

  /** @throws Violation */
  onStart(member: SimMember, id: MemberId, loaded: Vote | undefined): void {
    const synced = this.#synced.get(member);
    if (synced?.id !== id) return;

    if (loaded === undefined || !includes(loaded, synced))
      throw new Violation("log safety", `${member.name} has lost its vote of term ${synced.term}`);
  }
}

/** Whether a member in the state `later` keeps the promises of `earlier`. */
function includes(later: Vote, earlier: Vote): boolean {
  if (later.term !== earlier.term) return later.term > earlier.term;
  return !earlier.vote || later.vote === earlier.vote;
}
