/** Retries held proposals (held-proposals.ts). */
import { noMember } from "../lib/ids.ts";
import { tryAppendForwarded } from "./leader/propose.ts";
import type { Raft } from "./raft.ts";

/**
 * Appends or forwards the held proposals if possible. Called whenever a leader may have become known or a
 * blocking condition may have cleared.
 */
export function releaseProposals(raft: Raft): void {
  if (raft.heldProposals.isEmpty) return;
  if (raft.role === "leader") {
    raft.heldProposals.offer(raft.ticks, (message) => tryAppendForwarded(raft, message));
  } else if (raft.leader !== noMember) {
    raft.heldProposals.offer(raft.ticks, (message) => {
      raft.forward(message);
      return true;
    });
  }
}
