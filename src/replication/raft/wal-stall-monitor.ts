/**
 * Detects a stalled WAL on the leader. Such a leader keeps its leadership, because its followers commit
 * without it. But it applies nothing, and leader-only work (renewing and expiring leases) depends on applied
 * entries. It therefore transfers leadership to a member with a working disk. etcd's leader sends no
 * heartbeats during a WAL write, and so loses leadership through an election.
 */
import type { RawNode } from "../../raft/raw-node.ts";

/** Interval between attempts to transfer leadership. */
const retryAfterMs = 5_000;
/**
 * A write is stalled when it takes this many times as long as the slowest recent write. A disk that is always
 * slow does not count as stalled: the peers' disks may be no faster, and leadership would rotate forever.
 */
const stallFactor = 3;
/** Factor by which `#recentWriteMs` decays on each write. */
const decayFactor = 0.9;

export interface WalStallMonitorOptions {
  readonly node: Pick<RawNode, "role" | "lastIndex" | "stableIndex" | "commitIndex">;
  readonly electionTimeoutMs: number;
  /** Transfers leadership to the member with the longest log. */
  readonly transferLeadership: (stalledMs: number) => void;
}

export class WalStallMonitor {
  readonly #options: WalStallMonitorOptions;
  #stable = -1;
  /** Decaying maximum of recent WAL write durations. */
  #recentWriteMs = 0;
  /** When the WAL last completed a write or had nothing to write. */
  #lastProgressMs: number | undefined;
  /** When the commit index was last at or below the local stable index. */
  #caughtUpMs = 0;
  #nextTryMs = 0;

  constructor(options: WalStallMonitorOptions) {
    this.#options = options;
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { node, electionTimeoutMs, transferLeadership } = this.#options;
    const { stableIndex, lastIndex, commitIndex, role } = node;
    const written = stableIndex !== this.#stable;
    const progressed = written || lastIndex === stableIndex;
    this.#stable = stableIndex;
    if (written)
      this.#recentWriteMs = Math.max(
        nowMs - (this.#lastProgressMs ?? nowMs),
        this.#recentWriteMs * decayFactor,
      );
    if (progressed) this.#lastProgressMs = nowMs;
    // An entry that is committed but not on the local disk is on the disks of a quorum of peers.
    if (progressed || commitIndex <= stableIndex || role !== "leader") this.#caughtUpMs = nowMs;
    const behindMs = nowMs - this.#caughtUpMs;
    if (behindMs < Math.max(electionTimeoutMs, stallFactor * this.#recentWriteMs) || nowMs < this.#nextTryMs)
      return;
    this.#nextTryMs = nowMs + retryAfterMs;
    transferLeadership(nowMs - (this.#lastProgressMs ?? nowMs));
  }

  /** How long the WAL has had pending entries without completing a write. */
  stalledMs(nowMs: number): number {
    const { stableIndex, lastIndex } = this.#options.node;
    return stableIndex === this.#stable && lastIndex > stableIndex
      ? nowMs - (this.#lastProgressMs ?? nowMs)
      : 0;
  }
}
