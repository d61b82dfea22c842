/**
 * The server's interface to its peers: Raft messages, snapshots, and the few peer requests that bypass the
 * log. The composition root implements it on top of a transport; a single member can use `noPeers`.
 */
import type { LeaseId, MemberId } from "../lib/ids.ts";
import type { Message } from "../lib/raft-message.ts";
import type { Pause } from "../lib/steps.ts";
import type { MemberVersions } from "../lib/versions.ts";
import type { Member } from "../membership/member.ts";
import type { JoinOrigin, JoinRequest, JoinResponse } from "../replication/raft/auto/protocol.ts";
import type { MemberReport } from "./members/member-report.ts";

/** A snapshot to send to a peer: the Raft message, and the store in etcd's database file format. */
export interface OutgoingSnapshot {
  readonly message: Message;
  /** Size of the database file. */
  readonly totalBytes: number;
  /** Yields the file in chunks, interleaved with pauses. */
  readonly chunks: Generator<Uint8Array | Pause, void, undefined>;
}

/** The most leases in one forwarded batch of renewals. Part of the peer protocol: the leader rejects larger batches. */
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

export interface Peers {
  /**
   * Sends each message to its recipient, on a best-effort basis. Must not be used for MsgSnap. An entry's
   * `decoded` field is not transmitted.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a snapshot and calls `done` once, with whether the peer received all of it. No chunk is read after
   * that.
   */
  sendSnapshot(snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void;
  /** Connects to a member, or updates its URLs if it is already known. */
  add(member: Member): void;
  remove(id: MemberId): void;
  /**
   * Stops reading appends from the leader until `resumeAppends`, as backpressure when the store cannot keep
   * up. Heartbeats and other messages are not affected.
   */
  pauseAppends(): void;
  resumeAppends(): void;
  /**
   * Returns when the connection to a member was established, in milliseconds on the server's monotonic clock;
   * undefined if it is not connected.
   */
  activeSinceMs(id: MemberId): number | undefined;

  /** Rejects if the member is unreachable. */
  versions(member: Member): Promise<MemberVersions>;
  /** Fetches a member's status report. Rejects if it is unreachable. */
  report(member: Member): Promise<MemberReport>;
  /** Fetches a member's audit records for `revisions`. Rejects if it is unreachable. */
  auditLines(member: Member, revisions: readonly number[]): Promise<readonly string[]>;
  /**
   * Fetches a member's hash at `revision` (0 for its current revision) from one of its peer URLs. Rejects
   * with ErrCompacted, ErrFutureRev or ErrClusterIDMismatch if the member reports it, and with another error
   * if it is unreachable.
   */
  hashKv(member: Member, url: string, revision: number): Promise<PeerHash>;
  /**
   * Forwards up to `renewalBatchMax` renewals and returns the TTLs in seconds, in the order of `ids`; 0 for a lease that does not
   * exist. Rejects if the member is unreachable or not the leader. No further request is sent once `signal` is aborted.
   */
  renewLeases(leader: Member, ids: readonly LeaseId[], signal: AbortSignal): Promise<number[]>;
  /** Forwards LeaseTimeToLive. Rejects with ErrLeaseNotFound if the leader reports it, otherwise as `renewLeases` does. */
  leaseTimes(leader: Member, id: LeaseId, withKeys: boolean, signal: AbortSignal): Promise<LeaseTimes>;
  /**
   * Forwards MemberPromote with the caller's auth token and returns the resulting members. Rejects with ErrLearnerNotReady,
   * ErrMemberNotFound or ErrMemberNotLearner if the leader reports it, and with another error if it is unreachable.
   */
  promote(leader: Member, id: MemberId, token: string | undefined): Promise<Member[]>;
  /** Forwards a join request to the leader. Rejects if the member is unreachable or not the leader. */
  join(leader: Member, request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse>;
}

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
  versions: unreachable,
  report: unreachable,
  auditLines: unreachable,
  hashKv: unreachable,
  renewLeases: unreachable,
  leaseTimes: unreachable,
  promote: unreachable,
  join: unreachable,
};
