/**
 * Detects an etcd leader, whose heartbeats lack etclite's marker. replication/DESIGN.md ("Clusters with etcd
 * members") lists what depends on this.
 */
import type { Message } from "../codec/raftpb/message.ts";
import type { MemberId, Term } from "../lib/ids.ts";

/** In the `vote` field, which etcd neither reads nor echoes. */
export const etcliteMarker = 1n as MemberId;

export class EtcdDetector {
  /** The term of the latest heartbeat, if it had the marker. */
  #markedTerm: Term | undefined;

  recordHeartbeat({ term, vote }: Message): void {
    this.#markedTerm = vote === etcliteMarker ? term : undefined;
  }

  /**
   * Whether a peer that leads `term` is known to run etclite. Never outdated, because a restarted leader
   * needs a new term.
   */
  isLedByEtclite(term: Term): boolean {
    return term === this.#markedTerm;
  }
}
