/**
 * Detects etcd members. etclite marks its heartbeats and its responses to them, so a member that has returned to etcd is noticed
 * within one heartbeat. replication/DESIGN.md ("Clusters with etcd members") lists what depends on this.
 */
import type { Message } from "../codec/raftpb/message.ts";
import type { MemberId, Term } from "../lib/ids.ts";

/** In the `vote` field, which etcd neither reads nor echoes. */
export const etcliteMarker = 1n as MemberId;

/** Whether etcd runs on any of some members. It is `possible` until each of them has sent a heartbeat or a response to one. */
export type EtcdPresence = "none" | "possible" | "seen";

export class EtcdDetector {
  /** Kept across terms, so that a new leader knows its failed predecessor. */
  readonly #byMember = new Map<MemberId, EtcdPresence>();
  #leaderTerm = 0 as Term;
  #onLeader: EtcdPresence = "possible";

  recordHeartbeat(message: Message): void {
    this.#leaderTerm = message.term;
    this.#onLeader = presenceIn(message);
    this.#byMember.set(message.from, this.#onLeader);
  }

  recordResponse(message: Message): void {
    this.#byMember.set(message.from, presenceIn(message));
  }

  /** Whether a peer that leads `term` runs etcd. Never outdated, because a restarted leader needs a new term. */
  onLeaderOf(term: Term): EtcdPresence {
    return term === this.#leaderTerm ? this.#onLeader : "possible";
  }

  /** Whether any of `peers` ran etcd at the last contact. */
  among(peers: readonly MemberId[]): EtcdPresence {
    const presences = peers.map((id) => this.#byMember.get(id));
    if (presences.includes("seen")) return "seen";
    return presences.includes(undefined) ? "possible" : "none";
  }
}

const presenceIn = ({ vote }: Message): EtcdPresence => (vote === etcliteMarker ? "none" : "seen");
