/**
 * The requests between members that bypass the log. The composition root implements them on top of a
 * transport; a single member can use `noPeers`.
 */

import type { LeaseId, MemberId } from "../lib/ids.ts";
import type { MemberVersions } from "../lib/versions.ts";
import type { RaftPeers } from "../replication/raft/options.ts";
import type { Member } from "../state/membership/member.ts";
import type { AbsenceNotice } from "./members/absence.ts";
import type { MemberReport } from "./members/member-report.ts";

/**
 * Maximum number of leases in one forwarded batch of renewals. Part of the peer protocol: the leader rejects
 * larger batches.
 */
export const renewalBatchMax = 1000;

/** A lease's TTLs and keys, as known to the leader. */
export interface LeaseTimes {
  readonly grantedTtlSeconds: number;
  readonly remainingSeconds: number;
  readonly keys: readonly Uint8Array[];
}

/** A member's HashKV result. */
export interface PeerHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
  /** The member's current revision. */
  readonly revision: number;
}

/** Work that only one member can do. */
export interface MaintenanceTask {
  readonly kind: "defragment" | "move-leader";
  /** The member to defragment, or the new leader. */
  readonly memberId: MemberId;
}

export interface ReportQuery {
  /** Whether to use a new connection. */
  readonly reconnects?: boolean;
  readonly absence?: AbsenceNotice | undefined;
}

export interface PeerQueries {
  /** Whether a member has connected to this one, which has not reached it since. */
  isInboundOnly?(id: MemberId): boolean;
  /** Rejects if the member is unreachable. */
  versions(member: Member): Promise<MemberVersions>;
  /** Fetches a member's status report. Rejects if it is unreachable. */
  report(member: Member, query?: ReportQuery): Promise<MemberReport>;
  /** Fetches a member's audit records for `revisions`. Rejects if it is unreachable. */
  auditLines(member: Member, revisions: readonly number[]): Promise<readonly string[]>;
  /**
   * Resolves when `member` has completed `task`. Rejects with its EtcdError, or with another error if it is
   * unreachable.
   */
  maintain(member: Member, task: MaintenanceTask): Promise<void>;
  /**
   * Fetches a member's hash at `revision` (0 for its current revision) from one of its peer URLs. Rejects
   * with `compacted`, `futureRev` or `clusterIdMismatch` if the member reports it, and with another error if
   * it is unreachable or takes longer than `timeoutMs` (default: one minute). The request outlasts a minute
   * only while the member stays connected.
   */
  hashKv(member: Member, url: string, revision: number, timeoutMs?: number): Promise<PeerHash>;
  /**
   * Forwards up to `renewalBatchMax` renewals and returns the TTLs in seconds, in the order of `ids`; 0 for a
   * lease that does not exist. Rejects if the member is unreachable or not the leader. No further request is
   * sent once `signal` is aborted.
   */
  renewLeases(leader: Member, ids: readonly LeaseId[], signal: AbortSignal): Promise<number[]>;
  /**
   * Forwards LeaseTimeToLive. Rejects with `leaseNotFound` if the leader reports it, otherwise as
   * `renewLeases` does.
   */
  leaseTimes(leader: Member, id: LeaseId, withKeys: boolean, signal: AbortSignal): Promise<LeaseTimes>;
  /**
   * Forwards `LeaseCalls.revokeOverdue` for up to `renewalBatchMax` leases. Rejects as `renewLeases` does,
   * and if a revocation fails.
   */
  revokeOverdue(leader: Member, ids: readonly LeaseId[], signal: AbortSignal): Promise<void>;
}

/** Everything that a Raft member needs from its peers. */
export type Peers = PeerQueries & Omit<RaftPeers, "report">;

const unreachable = (): Promise<never> => Promise.reject(new Error("there are no other members"));

/** `Peers` for a single-member cluster. */
export const noPeers: Peers = {
  send() {},
  sendSnapshot: (_snapshot, done) => done(false),
  add() {},
  remove() {},
  pauseAppends() {},
  resumeAppends() {},
  activeSinceMs: () => undefined,
  checkingSeenMs: () => undefined,
  versions: unreachable,
  report: unreachable,
  auditLines: unreachable,
  maintain: unreachable,
  hashKv: unreachable,
  renewLeases: unreachable,
  leaseTimes: unreachable,
  revokeOverdue: unreachable,
  promote: unreachable,
  join: unreachable,
  witnessStatus: unreachable,
};
