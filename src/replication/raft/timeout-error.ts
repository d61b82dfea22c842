/** Chooses the error for a proposal that timed out. Like etcd, it guesses the likely cause. */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { type MemberId, noMember } from "../../lib/ids.ts";
import { quorumOf } from "../../lib/quorum.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { type Connectivity, countConnectedSince, isConnectedSince } from "./members/connectivity.ts";

export interface TimeoutContext {
  readonly peers: Connectivity;
  readonly cluster: Cluster;
  readonly leader: MemberId;
  /** When this member learned of the current leader. */
  readonly leaderSinceMs: number;
  readonly electionTimeoutMs: number;
}

/** Returns the error for a request that started at `startMs`. */
export function timeoutError(startMs: number, context: TimeoutContext): EtcdError {
  const { peers, cluster, leader, leaderSinceMs, electionTimeoutMs } = context;
  // The previous leader is assumed to have failed two election timeouts before the current one was known.
  const leaderLostMs = leaderSinceMs - 2 * electionTimeoutMs;
  if (startMs > leaderLostMs && startMs < leaderSinceMs) return errors.timeoutDueToLeaderFail();
  if (leader === noMember) return errors.timeout();
  const connected =
    leader === cluster.localId
      ? isConnectedToQuorum(peers, cluster, startMs)
      : isConnectedSince(peers, leader, startMs);
  return connected ? errors.timeout() : errors.timeoutDueToConnectionLost();
}

function isConnectedToQuorum(peers: Connectivity, cluster: Cluster, sinceMs: number): boolean {
  const members = cluster.members();
  return countConnectedSince(peers, cluster.localId, members, sinceMs) >= quorumOf(members.length);
}
