/** Keeps the transport's peers in sync with the cluster membership. */
import type { Clock } from "../lib/clock.ts";
import type { MemberId } from "../lib/ids.ts";
import type { Cluster } from "../state/membership/cluster.ts";
import type { Member } from "../state/membership/member.ts";

export interface PeerSetOptions {
  readonly cluster: Cluster;
  /** `add` connects to a member, or updates its URLs. */
  readonly peers: { add(member: Member): void; remove(id: MemberId): void };
  readonly clock: Clock;
  /**
   * Additional peer URLs by member name. An address may have changed while there was no leader to record it.
   */
  readonly urlsByName?: ReadonlyMap<string, readonly string[]> | undefined;
  /** A member at one of these peer URLs is not dialed, because this process would reach itself. */
  readonly ownUrls?: readonly string[];
  /**
   * How long a removed member stays connected, so that a removed leader can finish replicating and transfer
   * leadership.
   */
  readonly removalDelayMs: number;
}

export class PeerSet {
  readonly #options: PeerSetOptions;
  /** The peer URLs last passed to the transport, by member. */
  readonly #known = new Map<MemberId, string>();

  constructor(options: PeerSetOptions) {
    this.#options = options;
  }

  /** Adds the members reported to a joining member, which does not have their log entries yet. */
  addRemotes(members: readonly Member[]): void {
    for (const member of members) this.#add(member);
  }

  /** Must be called after each membership change. */
  sync(): void {
    const { cluster } = this.#options;
    for (const member of cluster.members()) this.#add(member);
    for (const id of this.#known.keys()) if (cluster.isRemoved(id)) this.#removeLater(id);
  }

  #add(member: Member): void {
    const { cluster, peers, urlsByName, ownUrls } = this.#options;
    if (member.id === cluster.localId || member.peerUrls.some((url) => ownUrls?.includes(url))) return;
    const peerUrls = [...new Set([...member.peerUrls, ...(urlsByName?.get(member.name) ?? [])])];
    const urls = peerUrls.join(",");
    if (this.#known.get(member.id) === urls) return;
    this.#known.set(member.id, urls);
    peers.add({ ...member, peerUrls });
  }

  /** A removed ID is never reused. */
  #removeLater(id: MemberId): void {
    const { clock, peers, removalDelayMs } = this.#options;
    this.#known.delete(id);
    clock.after(removalDelayMs, () => peers.remove(id));
  }
}
