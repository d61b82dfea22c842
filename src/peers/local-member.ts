/**
 * This member, as the others know it: what they send is for it, and what they ask only it can answer. `EtcdServer` is one.
 * None of these methods is called from within `PeerTransport.send`.
 */
import type { EtcdError } from "../errors/etcd-error.ts";
import type { LeaseId, MemberId } from "../lib/ids.ts";
import type { Message } from "../lib/raft-message.ts";
import type { MemberVersions } from "../lib/versions.ts";
import type { Cluster } from "../membership/cluster.ts";
import type { Member } from "../membership/member.ts";
import type { Joined, JoinOrigin, JoinRequest, JoinResponse } from "../server/members/auto/protocol.ts";
import type { MemberReport } from "../server/members/member-report.ts";
import type { LeaseTimes, PeerHash } from "../server/peers.ts";
import type { IncomingSnapshot } from "../server/snapshot/receive-snapshot.ts";

export interface LocalMember {
  readonly cluster: Pick<Cluster, "members" | "downgrade">;
  readonly versions: MemberVersions;
  readonly members: {
    /** Promotes a learner. Gives the members there are then; rejects with etcd's errors. */
    promoteHere(id: MemberId): Promise<Member[]>;
  };

  /** A message of Raft, never a MsgSnap. Those of one member come in the order in which it sent them on a connection. */
  receive(message: Message): void;
  /** Resolves when Raft has the snapshot and its file is no longer needed. The sender is told of a rejection. */
  receiveSnapshot(snapshot: IncomingSnapshot): Promise<void>;
  /** While true, snapshots are refused before they come. */
  readonly isDiskFull?: boolean;
  /** A message for the member `id` was lost. */
  reportUnreachable(id: MemberId): void;
  isRemoved(id: MemberId): boolean;
  /** Another member says that this one is removed from the cluster: it has to stop. */
  wasRemoved(): void;

  /** How this member is. */
  report(): MemberReport;
  /** What this member's audit log says of revisions. Rejects with the system's error. */
  auditLines(revisions: readonly number[]): Promise<readonly string[]>;
  /** For a member that starts: see `EtcdServer`. */
  bootstrapStatus(caller: MemberId): Joined | undefined;
  join(request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse> | undefined;
  joinHere(request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse> | undefined;

  /** Calls `ready` once everything is applied that is committed now. */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
  /** The hash of the data at a revision; 0 is the newest. Rejects with ErrCompacted and ErrFutureRev. */
  peerHash(revision: number): Promise<PeerHash>;
  /** Returns the TTLs in seconds, in the order of `ids`; 0 for a lease that does not exist. Rejects unless this member is the leader. */
  renewLeasesHere(ids: readonly LeaseId[]): Promise<number[]>;
  /** Rejects with ErrLeaseNotFound, or with another error unless this member is the leader. */
  leaseTimesHere(id: LeaseId, withKeys: boolean): Promise<LeaseTimes>;
}
