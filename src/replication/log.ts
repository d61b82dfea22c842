/**
 * The interface between a server and the log that it replicates. raft/ implements it with etcd's Raft
 * protocol, and shared-log/ on an external database. See DESIGN.md.
 */

import type { EntryRun } from "../codec/entry-record.ts";
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import type { Entry, LogPosition } from "../codec/raftpb/entry.ts";
import type { MemberId, RaftIndex, Term } from "../lib/ids.ts";
import type { Member } from "../state/membership/member.ts";
import type { StateMachine } from "../state/state-machine.ts";
import type { WitnessControl } from "./raft/witness/store.ts";

/**
 * One member's handle on the log. It delivers every committed entry to the member's state machine, in order.
 */
export interface ReplicatedLog {
  /** How messages refer to this log, as in "published through raft". */
  readonly name: string;
  readonly term: Term;
  /** `noMember` if this member knows of no leader. */
  readonly leader: MemberId;
  readonly isLeader: boolean;
  /** Time since this member learned of the current leader, or since it lost the last one. */
  readonly leaderAgeMs: number;
  /**
   * Without a leader: who is affected, if the log can tell. Calls that require a leader wait during an outage
   * of the `cluster`, because no other member could serve them. During an outage of this `member`, calls to
   * the leader fail at once.
   */
  readonly outage?: "member" | "cluster" | undefined;
  /** The highest index that this member knows to be committed. */
  readonly commitIndex: RaftIndex;
  /**
   * How long this member has had uncommitted entries without any being committed. Undefined if it stores
   * none.
   */
  readonly uncommittedMs?: number;
  /** How long this member has had entries to store without completing a write. */
  readonly stalledMs: number;
  /** Whether `verifyLeader` also waits while the log is stalled. Raft confirms a leader without its WAL. */
  readonly stallsBlockReads?: boolean;
  /** Whether this member cannot follow its leader, for example because its disk is full. */
  readonly isStuck?: boolean;
  /** Set while a leader's snapshot is being received or installed. Each transfer has its own object. */
  readonly incomingSnapshot?: object | undefined;
  /** The other members to which this one has a connection. Undefined if it needs none. */
  readonly connectedPeers?: readonly Pick<Member, "id" | "isLearner">[];
  /** The other members that are checking their databases, or starting after that. They are not absent. */
  readonly checkingPeers?: readonly Pick<Member, "id" | "isLearner">[];
  /** Whether another member may be serving clients while this one cannot. */
  readonly isDispensable: boolean;
  /**
   * An upper bound of the time since the entries that are being applied were committed. Infinite while it is
   * unknown.
   */
  readonly lagMs: number;
  /** Local storage that the log occupies. */
  readonly sizeBytes: number;
  /** Undefined if members cannot be added or removed. */
  readonly reconfiguration: Reconfiguration | undefined;
  /** Why this member cannot acknowledge new entries for now, and so is not ready. Undefined if it can. */
  readonly problem?: string | undefined;
  readonly dependency?: Dependency;
  /** Undefined if this kind of log cannot have a witness. */
  readonly witness?: WitnessControl;

  /**
   * Keeps this member from campaigning with a log that ends before `index`, and from voting for one.
   * Undefined without elections.
   */
  requireIndex?(index: number): void;

  /** Starts replication and the calls to the listener. */
  start(): void;

  /**
   * Queues the entry of a pending proposal. It is appended at most once, after `StateMachine.admit` has
   * accepted it, and not at all if the proposal completes first. Without a leader it waits for one.
   */
  propose(entry: Entry): void;

  /**
   * Appends an entry immediately if this member is the leader; it is never forwarded to another leader.
   * Returns false if the entry was not accepted.
   */
  proposeAsLeader(entry: Entry): boolean;

  /**
   * Calls `ready`, possibly synchronously, once the state machine has applied every entry that was committed
   * at the time of the call. Otherwise calls `failed` with `timeout`, `unhealthy` or `stopped`.
   */
  readIndex(ready: () => void, failed: (error: EtcdError) => void): void;

  /**
   * Calls `ready` once this member is known to have been the leader of its current term at some time after
   * the call. With `needsState`, also waits as `readIndex` does. Otherwise calls `failed` with `notLeader`,
   * `timeout` or `stopped`.
   */
  verifyLeader(ready: () => void, failed: (error: EtcdError) => void, needsState: boolean): void;

  /** On the leader, returns the committed entries after `after`, which must be at least the applied index. */
  unappliedAfter?(after: RaftIndex): Iterable<Entry>;

  /**
   * Resolves when `target` is the leader. Without a target, a leader steps down in favour of any suitable
   * member, and the result never rejects.
   * @throws EtcdError `notLeader`, `badLeaderTransferee` or `timeoutLeaderTransfer`.
   */
  transferLeadership(target?: MemberId): Promise<void>;

  /** Lets the other members continue without this one. Call before `stop`. Never rejects. */
  leave?(): Promise<void>;

  /**
   * Opens a reader of the committed entries after `after`. Rejects if this member's log no longer has them.
   * Pass `tail` for the one reader that follows the end of the log: the log may then buffer new entries in
   * memory for it.
   */
  readCommitted(after: RaftIndex, tail?: TailOptions): Promise<LogReader>;

  /**
   * Keeps the entries after `after` readable when the log is trimmed, up to a size limit that is a setting of
   * the implementation. Replaces the previous value, which is initially 0. Entries that a snapshot replaces
   * are not kept. Has no effect on a log that this member does not own.
   */
  retain(after: RaftIndex): void;

