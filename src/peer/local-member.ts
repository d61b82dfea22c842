/**
 * The local member as seen by the transport: it receives Raft messages and serves peer requests. Implemented
 * by `EtcdServer`. None of these methods is called from within `PeerTransport.send`.
 */

import type { EtcdError } from "../codec/errors/etcd-error.ts";
import type { Message } from "../codec/raftpb/message.ts";
import type { MemberId } from "../lib/ids.ts";
import type { Joined, JoinOrigin, JoinRequest, JoinResponse } from "../replication/raft/auto/protocol.ts";
import type { BaseSender } from "../replication/raft/base/send-base.ts";
import type { IncomingSnapshot } from "../replication/raft/snapshot/receive-snapshot.ts";
import type { SnapshotSpace } from "../replication/raft/snapshot/snapshot-space.ts";
import type { WitnessStatus } from "../replication/raft/witness/store.ts";
import type { AuditLog } from "../server/audit/audit-log.ts";
import type { StoreHashes } from "../server/corruption/store-hashes.ts";
import type { LeaseCalls } from "../server/leases/lease-calls.ts";
import type { AbsentPeers } from "../server/members/absence.ts";
import type { MemberStatus } from "../server/members/member-status.ts";
import type { MaintenanceTask } from "../server/peers.ts";
import type { Cluster } from "../state/membership/cluster.ts";
import type { Member } from "../state/membership/member.ts";

/** The member's Raft log. Implemented by `RaftReplicatedLog`. */
export interface LocalRaftLog {
  /**
   * Receives a Raft message other than MsgSnap. Messages on one connection arrive in the order they were
   * sent.
   */
  receive(message: Message): void;
  /**
   * Resolves when Raft has the snapshot and its file is no longer needed. A rejection is reported to the
   * sender.
   */
  receiveSnapshot(snapshot: IncomingSnapshot): Promise<void>;
  /** If undefined, every snapshot is assumed to fit on the disk. */
  readonly snapshotSpace?: Pick<SnapshotSpace, "admit" | "failed" | "problem">;
  /** Called when part of a large message or of a snapshot has arrived from the member `id`. */
  reportReceiving?(id: MemberId): void;
  /** Called when the member `id` has closed a stream and refuses a new connection. */
  reportDown?(id: MemberId): void;
  /** Called when a peer has ended a stream, while none has a stream open to this member. */
  reportDisplaced?(): void;
  /** Called when a message to the member `id` was lost. */
  reportUnreachable(id: MemberId): void;
  isRemoved(id: MemberId): boolean;
  /** Called when a peer reports that this member was removed from the cluster. The member must stop. */
  wasRemoved(): void;

  readonly witness?: { inspectHere(): Promise<WitnessStatus> };
  /** Undefined on a shared log. */
  readonly bases?: Pick<BaseSender, "request">;
  readonly reconfiguration: {
    /** Promotes a learner and returns the resulting members. Rejects with etcd's errors. */
    promoteHere(id: MemberId): Promise<Member[]>;
  };
  /** Undefined unless this member runs with `--initial-cluster-state auto`. */
  bootstrapStatus(caller: MemberId): Joined | undefined;
  /** Undefined unless this member runs with `--initial-cluster-state auto`. */
  readonly admission:
    | {
        join(request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse>;
        joinHere(request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse>;
      }
    | undefined;
}

export interface LocalMember {
  readonly cluster: Pick<Cluster, "members" | "downgrade">;
  readonly log: LocalRaftLog;
  readonly status: Pick<MemberStatus, "versions" | "freshReport">;
  readonly absentPeers?: Pick<AbsentPeers, "add">;
  /** `--audit-log`. */
  readonly audit?: Pick<AuditLog, "linesAt"> | undefined;
  readonly hashes: Pick<StoreHashes, "forPeer">;
  readonly leaseCalls: Pick<LeaseCalls, "renewHere" | "timesHere" | "revokeOverdueHere">;
  /** Runs a task that a peer forwarded. Rejects with etcd's errors. */
  readonly maintenance: { runHere(task: MaintenanceTask): Promise<void> };

  /** Calls `ready` once everything committed so far is applied. */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
}
