/**
 * Flow control for the proposals of one member. Raft has none: a leader cannot ask a follower to slow down,
 * and every queue between them drops messages on overflow. Each member therefore keeps its proposed but
 * unapplied entries below the capacity of those queues. Further proposals wait on the proposing member.
 */
import type { Entry } from "../codec/raftpb/entry.ts";
import { Proposal, type Proposals } from "../state/apply/proposal.ts";

/** Maximum size of one batch, which a follower sends as one MsgProp. A larger entry is a batch by itself. */
const batchBytesMax = 1024 * 1024;
/** Half of etcd's queue of received MsgProps (`maxPendingProposals`), which drops on overflow. */
const windowBatchesMax = 2048;
/** The default size of the window. */
export const windowBytesMax = 32 * 1024 * 1024;

export class ProposalWindow {
  readonly #proposals: Pick<Proposals, "has">;
  /** Batches in the order proposed, each with the ID suffix of its last proposal. Completed ones are removed lazily. */
  #batches: { readonly suffix: number; readonly bytes: number }[] = [];
  #bytes = 0;
  readonly #bytesMax: number;

  constructor(proposals: Pick<Proposals, "has">, bytesMax = windowBytesMax) {
    this.#bytesMax = bytesMax;
    this.#proposals = proposals;
  }

  /** The size of the batches that were incomplete at the last `nextBatchLength`. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns how many of `entries`, from index `start`, form the next batch; 0 while the window is full. */
  nextBatchLength(entries: readonly Entry[], start: number): number {
    this.#releaseCompleted();
    if (this.#isFull) return 0;
    let end = start;
    for (let bytes = 0; end < entries.length; end++) {
      bytes += entries[end]!.data.length;
      if (bytes > batchBytesMax && end > start) break;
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

  /** Empties the window because its batches may be lost. Otherwise they would block new proposals until they time out. */
  reset(): void {
    this.#batches = [];
    this.#bytes = 0;
  }

  get #isFull(): boolean {
    return this.#bytes >= this.#bytesMax || this.#batches.length >= windowBatchesMax;
  }

  /** Batches travel in order, so one that precedes a completed batch is no longer in transit either. */
  #releaseCompleted(): void {
    const isComplete = ({ suffix }: { suffix: number }) => !this.#proposals.has(suffix);
    if (!this.#isFull && !(this.#batches[0] && isComplete(this.#batches[0]))) return;
    const last = this.#batches.findLastIndex(isComplete);
    for (const { bytes } of this.#batches.splice(0, last + 1)) this.#bytes -= bytes;
  }
}
