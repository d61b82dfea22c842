/**
 * Detects a leader whose WAL is much slower than its followers'. Such a leader keeps its leadership, because
 * its followers commit without it. But it applies entries late, and leader-only work (renewing and expiring
 * leases) depends on them. It therefore transfers leadership. etcd's leader sends no heartbeats during a WAL
 * write, and so is replaced by an election.
 *
 * The followers are timed by their acknowledgments, which etcd members send too. That time includes the
 * network, so a slow link can prevent a transfer but never cause one.
 */
import type { RawNode } from "../../raft/raw-node.ts";

/** Interval between attempts to transfer leadership. */
const retryAfterMs = 5_000;
/**
 * An entry is late after this multiple of the followers' time. Equal disks differ by up to 2: an entry may
 * wait for an earlier write.
 */
const lateFactor = 3;
/** A shorter delay does less harm than a leader change. */
const lateMinMs = 300;
/** Leadership is transferred when entries have been late for this long in total. */
const lateTotalMs = 1_000;
/** Time without a late entry reduces that total at this rate. */
const recoveryRate = 0.1;
/**
 * The followers' slowest write is remembered with this half-life, so that disks that stall in turn do not
 * trade leadership.
 */
const halfLifeMs = 20_000;

export interface WalStallMonitorOptions {
  readonly node: Pick<RawNode, "role" | "lastIndex" | "stableIndex" | "followersIndex">;
  /** The interval between calls of `tick` while entries are pending. */
  readonly tickMs: number;
  /** Transfers leadership to the member with the longest log. */
  readonly transferLeadership: (ownMs: number, followersMs: number) => void;
}

/** Times one entry after another until it is durable. */
class EntryTimer {
  #index = 0;
  #sinceMs = 0;

  /**
   * Returns how long the timed entry has been waiting. Once it is durable, the timer restarts with the last
   * entry.
   */
  waitedMs(durableIndex: number, lastIndex: number, nowMs: number): number {
    if (durableIndex >= this.#index || lastIndex < this.#index) {
      this.#index = lastIndex;
      this.#sinceMs = nowMs;
    }
    return nowMs - this.#sinceMs;
  }
}

export class WalStallMonitor {
  readonly #options: WalStallMonitorOptions;
  readonly #own = new EntryTimer();
  readonly #followers = new EntryTimer();
  #stable = -1;
  /**
   * When the WAL last completed a write or had nothing to write. Undefined while it had nothing at the last
   * tick.
   */
  #lastProgressMs: number | undefined;
  /** Decaying maximum of the time in which a quorum of followers acknowledged an entry. */
  #followersMs = 0;
  #lateMs = 0;
  #tickedMs = 0;
  #nextTryMs = 0;

  constructor(options: WalStallMonitorOptions) {
    this.#options = options;
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { node, tickMs, transferLeadership } = this.#options;
    const { stableIndex, lastIndex, followersIndex } = node;
    if (lastIndex === stableIndex) this.#lastProgressMs = undefined;
    else if (stableIndex !== this.#stable) this.#lastProgressMs = nowMs;
    else this.#lastProgressMs ??= nowMs - tickMs;
    this.#stable = stableIndex;
    // An idle leader runs two ticks at once.
    const passedMs = Math.min(nowMs - this.#tickedMs, 2 * tickMs);
    this.#tickedMs = nowMs;
    const ownMs = this.#own.waitedMs(stableIndex, lastIndex, nowMs);
    const followersMs = this.#followers.waitedMs(followersIndex, lastIndex, nowMs);
    if (node.role !== "leader") {
      this.#followersMs = this.#lateMs = 0;
      return;
    }
    this.#followersMs = Math.max(followersMs, this.#followersMs * 0.5 ** (passedMs / halfLifeMs));
    const limitMs = Math.max(lateMinMs, lateFactor * (this.#followersMs + tickMs));
    const isLate = followersIndex > stableIndex && ownMs >= limitMs;
    this.#lateMs = Math.max(0, this.#lateMs + (isLate ? tickMs : -recoveryRate * passedMs));
    if (!isLate || this.#lateMs < lateTotalMs || nowMs < this.#nextTryMs) return;
    this.#nextTryMs = nowMs + retryAfterMs;
    transferLeadership(ownMs, this.#followersMs);
  }

  /** How long the WAL has had pending entries without completing a write. */
  stalledMs(nowMs: number): number {
    const { stableIndex, lastIndex } = this.#options.node;
    return stableIndex === this.#stable && lastIndex > stableIndex
      ? nowMs - (this.#lastProgressMs ?? nowMs)
      : 0;
  }
}
