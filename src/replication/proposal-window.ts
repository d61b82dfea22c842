/**
 * Flow control for the proposals of one member. Raft has none: a leader cannot ask a follower to slow down,
 * and every queue between them drops messages on overflow. Each member therefore keeps its proposed but
 * unapplied entries below the capacity of those queues. Further proposals wait on the proposing member.
 *
 * A follower's acknowledgments share a connection with its proposals, and a proposal that was sent cannot be
 * withdrawn. Its window therefore adapts to the link: it starts small, doubles per round trip while proposals
 * wait, and restarts after a timeout.
 */
import type { Entry } from "../codec/raftpb/entry.ts";
import { type ByteLimit, currentBytes } from "../lib/byte-limit.ts";
import { Proposal, type Proposals } from "../state/apply/proposal.ts";

/** Maximum size of one batch, which a follower sends as one MsgProp. A larger entry is a batch by itself. */
const batchBytesMax = 1024 * 1024;
/** Half of etcd's queue of received MsgProps (`maxPendingProposals`), which drops on overflow. */
const windowBatchesMax = 2048;
/** The default size of the window. */
export const windowBytesMax = 32 * 1024 * 1024;

/** A follower's initial window: two seconds at 256 kbit/s. */
const forwardedBytesMin = 64 * 1024;

export class ProposalWindow {
  readonly #proposals: Pick<Proposals, "has" | "timeouts">;
  /**
   * Batches in the order proposed, each with the ID suffix of its last proposal. Completed ones are removed
   * lazily.
   */
  #batches: { readonly suffix: number; readonly bytes: number }[] = [];
  #bytes = 0;
  readonly #bytesMax: ByteLimit;
  /** What the link to the leader may carry, at first and now. A leader has no such limit. */
  #initialBytes = Number.POSITIVE_INFINITY;
  #linkBytes = Number.POSITIVE_INFINITY;
  #timeouts = 0;
  /** Whether the last batch was denied. */
  #isLimiting = false;

  constructor(proposals: Pick<Proposals, "has" | "timeouts">, bytesMax: ByteLimit = windowBytesMax) {
    this.#bytesMax = bytesMax;
    this.#proposals = proposals;
  }

  /** The size of the batches that were incomplete at the last `nextBatchLength`. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Restarts a follower's window if a proposal has timed out since the last call. Returns whether others were
   * waiting for it.
   */
  restartAfterTimeout(): boolean {
    if (this.#timeouts === this.#proposals.timeouts) return false;
    this.#timeouts = this.#proposals.timeouts;
    this.#linkBytes = this.#initialBytes;
    const wasLimiting = this.#isLimiting;
    this.#isLimiting = false;
    return wasLimiting && this.#initialBytes < currentBytes(this.#bytesMax);
  }

  /** Returns how many of `entries`, from index `start`, form the next batch; 0 while the window is full. */
  nextBatchLength(entries: readonly Entry[], start: number): number {
    this.#releaseCompleted();
    this.#isLimiting = this.#isFull;
    if (this.#isLimiting) return 0;
    let end = start;
    for (let bytes = 0; end < entries.length; end++) {
      bytes += entries[end]!.data.length;
      if (bytes > Math.min(batchBytesMax, this.#limitBytes) && end > start) break;
    }
    return end - start;
  }

  /** Records a batch that Raft has accepted. */
  add(batch: readonly Entry[]): void {
    const last = batch.at(-1)?.decoded;
    if (!(last instanceof Proposal)) return;
    let bytes = 0;
    for (const { data } of batch) bytes += data.length;
    this.#batches.push({ suffix: last.suffix, bytes });
    this.#bytes += bytes;
  }

  /**
   * Empties the window because its batches may be lost. Otherwise they would block new proposals until they
   * time out.
   */
  reset(isForwarding = false): void {
    this.#initialBytes = isForwarding ? forwardedBytesMin : Number.POSITIVE_INFINITY;
    this.#linkBytes = this.#initialBytes;
    this.#batches = [];
    this.#bytes = 0;
    this.#isLimiting = false;
  }

  get #limitBytes(): number {
    return Math.min(this.#linkBytes, currentBytes(this.#bytesMax));
  }

  get #isFull(): boolean {
    return this.#bytes >= this.#limitBytes || this.#batches.length >= windowBatchesMax;
  }

  /** Batches travel in order, so one that precedes a completed batch is no longer in transit either. */
  #releaseCompleted(): void {
    const isComplete = ({ suffix }: { suffix: number }) => !this.#proposals.has(suffix);
    if (!this.#isFull && !(this.#batches[0] && isComplete(this.#batches[0]))) return;
    const last = this.#batches.findLastIndex(isComplete);
    for (const { bytes } of this.#batches.splice(0, last + 1)) {
      this.#bytes -= bytes;
      const mayGrow = this.#isLimiting && this.#linkBytes < currentBytes(this.#bytesMax);
      if (mayGrow) this.#linkBytes += bytes;
    }
  }
}
