/**
 * `--strict-reconfig-check`: membership changes that could cost the cluster its quorum are rejected before
 * they are proposed. The rules are etcd's.
 */
import { errors } from "../../../codec/errors/table.ts";
import type { MemberId } from "../../../lib/ids.ts";
import { quorumOf } from "../../../lib/quorum.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import type { Member } from "../../../state/membership/member.ts";
import { type Connectivity, countConnectedSince } from "./connectivity.ts";

/** How long a member must have been connected to count as healthy. */
const healthIntervalMs = 5_000;

export interface ReconfigContext {
  readonly cluster: Cluster;
  readonly peers: Connectivity;
  readonly nowMs: number;
}

/** @throws EtcdError `memberNotEnoughStarted` or `unhealthy` if adding a member is unsafe now. */
export function checkAdd(context: ReconfigContext, isLearner: boolean): void {
  const { cluster, peers, nowMs } = context;
  const voters = cluster.voters();
  const started = voters.filter(isStarted).length;

  // The new member counts as not started, and as down.
  const newQuorum = quorumOf(voters.length + 1);

  // A cluster that is restored from a single member must be able to add its second one.
  const isRestoring = started === 1 && voters.length === 1;
  if (!isLearner && !isRestoring && started < newQuorum) throw errors.memberNotEnoughStarted();
  if (voters.length === 1) return;

  const connected = countConnectedSince(peers, cluster.localId, voters, nowMs - healthIntervalMs);
  if (connected < newQuorum) throw errors.unhealthy();
}

/** @throws EtcdError `memberNotEnoughStarted` or `unhealthy` if removing the member is unsafe now. */
export function checkRemove(context: ReconfigContext, id: MemberId): void {
  const { cluster, peers, nowMs } = context;
  if (cluster.member(id)?.isLearner) return;

  const voters = cluster.voters();
  const left = voters.filter((member) => member.id !== id);
  if (left.filter(isStarted).length < quorumOf(left.length)) throw errors.memberNotEnoughStarted();

  // A member that is down is not part of the active quorum.
  const isDown = id !== cluster.localId && peers.activeSinceMs(id) === undefined;
  if (isDown) return;

  const connected = countConnectedSince(peers, cluster.localId, voters, nowMs - healthIntervalMs);
  if (connected - 1 < quorumOf(voters.length - 1)) throw errors.unhealthy();
}

/**
 * The learner counts as started, because it was just found to be up to date.
 * @throws EtcdError `memberNotEnoughStarted` if promoting it is unsafe now.
 */
export function checkPromote({ cluster }: Pick<ReconfigContext, "cluster">): void {
  const voters = cluster.voters();
  if (voters.filter(isStarted).length + 1 < quorumOf(voters.length + 1))
    throw errors.memberNotEnoughStarted();
}

/** A member has a name once it has started for the first time. */
const isStarted = ({ name }: Member): boolean => name !== "";
