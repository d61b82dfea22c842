/**
 * The local proposals that wait for a leader, for space in the proposal window, or for the state machine's
 * admission.
 */

import { errors } from "../codec/errors/table.ts";
import type { Entry } from "../codec/raftpb/entry.ts";
import type { ByteLimit } from "../lib/byte-limit.ts";
import type { Clock, Timer } from "../lib/clock.ts";
import type { Term } from "../lib/ids.ts";
import { isAbandoned } from "../state/apply/proposal.ts";
import type { StateMachine } from "../state/state-machine.ts";
import { ProposalWindow } from "./proposal-window.ts";

/** Delay before throttled proposals are retried. */
const paceMs = 5;

export interface ProposalQueueOptions {
  readonly machine: Pick<StateMachine, "proposals" | "admit">;
  readonly clock: Pick<Clock, "after">;
  /** The size of the proposal window. */
  readonly proposalBytesMax?: ByteLimit | undefined;
  /** Passes a batch to the log. Returns false if the log cannot take it now. */
  readonly submit: (batch: Entry[]) => boolean;
  /** Whether this member may have been paused, so that its new requests have waited in their sockets. */
  readonly wasPaused?: () => boolean;
  /** Called when throttled proposals are due for another `flush`. */
  readonly onPace: () => void;
}

export class ProposalQueue {
  readonly #options: ProposalQueueOptions;
  readonly #window: ProposalWindow;
  #entries: Entry[] = [];
  #isBlocked = false;
  /**
   * Whether entries have waited since before the last `flush`. A client that disconnects right after its
   * request is otherwise served.
   */
  #hasWaited = false;
  #paceTimer: Timer | undefined;

  constructor(options: ProposalQueueOptions) {
    this.#options = options;
    this.#window = new ProposalWindow(options.machine.proposals, options.proposalBytesMax);
  }

  get length(): number {
    return this.#entries.length;
  }

  /** Whether the last `flush` left entries that wait for a leader or for earlier proposals to complete. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  add(entry: Entry): void {
    this.#entries.push(entry);
  }

  /** Queues submitted entries again that will never be appended. They must be older than all queued ones. */
  requeue(entries: readonly Entry[]): void {
    const { proposals } = this.#options.machine;
    proposals.sent(entries, Number.POSITIVE_INFINITY as Term);
    // `flush` drops a rejected entry only from the head of the queue, and its client may have retried
    // elsewhere.
    this.#entries = entries.concat(this.#entries.filter((entry) => proposals.isWanted(entry)));
    this.#hasWaited = this.#entries.length > 0;
  }

  /**
   * Submits entries in batches until the window, the state machine or the log accepts no more. The rest stay
   * queued.
   */
  flush(): void {
    if (this.#entries.length === 0 || this.#paceTimer !== undefined) return;

    const { proposals } = this.#options.machine;
    const queued = this.#entries;
    const wasBlocked = this.#isBlocked;
    const hasWaited = this.#hasWaited || this.#options.wasPaused?.() === true;
    this.#hasWaited = false;
    this.#entries = [];
    this.#isBlocked = false;

    // The link is saturated. The queued entries would be sent just before their own timeout, and delay later
    // ones beyond theirs.
    const hasTimedOut = this.#window.restartAfterTimeout();
    if (hasTimedOut && wasBlocked) {
      proposals.failEntries(queued, errors.tooManyRequests);
      return;
    }

    const doneCount = this.#submitBatches(queued, hasWaited);
    if (doneCount === queued.length) return;

    // `submit` may run callbacks, which may have queued more.
    queued.splice(0, doneCount);
    this.#hasWaited = true;
    this.#entries = this.#entries.length === 0 ? queued : queued.concat(this.#entries);
  }

  /** Returns how many entries at the start of `queued` were submitted or dropped. */
  #submitBatches(queued: Entry[], hasWaited: boolean): number {
    const { machine, submit } = this.#options;

    // Proposals expire in order. An expired one must not be proposed: its client may have retried.
    let start = 0;
    while (start < queued.length && !machine.proposals.isWanted(queued[start]!)) start++;

    while (start < queued.length && this.#paceTimer === undefined) {
      const length = this.#window.nextBatchLength(queued, start);
      this.#isBlocked = length === 0;
      if (this.#isBlocked) break;

      const batch = queued.slice(start, start + length);
      if (hasWaited && batch.some(isAbandoned)) {
        start += this.#dropAbandoned(queued, start, batch);
        continue;
      }

      batch.length = machine.admit(batch, this.#window.bytes);
      const isThrottled = batch.length < length;
      if (isThrottled) this.#pace();

      this.#isBlocked = !submit(batch);
      if (this.#isBlocked) break;

      start += batch.length;
      this.#window.add(batch);
    }
    return start;
  }

  /**
   * Fails the abandoned entries of the batch at `start` in `queued`, moves the remaining entries to its end,
   * and returns the number failed.
   */
  #dropAbandoned(queued: Entry[], start: number, batch: readonly Entry[]): number {
    const abandoned = batch.filter(isAbandoned);
    let at = start + abandoned.length;
    for (const entry of batch) if (!isAbandoned(entry)) queued[at++] = entry;
    this.#options.machine.proposals.failEntries(abandoned, errors.contextCanceled);
    return abandoned.length;
  }

  /**
   * Call when submitted batches may have been lost. With `isForwarding`, the window then adapts to the link
   * to the leader.
   */
  resetWindow(isForwarding = false): void {
    this.#window.reset(isForwarding);
  }

  stop(): void {
    this.#paceTimer?.cancel();
  }

  #pace(): void {
    this.#paceTimer = this.#options.clock.after(paceMs, () => {
      this.#paceTimer = undefined;
      this.#options.onPace();
    });
  }
}