  /** Frees the entries and buffers that the log keeps only for speed. */
  releaseMemory?(): void;

  /** @throws EtcdError if the members cannot be replaced with those of an older etcd. */
  checkDowngrade?(): void;

  /** Returns the error for a proposal that started at `startMs` and timed out. It names the likely cause. */
  timeoutError(startMs: number): EtcdError;

  /** Stops delivering entries, and fails pending and later reads with `stopped`. May be called repeatedly. */
  stop(): void;

  /** Releases the log's resources. Call after `stop`. */
  close(): Promise<void>;
}

/** An external service without which the log cannot work. Health checks report it separately. */
export interface Dependency {
  /** In lower case. The check in /readyz and the reason in /health are derived from it. */
  readonly name: string;
  /** Its name in the gRPC health service. */
  readonly healthService: string;
  /** Undefined while this member can use it. Names its address, without a password, and the cause. */
  readonly problem: string | undefined;
  /** Calls `listener` when a problem starts or ends. */
  watch(listener: () => void): void;
}

/** Reads committed entries in order, as encoded records. It holds no resource that must be closed. */
export interface LogReader {
  /** Index of the last entry read. */
  readonly index: RaftIndex;
  /**
   * Passes the next entries to `onRun`, up to `to`, which this member must have applied. May stop early once
   * it has passed `bytesMax` bytes. A run is valid only during the callback. Calls must not overlap. Rejects
   * if the entries were trimmed or are unreadable, after which the reader is unusable.
   */
  read(to: LogPosition, onRun: (run: EntryRun) => void, bytesMax?: number): Promise<void>;
  /** Frees the entries that are buffered for this reader, and buffers no more until the next `read`. */
  releaseMemory(): void;
}

export interface TailOptions {
  /** Called during an append when several megabytes are buffered, so that a polling reader can read early. */
  readonly onBacklog: () => void;
}

/** `ReplicatedLog.readIndex` as a promise. */
export function linearize(log: Pick<ReplicatedLog, "readIndex">): Promise<void> {
  return new Promise((resolve, reject) => log.readIndex(resolve, reject));
}

/** Receives the events of a `ReplicatedLog`. */
export interface LogListener {
  /**
   * Called once per heartbeat interval while a proposal is pending or there is no leader. An idle member may
   * call it less often: after up to four intervals, or 5 s if it has no peers.
   * @param lateMs For how long this call was delayed, because the event loop was blocked or the process was
   * paused.
   */
  tick(nowMs: number, lateMs: number): void;
  /**
   * Whether `tick` must be called in every heartbeat interval, even if the log is idle. Queried after each
   * tick and input.
   */
  needsEveryTick(): boolean;
  /** The leader, this member's role or the membership may have changed. */
  statusChanged(): void;
  /**
   * This member has become the leader and has applied all entries of earlier terms.
   * @param outageMs Set only if it has called the election itself as the leader, and no other member has been
   * a ready leader since the previous call: the time since it last could confirm its leadership.
   */
  leaderReady(outageMs?: number): void;
  /** This member has reapplied the entries that it had before a restart. */
  replayed(): void;
  /** These proposed entries will never be appended. */
  dropped(entries: readonly Entry[]): void;
  /**
   * Proposals that were sent to a leader of a term before `term`, and have not been applied yet, will never
   * be applied.
   */
  proposalsLost(term: Term): void;
  /** This member was removed from the cluster. It should keep running until `safeToExit` resolves. */
  memberRemoved(safeToExit: Promise<void>): void;
  /**
   * On the leader, before a promotion: resolves with whether the learner is known to have this member's data,
   * or with undefined while the comparison is still running.
   * @param connectedSinceMs When the current connection to the learner was established, on the monotonic
   * clock.
   */
  learnerMatches(learner: Member, connectedSinceMs: number): Promise<boolean | undefined>;
  /** The log has stopped because of an unrecoverable error. */
  failed(error: Error): void;
}

/** Creates a member's handle on the log. */
export type LogFactory<Log extends ReplicatedLog> = (machine: StateMachine, listener: LogListener) => Log;

/**
 * Membership changes. Each resolves with the resulting members once it is applied, and rejects with etcd's
 * errors.
 */
export interface Reconfiguration {
  add(peerUrls: readonly string[], isLearner: boolean): Promise<{ member: Member; members: Member[] }>;
  remove(id: MemberId): Promise<Member[]>;
  update(id: MemberId, peerUrls: readonly string[]): Promise<Member[]>;
  /** `token` is the caller's auth token, which a follower forwards to the leader. */
  promote(id: MemberId, token?: string): Promise<Member[]>;
}

export interface Timing {
  /** `--heartbeat-interval`. */
  readonly tickMs: number;
  /** `--election-timeout`, in heartbeat intervals. */
  readonly electionTicks: number;
}

export const electionTimeoutMs = ({ tickMs, electionTicks }: Timing): number => tickMs * electionTicks;

/** A condition that has lasted this long is not part of an election. @see etcd's `maxNoLeaderCnt` */
export const lastingMs = (timing: Timing): number => 3 * electionTimeoutMs(timing);

/** @see etcd's `ServerConfig.ReqTimeout` */
export const requestTimeoutMs = (timing: Timing): number => 5_000 + 2 * electionTimeoutMs(timing);
