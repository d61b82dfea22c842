/**
 * Decides when a corrupt member leaves its cluster, to replace its data or to halt. It stays, and keeps
 * voting, for as long as the quorum depends on it.
 *
 * A member reports its problem to its peers for seconds before it polls them, so two members that want to
 * leave see each other. The one with the lower ID goes first. The other then waits for a complete cluster.
 */
import { type MemberId, noMember } from "../../lib/ids.ts";
import { quorumOf } from "../../lib/quorum.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import { corruptDataProblem } from "../members/member-report.ts";
import type { PeerQueries } from "../peers.ts";

export interface LeaveDependencies {
  readonly cluster: Cluster;
  readonly peers: Pick<PeerQueries, "report" | "hashKv">;
  /**
   * Undefined if the member halts instead of replacing its data. Rejects if there is no disk space for a
   * copy.
   */
  readonly prepareReplacement: (() => Promise<void>) | undefined;
  readonly log: Pick<ReplicatedLog, "leader" | "isLeader" | "witness">;
  readonly moveLeader: (to: MemberId) => Promise<void>;
}

interface Peer {
  readonly member: Member;
  readonly id: MemberId;
  readonly isLearner: boolean;
  readonly isLeader: boolean;
  readonly isHealthy: boolean;
  /** 0 if it is unknown. */
  readonly commitIndex: number;
  /** Whether corruption is its only problem. With any other, it does not count in a quorum. */
  readonly isCorrupt: boolean;
  /** Whether the witness would elect it. */
  readonly hasWitness: boolean;
}

/** Transfers leadership to a healthy voter, if this member is the leader and there is one. Never rejects. */
export async function stepDown(deps: LeaveDependencies): Promise<void> {
  if (!deps.log.isLeader) return;

  // A voter that lags may need a snapshot, which this member cannot read.
  const peers = await pollPeers(deps);
  const [successor] = peers
    .filter(({ isHealthy, isLearner }) => isHealthy && !isLearner)
    .sort((a, b) => b.commitIndex - a.commitIndex);
  if (successor !== undefined) await deps.moveLeader(successor.id).catch(() => {});
}

/** Resolves with the reason why this member must stay, or with undefined if it may leave now. */
export async function reasonToStay(deps: LeaveDependencies): Promise<string | undefined> {
  const peers = await pollPeers(deps);
  const reason = reasonAmong(peers, deps);
  if (reason !== undefined || deps.prepareReplacement === undefined) return reason;

  await deps.prepareReplacement();

  // The leader supplies the copy. A hash reads all of its data, so the next poll shows corruption that it has
  // not noticed yet.
  const { member } = peers.find(({ isLeader }) => isLeader)!;
  await deps.peers.hashKv(member, member.peerUrls[0]!, 0).catch(() => {});
  return reasonAmong(await pollPeers(deps), deps);
}

function reasonAmong(
  peers: readonly Peer[],
  { cluster, prepareReplacement }: LeaveDependencies,
): string | undefined {
  const rejoins = prepareReplacement !== undefined;

  // A corrupt peer keeps voting until this member is back. One that never comes back must not rely on that.
  const keepsVoting = (peer: Peer) => peer.isHealthy || (peer.isCorrupt && rejoins);
  const staying = peers.filter((peer) => !peer.isLearner && keepsVoting(peer));
  const hasMajority = staying.length >= quorumOf(cluster.voters().length);
  const hasWitness = staying.some((peer) => peer.hasWitness);
  if (!hasMajority && !hasWitness) {
    const id = formatId(cluster.localId);
    return `the other members have no quorum without it; repair or start them, or run \`etclite ctl member remove ${id}\``;
  }

  const hasIntactLeader = peers.some(({ isLeader, isHealthy }) => isLeader && isHealthy);
  if (!hasIntactLeader) return "no intact member is the leader";
  if (!rejoins || cluster.isLearner) return undefined;

  // One member is replaced at a time, and a learner is a replacement in progress.
  const first = peers.find(
    ({ id, isLearner, isCorrupt }) => isLearner || (isCorrupt && id < cluster.localId),
  );
  return first && `member ${formatId(first.id)} is replaced first`;
}

/** The other members that respond and have a leader. */
async function pollPeers({ cluster, peers, log }: LeaveDependencies): Promise<Peer[]> {
  const views = cluster.witnessId === undefined ? [] : await log.witness!.inspect();
  const poll = async (member: Member): Promise<Peer[]> => {
    // A member that cannot apply entries does not know the new ID of a peer that has been replaced.
    const { status, problem } = await peers.report({ ...member, id: noMember });
    const id = (status?.header?.memberId ?? member.id) as MemberId;
    const clusterId = status?.header?.clusterId ?? cluster.id;
    if (status?.leader === noMember || clusterId !== cluster.id) return [];

    // An etcd member reports only its version.
    const isLeader = (status?.leader ?? log.leader) === id;
    const isLearner = status?.isLearner ?? member.isLearner;
    return [
      {
        member,
        id,
        isLeader,
        isLearner,
        isHealthy: problem === "",
        commitIndex: Number(status?.raftIndex ?? 0),
        isCorrupt: problem === corruptDataProblem,
        hasWitness: views.some((view) => view.memberId === formatId(id) && (view.isSolo || view.canTakeOver)),
      },
    ];
  };

  const others = cluster.members().filter(({ id }) => id !== cluster.localId);
  const responses = await Promise.all(others.map((member) => poll(member).catch(() => [])));

  // The URLs of two members may lead to the same process, or to this one.
  const byId = new Map(responses.flat().map((peer) => [peer.id, peer]));
  byId.delete(cluster.localId);
  return [...byId.values()];
}
