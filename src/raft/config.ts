/** Options of the Raft core, with etcd's defaults. */
import { assert } from "../lib/assert.ts";
import { type ByteLimit, currentBytes, scaledLimit } from "../lib/byte-limit.ts";
import { type MemberId, noMember } from "../lib/ids.ts";

/** Receives diagnostic messages. Logging has no effect on behavior. */
export interface RaftLogger {
  debug(message: string): void;
  info(message: string): void;
  warn(message: string): void;
}

export interface RaftConfig {
  readonly id: MemberId;
  /**
   * Ticks without leader contact before an election starts. Each timeout is randomized to between one and two
   * times this value, or 1.5 times for the first attempt after a leader falls silent (see `campaignTicks`).
   */
  readonly electionTicks: number;
  /** Ticks between heartbeats. Must be less than `electionTicks`; typically one tenth of it. */
  readonly heartbeatTicks: number;
  /** Returns a random integer in [0, bound). */
  readonly randomBelow: (bound: number) => number;
  /** Runs a pre-vote before each election (dissertation 9.6). Default true. */
  readonly preVote?: boolean;
  /**
   * Makes a leader step down if it loses contact with a quorum, and makes members ignore vote requests while
   * they have an active leader (dissertation 6.2, 4.2.3). Default true.
   */
  readonly checkQuorum?: boolean;
  /** Makes a leader step down after it applies its own removal or demotion to learner. Default true. */
  readonly stepDownOnRemoval?: boolean;
  /**
   * Maximum bytes of entries per append message. A larger entry is sent in its own message. Default 1 MiB.
   */
  readonly maxMessageBytes?: number;
  /** Maximum unacknowledged append messages per follower. Default 512. */
  readonly maxInflightMessages?: number;
  /** Maximum unacknowledged bytes of entries per follower. Unlimited by default. */
  readonly maxInflightBytes?: ByteLimit;
  /** Maximum bytes of committed entries passed to the state machine but not yet applied. Default 1 MiB. */
  readonly maxApplyingBytes?: number;
  /** Maximum bytes of uncommitted entries before the leader rejects proposals. Unlimited by default. */
  readonly maxUncommittedBytes?: ByteLimit;
  /** Maximum reads waiting for the leader's first commit or for quorum confirmation. Default 100,000. */
  readonly maxPendingReads?: number;
  /**
   * Whether the server performs `Ready.logReads`. If false (the default), a follower gets a snapshot when the
   * entries that it needs are no longer in memory.
   */
  readonly readsDurableLog?: boolean;
  /**
   * Number of applied entries retained for lagging followers: in memory up to `maxLogBytes`, and otherwise in
   * the durable log. Default 5,000.
   */
  readonly keepEntries?: number;
  /**
   * Maximum bytes of entries in memory. Above it, applied entries are evicted even if a follower needs them;
   * that follower is then served from the durable log or a snapshot. Default 64 MiB.
   */
  readonly maxLogBytes?: ByteLimit;
  /**
   * Replaces `maxLogBytes` while a follower recovers from a snapshot. The entries written in the meantime
   * must be retained, or it would need another snapshot. Default: eight times `maxLogBytes`.
   */
  readonly maxCatchUpBytes?: ByteLimit;
  readonly logger?: RaftLogger;
}

export const defaultKeepEntries = 5_000;

export type ResolvedConfig = Required<RaftConfig>;

const silent: RaftLogger = { debug() {}, info() {}, warn() {} };

/**
 * Applies the defaults.
 * @throws AssertionError if the options are invalid.
 */
export function resolveConfig(config: RaftConfig): ResolvedConfig {
  const maxLogBytes = config.maxLogBytes ?? 64 * 1024 * 1024;
  const resolved: ResolvedConfig = {
    id: config.id,
    electionTicks: config.electionTicks,
    heartbeatTicks: config.heartbeatTicks,
    randomBelow: config.randomBelow,
    preVote: config.preVote ?? true,
    checkQuorum: config.checkQuorum ?? true,
    stepDownOnRemoval: config.stepDownOnRemoval ?? true,
    maxMessageBytes: config.maxMessageBytes ?? 1024 * 1024,
    maxInflightMessages: config.maxInflightMessages ?? 512,
    maxInflightBytes: config.maxInflightBytes ?? Number.POSITIVE_INFINITY,
    maxApplyingBytes: config.maxApplyingBytes ?? 1024 * 1024,
    maxUncommittedBytes: config.maxUncommittedBytes ?? Number.POSITIVE_INFINITY,
    maxPendingReads: config.maxPendingReads ?? 100_000,
    readsDurableLog: config.readsDurableLog ?? false,
    keepEntries: config.keepEntries ?? defaultKeepEntries,
    maxLogBytes,
    maxCatchUpBytes: config.maxCatchUpBytes ?? scaledLimit(maxLogBytes, 8),
    logger: config.logger ?? silent,
  };
  assert(resolved.id !== noMember, "raft: member ID must not be 0");
  assert(resolved.heartbeatTicks > 0, "raft: heartbeatTicks must be positive");
  assert(resolved.electionTicks > resolved.heartbeatTicks, "raft: electionTicks must exceed heartbeatTicks");
  assert(resolved.maxInflightMessages > 0, "raft: maxInflightMessages must be positive");
  assert(
    currentBytes(resolved.maxInflightBytes) >= resolved.maxMessageBytes,
    "raft: maxInflightBytes must be at least maxMessageBytes",
  );
  return resolved;
}
