/**
 * What the server needs of the other members: messages of Raft, snapshots, and the few questions that members ask each
 * other beside the log. Whoever wires a server makes these from a transport; one that is alone has `noPeers`.
 */
import type { LeaseId, MemberId } from "../lib/ids.ts";
import type { Message } from "../lib/raft-message.ts";
import type { Pause } from "../lib/steps.ts";
import type { MemberVersions } from "../lib/versions.ts";
import type { Member } from "../membership/member.ts";
import type { JoinOrigin, JoinRequest, JoinResponse } from "./members/auto/protocol.ts";
import type { MemberReport } from "./members/member-report.ts";

/** A snapshot on its way to a member: a message of Raft, and the store as etcd's database file. */
export interface OutgoingSnapshot {
  readonly message: Message;
  /** Of the file. */
  readonly totalBytes: number;
  /** The file's next bytes, and pauses; done at its end. */
  readonly chunks: Generator<Uint8Array | Pause, void, undefined>;
}

/** The most leases in one forwarded batch of renewals. Part of the peer protocol: the leader rejects larger batches. */
export const renewalBatchMax = 1000;

/** What a leader knows of a lease. */
export interface LeaseTimes {
  readonly grantedTtlSeconds: number;
  readonly remainingSeconds: number;
  readonly keys: readonly Uint8Array[];
}

/** What a member says of its data at a revision. */
export interface PeerHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
  /** The member's newest one. */
  readonly revision: number;
}

export interface Peers {
  /** Sends each message to the member it is for, or loses it; never a MsgSnap. What an entry has in `decoded` stays here. */
  send(messages: readonly Message[]): void;
  /** Sends a snapshot and calls `done` once, with whether the member has all of it. Takes no chunk afterwards. */
  sendSnapshot(snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void;
  /** Begins to talk to a member, or goes on at its new URLs if it is known. */
  add(member: Member): void;
  remove(id: MemberId): void;
  /** Leaves what leaders append unread until `resumeAppends`, so that they wait: the store cannot keep up. Heartbeats and
   * all else go on. */
  pauseAppends(): void;
  resumeAppends(): void;
  /** Since when there is a connection with a member, in milliseconds of the server's monotonic clock; undefined when there
   * is none. */
  activeSinceMs(id: MemberId): number | undefined;

  /** Rejects when the member cannot be asked. */
  versions(member: Member): Promise<MemberVersions>;
  /** How a member is. Rejects when it cannot be asked. */
  report(member: Member): Promise<MemberReport>;
  /** What a member's audit log says of revisions. Rejects when it cannot be asked. */
  auditLines(member: Member, revisions: readonly number[]): Promise<readonly string[]>;
  /** The hash of a member's data at a revision (0: its newest), asked at one of its peer URLs. Rejects with ErrCompacted,
   * ErrFutureRev or ErrClusterIDMismatch when the member says so, with anything else when it could not be asked. */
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
  /** Has the leader take in a member that asked here. Rejects when it could not be asked or does not lead. */
  join(leader: Member, request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse>;
}

const unreachable = (): Promise<never> => Promise.reject(new Error("there are no other members"));

/** For a member that is alone. */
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
