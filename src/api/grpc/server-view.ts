/** The server interfaces that the gRPC services depend on. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { HeaderFields } from "../../codec/header.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import type { AuditLog } from "../../server/audit/audit-log.ts";
import type { Authentication } from "../../server/auth/authentication.ts";
import type { CorruptionPolicy } from "../../server/corruption/corruption-policy.ts";
import type { StoreHashes } from "../../server/corruption/store-hashes.ts";
import type { KeyLeases } from "../../server/leases/key-leases.ts";
import type { LeaseCalls } from "../../server/leases/lease-calls.ts";
import type { LeaseManager } from "../../server/leases/lease-manager.ts";
import type { Downgrades } from "../../server/members/downgrade.ts";
import type { MemberMaintenance } from "../../server/members/member-maintenance.ts";
import type { MemberStates } from "../../server/members/member-states.ts";
import type { MemberStatus } from "../../server/members/member-status.ts";
import type { HeavyWork } from "../../server/memory/heavy-work.ts";
import type { ReadTimes } from "../../server/metrics/read-times.ts";
import type { SlowTraces } from "../../server/metrics/slow-traces.ts";
import type { Sender } from "../../server/sender.ts";
import type { EtcdServerSettings } from "../../server/server-options.ts";
import type { Gate } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { MvccStore } from "../../state/mvcc/store.ts";
import type { WatchHub } from "../../state/mvcc/watch/watch-hub.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { StateMachine } from "../../state/state-machine.ts";

export interface ClusterSource {
  readonly store: MvccStore;
  readonly cluster: Cluster;
  readonly log: Pick<
    ReplicatedLog,
    "term" | "leader" | "leaderAgeMs" | "reconfiguration" | "witness" | "dependency"
  >;
}

export interface ServerView extends ClusterSource {
  readonly settings: EtcdServerSettings;
  readonly clock: Clock;
  readonly machine: Pick<StateMachine, "storage" | "defragment" | "alarms">;
  /** Records the latency of reads that bypass Raft. */
  readonly readTimes: Pick<ReadTimes, "now" | "get" | "range" | "rangeStream" | "txn">;
  readonly slowTraces: Pick<SlowTraces, "compaction">;
  readonly auth: Authentication;
  readonly logger: Logger;
  readonly heavyWork: Pick<
    HeavyWork,
    "start" | "run" | "steps" | "read" | "restartableRead" | "reserve" | "hold" | "beforeWriter"
  >;
  readonly pendingProposals: number;
  /** `--audit-log`. */
  readonly audit?: AuditLog | undefined;
  /** Only an embedded server has them. */
  readonly keyLeases?: KeyLeases | undefined;
  /** Returns a response header with the current revision and term. */
  header(): HeaderFields;
  /** Returns a response header for `revision`. */
  headerAt(revision: number): HeaderFields;
  /** Proposes a request and calls `done` once it is applied or has failed. */
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
    sender?: Sender,
  ): void;
  /**
   * Calls `ready`, often synchronously, once this member has applied every entry that was committed at the
   * time of the call. `failed` receives etcd's errors (no leader, timeout).
   */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
  /**
   * Calls `ready` once this member has applied `revision`, or has briefly tried to catch up with its leader.
   */
  catchUpTo(revision: number, ready: () => void): void;
  /**
   * Runs steps cooperatively, yielding to the event loop between time slices. They never wait for memory, so
   * a read uses `stepped` or `runRead` instead.
   */
  runSteps<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
    gate?: Gate,
  ): void;
}

/** Additional dependencies of the Maintenance service. */
export interface MaintenanceSource extends ServerView {
  readonly isLeader: boolean;
  readonly lessor: Pick<Lessor, "size">;
  readonly status: MemberStatus;
  readonly memberStates: MemberStates;
  readonly maintenance: MemberMaintenance;
  readonly hashes: StoreHashes;
  readonly corruption: Pick<CorruptionPolicy, "disarm">;
  readonly downgrades: Downgrades;
}

/** Additional dependencies of the Lease service. */
export interface LeaseSource extends ServerView {
  readonly lessor: Lessor;
  readonly leases: Pick<LeaseManager, "keepAlive" | "newId" | "nowMs">;
  readonly leaseCalls: Pick<LeaseCalls, "times" | "catchUp">;
}

/** Additional dependencies of the Watch service. */
export interface WatchService extends ServerView {
  readonly watchHub: WatchHub;
  /** Returns a random number between 0 and 1. */
  jitter(): number;
}
