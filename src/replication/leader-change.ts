import { type MemberId, noMember, type Term } from "../lib/ids.ts";
import { formatId } from "../state/membership/member.ts";

/**
 * Returns etcd's log message for a change of the leader that the member `local` knows. Runbooks and log
 * analysers search for these words. `from` or `to` is `noMember` if there is no leader.
 */
export function leaderChangeMessage(local: MemberId, from: MemberId, to: MemberId, term: Term): string {
  return `raft.node: ${formatId(local)} ${describeChange(from, to)} at term ${term}`;
}

function describeChange(from: MemberId, to: MemberId): string {
  if (to === noMember) return `lost leader ${formatId(from)}`;

  // With a shared log, a leader can start another term without having been lost.
  const isReplacement = from !== noMember && from !== to;
  if (isReplacement) return `changed leader from ${formatId(from)} to ${formatId(to)}`;

  return `elected leader ${formatId(to)}`;
}
