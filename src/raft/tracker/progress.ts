/**
 * The leader's view of one member's log (nextIndex and matchIndex in figure 2 of the Raft paper) and its
 * replication state:
 *
 *   probe      the match point is unknown; one small append is sent per response
 *   replicate  entries are streamed without waiting for acknowledgments, within the in-flight window
 *   snapshot   the required entries are unavailable; no appends are sent until the snapshot succeeds or fails
 */
import { assert, fail } from "../../lib/assert.ts";
import type { Term } from "../../lib/ids.ts";
import { type InflightLimits, Inflights } from "./inflights.ts";

export type ProgressState = "probe" | "replicate" | "snapshot";

export class Progress {
  /** The highest index known to be durable on this member and to match the leader's log. */
  match: number;
  /** Index of the next entry to send. Always greater than `match`. */
  next: number;
  /** The highest commit index sent. An empty append is useful only for a higher one. */
  sentCommit = 0;
  state: ProgressState = "probe";
  /** In the snapshot state, the index of the snapshot being sent. */
  pendingSnapshot = 0;
  /** Whether the member has responded since the last quorum check (dissertation 6.2). */
  recentActive = false;
  /** The value of `recentActive` at the last quorum check. */
  wasActive = false;
  /** Whether the member was sent a snapshot and is still far behind (see trim-log.ts). */
  isCatchingUp = false;
  /** Whether appends are paused until the next append or heartbeat response. */
  paused = false;
  /** Whether to send an append even if it is empty, as a probe or to recover from a full window. */
  appendPending = false;
  /** A read of the durable log is outstanding for this member (leader/catch-up.ts). */
  isReading = false;
  /** A position whose term is known from the last read of the durable log. */
  lastRead: { readonly index: number; readonly term: Term } | undefined = undefined;
  /** The index after which a read of the durable log failed; -1 for none. */
  unreadableAfter = -1;
  /** How far the last probe stepped back among entries that are not in memory. */
  probeStep = 1;
  // With a witness (witness.ts): ticks since the last message, and since `match` advanced while it is behind.
  silentTicks = 0;
  stillTicks = 0;
  /** The index that the member is being timed to reach, and for how many ticks it has been. */
  awaitedIndex = 0;
  awaitedTicks = 0;
  keptUpTicks = 0;
  isLearner: boolean;
  readonly inflights: Inflights;

  constructor(options: { next: number; match: number; isLearner: boolean; limits: InflightLimits }) {
    this.match = options.match;
    this.next = options.next;
    this.isLearner = options.isLearner;
    this.inflights = new Inflights(options.limits);
  }

  /**
   * Enters the probe state. Probing starts after `delivered`, the last entry or snapshot that the member may
   * have received.
   */
  becomeProbe(delivered = this.pendingSnapshot): void {
    this.#enter("probe");
    this.next = Math.max(this.match, delivered) + 1;
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.#enter("replicate");
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#enter("snapshot");
    this.isCatchingUp = true;
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /** Records that an append with `count` entries starting at `next` was sent. */
  sentEntries(count: number, bytes: number): void {
    if (this.state === "replicate") {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      // Once the window is full, pause until the member responds.
      this.paused = this.inflights.full;
    } else if (this.state === "probe") {
      this.paused = true;
    } else {
      fail("raft: append sent to a member in the snapshot state");
    }
  }

  /**
   * The size at which the next append is cut off. Two appends fit into the window, so that the link does not
   * idle.
   */
  appendBytes(maxMessageBytes: number): number {
    return Math.min(maxMessageBytes, this.inflights.rampBytes / 2);
  }

  /** Whether sending `commit` could advance the member's commit index. */
  canBumpCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Records an acknowledgment up to `index`. Returns false if it is stale. */
  acknowledge(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.stillTicks = 0;
    this.next = Math.max(this.next, index + 1);
    this.paused = false;
    return true;
  }

  /**
   * Lowers `next` after the member rejected the append that follows index `rejected`. `hint` is the index at
   * which the logs may match. Returns false if the rejection is stale.
   */
  retreat(rejected: number, hint: number): boolean {
    if (this.state === "replicate") {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
    } else {
      // Only one probe is in flight, so a rejection of any other index is stale.
      if (this.next - 1 !== rejected) return false;
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
      this.paused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    return true;
  }

  get isPaused(): boolean {
    return this.paused || this.state === "snapshot";
  }

  #enter(state: ProgressState): void {
    assert(this.match < this.next, "raft: match must stay below next");
    this.state = state;
    this.paused = false;
    this.pendingSnapshot = 0;
    this.probeStep = 1;
    this.inflights.reset();
  }
}
