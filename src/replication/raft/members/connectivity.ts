/** Which peers are connected, and since when. etcd checks this before a membership change. */
import type { MemberId } from "../../../lib/ids.ts";
import type { Member } from "../../../state/membership/member.ts";
import type { RaftPeers } from "../options.ts";

export type Connectivity = Pick<RaftPeers, "activeSinceMs">;

/** Whether a peer has been connected continuously since `sinceMs`. */
export function isConnectedSince(peers: Connectivity, id: MemberId, sinceMs: number): boolean {
  const activeSinceMs = peers.activeSinceMs(id);
  return activeSinceMs !== undefined && activeSinceMs < sinceMs;
}

/** Counts the `members`, including the local one, that have been connected since `sinceMs`. */
export function countConnectedSince(
  peers: Connectivity,
  localId: MemberId,
  members: readonly Member[],
  sinceMs: number,
): number {
  return members.filter(({ id }) => id === localId || isConnectedSince(peers, id, sinceMs)).length;
}

/** Returns the member in `ids` that has been connected the longest. */
export function longestConnected(peers: Connectivity, ids: readonly MemberId[]): MemberId | undefined {
  let longest: { readonly id: MemberId; readonly sinceMs: number } | undefined;
  for (const id of ids) {
    const sinceMs = peers.activeSinceMs(id);
    if (sinceMs === undefined) continue;
    if (longest === undefined || sinceMs < longest.sinceMs) longest = { id, sinceMs };
  }
  return longest?.id;
}
