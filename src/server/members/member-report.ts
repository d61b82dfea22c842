/**
 * A member's status report, for clients (Maintenance.Status) and for peers that collect the cluster's status.
 */
import type { MessageInit } from "../../codec/messages.ts";
import { errors } from "../../errors/table.ts";
import type { AlarmMember } from "../../gen/etcdserverpb/rpc_pb.ts";
import { AlarmType } from "../../gen/services.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import type { MemberVersions } from "../../lib/versions.ts";
import type { Cluster } from "../../membership/cluster.ts";
import type { ReplicatedLog } from "../../replication/log.ts";

export type StatusFields = MessageInit<"StatusResponse">;

/** The only problem with which a member still counts in a quorum. Peers compare the text, so it must not change. */
export const corruptDataProblem = "its data is corrupt or unreadable";

export interface MemberReport {
  readonly status?: StatusFields;
  /** A problem that the status does not show; empty if there is none. */
  readonly problem: string;
  /** Selected metrics, in the Prometheus text format. */
  readonly metrics?: string;
  /** Missing or empty for an etcd member. */
  readonly etcliteVersion?: string;
}

/** The server state that a status is built from. */
export interface StatusSource {
  readonly cluster: Cluster;
  readonly store: { readonly revision: number };
  readonly versions: Pick<MemberVersions, "server" | "storage">;
  readonly quotaBackendBytes: number;
  readonly log?: Pick<ReplicatedLog, "name" | "dependency" | "problem">;
  raftStatus(): {
    readonly term: Term;
    readonly leader: MemberId;
    readonly commitIndex: RaftIndex;
    readonly appliedIndex: RaftIndex;
  };
  backendSizes(): { totalBytes: number; inUseBytes: number };
  alarms(): readonly AlarmMember[];
}

/** All fields of etcd 3.7's StatusResponse. */
export function statusFields(server: StatusSource): StatusFields {
  const raft = server.raftStatus();
  const sizes = server.backendSizes();
  const { id: clusterId, localId: memberId, downgrade, isLearner } = server.cluster;
  const statusErrors = raft.leader === noMember ? [errors.noLeader.text] : [];
  const problem = server.log?.dependency?.problem ?? server.log?.problem;
  if (problem !== undefined) statusErrors.push(problem);
  for (const { memberID, alarm } of server.alarms()) statusErrors.push(alarmText(memberID, alarm));
  const raftTerm = BigInt(raft.term);
  return {
    header: { clusterId, memberId, revision: BigInt(server.store.revision), raftTerm },
    version: server.versions.server,
    dbSize: BigInt(sizes.totalBytes),
    leader: raft.leader,
    raftIndex: BigInt(raft.commitIndex),
    raftTerm,
    raftAppliedIndex: BigInt(raft.appliedIndex),
    errors: statusErrors,
    dbSizeInUse: BigInt(sizes.inUseBytes),
    isLearner,
    storageVersion: server.versions.storage,
    dbSizeQuota: BigInt(server.quotaBackendBytes),
    downgradeInfo: { enabled: downgrade.enabled, targetVersion: downgrade.targetVersion },
  };
}

const alarmNames: Record<number, string> = {
  [AlarmType.NONE]: "NONE",
  [AlarmType.NOSPACE]: "NOSPACE",
  [AlarmType.CORRUPT]: "CORRUPT",
};

/** Formats an alarm in Go's protobuf text format, as etcd does. */
function alarmText(memberId: bigint, alarm: AlarmType): string {
  const member = memberId === 0n ? "" : `memberID:${memberId} `;
  return `${member}alarm:${alarmNames[alarm] ?? alarm}`;
}
