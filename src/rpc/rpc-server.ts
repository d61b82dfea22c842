/** The server interfaces that the gRPC services depend on. */

import type { HeaderFields } from "../codec/header.ts";
import type { EtcdError } from "../errors/etcd-error.ts";
import type { AlarmMember } from "../gen/etcdserverpb/rpc_pb.ts";
import type { Lessor } from "../lease/lessor.ts";
import type { Timer } from "../lib/clock.ts";
import type { LeaseId, MemberId, RaftIndex, Revision, Term } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { DiskSteps, Steps } from "../lib/steps.ts";
import type { Cluster } from "../membership/cluster.ts";
import type { Member } from "../membership/member.ts";
import type { KeyValueStore } from "../mvcc/types.ts";
import type { WatchHub } from "../mvcc/watch/watch-hub.ts";
import type { ProposalDone, ProposedRequest } from "../requests/request-kind.ts";
import type { AuditLog } from "../server/audit/audit-log.ts";
import type { Authentication } from "../server/auth/authentication.ts";
import type { MemberMaintenance } from "../server/members/member-maintenance.ts";
import type { StatusSource } from "../server/members/member-report.ts";
import type { MemberStates } from "../server/members/member-states.ts";
import type { ReadTimes } from "../server/metrics/read-times.ts";
import type { SlowTraces } from "../server/metrics/slow-traces.ts";
import type { WriteSender } from "../server/propose/large-writes.ts";
import type { BackupProgress, RecoveryPointList } from "../server/server-options.ts";
import type { Gate } from "../state/cooperative-scheduler.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../state/snapshot/database-snapshot.ts";
import type { RevisionAtTime, TimeOfRevision } from "../state/store/revision-times.ts";

/** The current Raft status of this member. */
export interface RaftStatus {
  readonly term: Term;
  readonly leader: MemberId;
  readonly commitIndex: RaftIndex;
  readonly appliedIndex: RaftIndex;
}

export interface ClusterSource {
  readonly store: KeyValueStore;
  readonly cluster: Cluster;
  raftStatus(): RaftStatus;
}

export interface RpcServer extends ClusterSource {
  /** Records the latency of reads that bypass Raft. */
  readonly readTimes: Pick<ReadTimes, "now" | "get" | "range" | "rangeStream" | "txn">;
  readonly slowTraces: Pick<SlowTraces, "compaction">;
  readonly auth: Authentication;
  /** `--audit-log`. */
  readonly audit?: AuditLog | undefined;
  /** Returns a response header with the current revision and term. */
  header(): HeaderFields;
  /** Returns a response header for `revision`. */
  headerAt(revision: number): HeaderFields;
  /** Proposes a request and calls `done` once it is applied or has failed. */
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
    sender?: WriteSender,
  ): void;
  /**
   * Calls `ready`, often synchronously, once this member has applied every entry that was committed at the
   * time of the call. `failed` receives etcd's errors (no leader, timeout).
   */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
  /** Runs a long read cooperatively, yielding to the event loop between time slices. */
  runSteps<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
    gate?: Gate,
  ): void;
  /**
   * Returns the revision that was current at `timeMs` (Unix time in milliseconds).
   * @throws EtcdError if it is unknown.
   */
  revisionAt(timeMs: number): RevisionAtTime;
  /** Returns the creation times of revisions, where known. */
  timesOf(revisions: readonly Revision[]): Steps<TimeOfRevision[]>;
  /** Resolves once the versions superseded at or before `revision` have been deleted from the backend. */
  physicallyCompacted(revision: number): Promise<void>;
  /** `--max-txn-ops`. */
  readonly maxTxnOps: number;
  /** `--max-request-bytes`. */
  readonly maxRequestBytes: number;
}

/** Additional dependencies of the Maintenance service. */
export interface MaintenanceSource extends RpcServer, Omit<StatusSource, "cluster" | "store"> {
  alarms(): readonly AlarmMember[];
  /** Clears this member's local CORRUPT alarm if `alarm` names it. */
  disarmLocal(alarm: Pick<AlarmMember, "memberID" | "alarm">): void;
  readonly memberStates: MemberStates;
  /** Undefined unless this member writes the backup. */
  backupProgress(): BackupProgress | undefined;
  /** Empty without `--backup-to`. Rejects if the backup target is unreachable. */
  listRecoveryPoints(): Promise<RecoveryPointList>;
  readonly maintenance: Pick<MemberMaintenance, "run">;
  /** Collects the audit records of `revisions` from all reachable members. */
  allAuditLines(revisions: readonly number[]): Promise<string[]>;
  /** Milliseconds since the leader last changed or was lost. */
  readonly leaderMs: number;
  hashAll(): DiskSteps<{ hash: number; revision: number }>;
  /**
   * Hashes the store up to `revision`; 0 means the current revision.
   * @throws EtcdError `compacted` or `futureRev`.
   */
  hashKv(
    revision: number,
  ): DiskSteps<{ hash: number; compactRevision: number; hashRevision: number; currentRevision: number }>;
  defragment(): Promise<void>;
  /** These methods reject with etcd's errors. `version` has the form "3.6". */
  readonly downgrades: {
    validate(version: string): Promise<void>;
    enable(version: string): Promise<void>;
    cancel(): Promise<void>;
  };
  /** Rejects with etcd's errors. */
  openSnapshot(reader: SnapshotReader): Promise<DatabaseSnapshot>;
  monotonicMs(): number;
  readonly logger: Logger;
}

/** Additional dependencies of the Lease service. */
export interface LeaseSource extends RpcServer {
  after(delayMs: number, callback: () => void): Timer;
  readonly lessor: Lessor;
  readonly leases: {
    keepAlive(id: LeaseId, done: (error: EtcdError | undefined, ttlSeconds: number) => void): void;
  };
  /** Queries the leader for a lease's TTLs and keys. Rejects with an etcd error such as `leaseNotFound`. */
  leaseTimes(
    id: LeaseId,
    withKeys: boolean,
  ): Promise<{
    readonly grantedTtlSeconds: number;
    readonly remainingSeconds: number;
    readonly keys: readonly Uint8Array[];
  }>;
  /** Generates a positive, unpredictable lease ID. */
  newLeaseId(): LeaseId;
  monotonicMs(): number;
}

/** Additional dependencies of the Watch service. */
export interface WatchService extends RpcServer {
  readonly watchHub: WatchHub;
  readonly hasLeader: boolean;
  /** `--max-request-bytes`. This value plus the gRPC overhead limits the size of a fragment. */
  readonly maxRequestBytes: number;
  /** `--watch-progress-notify-interval`. */
  readonly watchProgressIntervalMs: number;
  /** Returns a random number between 0 and 1. */
  jitter(): number;
  after(delayMs: number, callback: () => void): Timer;
}

/** Additional dependencies of the methods that change membership. These methods reject with etcd's errors. */
export interface MembersService extends RpcServer {
  readonly isLeader: boolean;
  readonly members: {
    add(peerUrls: readonly string[], isLearner: boolean): Promise<{ member: Member; members: Member[] }>;
    remove(id: MemberId): Promise<Member[]>;
    update(id: MemberId, peerUrls: readonly string[]): Promise<Member[]>;
    promote(id: MemberId, token: string | undefined): Promise<Member[]>;
  };
  moveLeader(target: MemberId): Promise<void>;
}
