/** The settings and dependencies of a `RaftReplicatedLog`. */

import type { Message } from "../../codec/raftpb/message.ts";
import type { ByteLimit } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Problem } from "../../lib/problems.ts";
import type { Pause } from "../../lib/steps.ts";
import type { Member } from "../../state/membership/member.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import type { DiskSpaceMonitor } from "../../state/persistence/disk-space-monitor.ts";
import type { Timing } from "../log.ts";
import type {
  AutoSettings,
  JoinOrigin,
  JoinRequest,
  JoinResponse,
  MembershipAudit,
} from "./auto/protocol.ts";
import type { OriginalProbe } from "./duplicate-member.ts";
import type { ClaimFile, WitnessStatus, WitnessStore } from "./witness/store.ts";

export interface RaftSettings extends Timing {
  readonly name: string;
  /** `--snapshot-count`: entries between two snapshot records in the WAL. */
  readonly snapshotCount: number;
  /** WAL growth that triggers a snapshot record before `snapshotCount` is reached. */
  readonly logBytesMax: number;
  /** Maximum size of this member's proposed but unapplied entries; at least 1 MiB. Default: 32 MiB. */
  readonly proposalBytesMax?: ByteLimit | undefined;
  /** `--max-wals`: number of WAL segments to retain even if they are not needed; 0 retains all. */
  readonly maxWals: number;
  /**
   * `--backup-backlog-bytes`: the maximum size of the WAL that `ReplicatedLog.retain` keeps. Undefined
   * without a backup.
   */
  readonly retainedBytesMax?: number | undefined;
  /** `--strict-reconfig-check`. */
  readonly strictReconfigCheck: boolean;
  /** True for an embedded server that can neither reach another member nor be reached by one. */
  readonly lacksPeerPort?: boolean | undefined;
  /** `--initial-election-tick-advance`: shortens the first election timeout once a peer is connected. */
  readonly initialElectionTickAdvance: boolean;
  /** For `--initial-cluster-state auto`. */
  readonly auto?: AutoSettings | undefined;
}

export interface RaftEnvironment {
  readonly settings: RaftSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  readonly diskSpace: DiskSpaceMonitor;
  readonly audit?: MembershipAudit | undefined;
  /** `--witness`. The caller closes it after the log has stopped. */
  readonly witnessStore?: WitnessStore | undefined;
  /** Undefined for a member without a data directory. */
  readonly claimFile?: ClaimFile | undefined;
  /** Undefined for a member without a peer port, and with `--force-new-cluster`. */
  readonly probeOriginal?: OriginalProbe | undefined;
  /** Returns 64 random bits. */
  readonly random64: () => bigint;
}

/** A snapshot to send to a peer: the Raft message, and the store in etcd's database file format. */
export interface OutgoingSnapshot {
  readonly message: Message;
  /** Size of the database file. */
  readonly totalBytes: number;
  /** Disk space that the store built from the file will take, if that is known. */
  readonly storeBytes?: number;
  /** Set for a base (base/DESIGN.md), which Raft must not receive: the nonce of its request. */
  readonly baseNonce?: string;
  /** Yields the file in chunks, interleaved with pauses. */
  readonly chunks: Generator<Uint8Array | Pause, void, undefined>;
}

/** The transport for Raft messages, snapshots and membership requests. */
export interface RaftPeers {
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
  /**
   * Returns when a member last announced that it is checking its database, on the same clock; undefined if it
   * never has. A checking member repeats that about once a second. @see isChecking in peer-check.ts
   */
  checkingSeenMs(id: MemberId): number | undefined;
  /** Whether this member has a stream open to a peer, while no peer has one open to it. */
  isUnreached?(): boolean;
  /**
   * Queries the reachable peers for the addresses of the others, if peers are authenticated, and dials those
   * too. Resolves with whether any peer is reachable. Never rejects.
   */
  locatePeers?(): Promise<boolean>;
  /** Fetches the members that `member` lists. Rejects if it is unreachable. */
  membersOf?(member: Member): Promise<readonly Member[]>;
  /** Fetches a member's progress. Rejects if it is unreachable. */
  report(member: Member): Promise<PeerProgress>;
  /**
   * Forwards MemberPromote with the caller's auth token and returns the resulting members. Rejects with
   * `learnerNotReady`, `memberNotFound` or `memberNotLearner` if the leader reports it, and with another
   * error if the leader is unreachable.
   */
  promote(leader: Member, id: MemberId, token: string | undefined): Promise<Member[]>;
  /** Makes a member read the witness's record. Undefined if it runs etcd. Rejects if it is unreachable. */
  witnessStatus(member: Member): Promise<WitnessStatus | undefined>;
  /** Forwards a join request to the leader. Rejects if the member is unreachable or not the leader. */
  join(leader: Member, request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse>;
}

/** A peer's apply progress and problems. `status` is absent if the peer is an etcd member. */
export interface PeerProgress {
  readonly status?: { readonly raftAppliedIndex?: bigint | undefined };
  /** Why it cannot replicate; empty if no reason is known. */
  readonly problem?: string;
  readonly problems?: readonly Problem[];
}
