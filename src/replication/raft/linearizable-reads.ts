/**
 * Linearizable reads. A read may be served once this member has applied every entry that was committed when
 * the read arrived. A leader that is the only voter uses its own commit index. Otherwise one ReadIndex
 * request, confirmed by a quorum, serves all reads that arrived before it was sent.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { YieldingQueue } from "../../lib/yielding-queue.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { RaftLeadership } from "./leadership.ts";
import type { RaftLoop } from "./raft-loop.ts";

/**
 * A ReadIndex request is resent after this long without a response, because messages can be lost and leaders
 * can change.
 */
const retryMs = 500;

interface Read {
  readonly ready: () => void;
  readonly failed: (error: EtcdError) => void;
  readonly startMs: number;
  /** If false, the read waits only for the quorum confirmation, not for apply. */
  readonly needsState: boolean;
}

export interface LinearizableReadsOptions {
  readonly node: Pick<RawNode, "commitIndex" | "readIndex">;
  readonly machine: Pick<StateMachine, "whenApplied">;
  readonly clock: Clock;
  readonly loop: Pick<RaftLoop, "process">;
  readonly leadership: Pick<RaftLeadership, "isSoleVoterLeader">;
  /** Returns 64 random bits. */
  readonly random64: () => bigint;
  readonly metrics: Pick<ServerMetrics, "readIndexesSlow" | "readIndexesFailed">;
}

export class LinearizableReads {
  readonly #options: LinearizableReadsOptions;
  /** Reads waiting for the next ReadIndex request. */
  #waiting: Read[] = [];
  /** Reads covered by the ReadIndex request in flight. */
  #inFlight: Read[] = [];
  #sentAtMs = 0;
  /**
   * Reads whose read index is confirmed but not yet applied. With a stalled disk, that can take a long time.
   */
  readonly #confirmed = new Set<{ reads: Read[] }>();
  /** Callbacks are run through yielding queues, because very many reads may complete or fail at once. */
  readonly #ready: YieldingQueue<Read>;
  readonly #rejected: YieldingQueue<{ readonly read: Read; readonly error: EtcdError }>;
  /**
   * ID of the latest ReadIndex request. IDs start at a random value, so that a response meant for another
   * member, or for this member before a restart, is not mistaken for the current one.
   */
  #requestId: Uint8Array = new Uint8Array(8);
  #scheduled = false;

  constructor(options: LinearizableReadsOptions) {
    this.#options = options;
    new DataView(this.#requestId.buffer).setBigUint64(0, options.random64());
    this.#ready = new YieldingQueue(options.clock, (read) => read.ready());
    this.#rejected = new YieldingQueue(options.clock, ({ read, error }) => read.failed(error));
  }

  /**
   * Calls either `ready`, possibly synchronously, or `failed`. If `needsState` is false, waits only for the
   * quorum confirmation, not for apply.
   */
  add(ready: () => void, failed: (error: EtcdError) => void, needsState = true): void {
    const { node, machine, clock, leadership } = this.#options;
    if (leadership.isSoleVoterLeader) {
      if (needsState) machine.whenApplied(node.commitIndex, ready);
      else ready();
      return;
    }
    this.#waiting.push({ ready, failed, startMs: clock.monotonicMs(), needsState });
    this.#scheduleRequest();
  }

  /** Handles a ReadIndex response, which may be a duplicate or stale. */
  confirmed(index: RaftIndex, context: Uint8Array): void {
    const reads = this.#inFlight;
    if (reads.length === 0) return;
    if (compareBytes(context, this.#requestId) !== 0) {
      this.#options.metrics.readIndexesSlow.inc();
      return;
    }
    this.#inFlight = [];
    this.#ready.add(reads.filter(({ needsState }) => !needsState));
    const round = { reads: reads.filter(({ needsState }) => needsState) };
    this.#confirmed.add(round);
    this.#options.machine.whenApplied(index, () => {
      this.#confirmed.delete(round);
      this.#ready.add(round.reads);
    });
    this.#scheduleRequest();
  }

  /**
   * Resends the request in flight to the new leader. Pure leadership checks (`needsState` false) fail with
   * `notLeader`.
   */
  leaderChanged(): void {
    const leadershipChecks = [...this.#inFlight, ...this.#waiting].filter(({ needsState }) => !needsState);
    this.#rejected.add(leadershipChecks.map((read) => ({ read, error: errors.notLeader() })));
    this.#inFlight = this.#inFlight.filter(({ needsState }) => needsState);
    this.#waiting = this.#waiting.filter(({ needsState }) => needsState);
    if (this.#inFlight.length > 0) this.#send();
    else this.#scheduleRequest();
  }

  /** Resends an unanswered request and fails reads older than `timeoutMs`. */
  tick(timeoutMs: number): void {
    if (this.#inFlight.length + this.#waiting.length + this.#confirmed.size === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    const tooOld = (read: Read) => nowMs - read.startMs > timeoutMs;
    const expired = [...this.#inFlight, ...this.#waiting].filter(tooOld);
    this.#inFlight = this.#inFlight.filter((read) => !tooOld(read));
    this.#waiting = this.#waiting.filter((read) => !tooOld(read));
    for (const round of this.#confirmed) {
      const late = round.reads.filter(tooOld);
      if (late.length === 0) continue;
      for (const read of late) expired.push(read);
      round.reads = round.reads.filter((read) => !tooOld(read));
    }
    if (this.#inFlight.length > 0 && nowMs - this.#sentAtMs >= retryMs) this.#send();
    this.#scheduleRequest();
    if (expired.length > 0) this.#options.metrics.readIndexesSlow.inc();
    this.#rejected.add(expired.map((read) => ({ read, error: errors.timeout() })));
  }

  failAll(error: EtcdError): void {
    const reads = [...this.#ready.takeRemaining(), ...this.#inFlight, ...this.#waiting];
    for (const round of this.#confirmed) for (const read of round.reads.splice(0)) reads.push(read);
    this.#inFlight = [];
    this.#waiting = [];
    if (reads.length > 0) this.#options.metrics.readIndexesFailed.inc();
    this.#rejected.add(reads.map((read) => ({ read, error })));
  }

  #scheduleRequest(): void {
    if (this.#scheduled || this.#waiting.length === 0 || this.#inFlight.length > 0) return;
    this.#scheduled = true;
    this.#options.clock.nextIteration(() => {
      this.#scheduled = false;
      this.#startRequest();
    });
  }

  #startRequest(): void {
    if (this.#waiting.length === 0 || this.#inFlight.length > 0) return;
    this.#requestId = nextRequestId(this.#requestId);
    this.#inFlight = this.#waiting;
    this.#waiting = [];
    this.#send();
  }

  /**
   * Resending is safe: any response to this request is newer than the reads that wait for it. Without a
   * leader nothing is sent, and the reads wait until one is elected or they time out.
   */
  #send(): void {
    this.#sentAtMs = this.#options.clock.monotonicMs();
    this.#options.node.readIndex(this.#requestId);
    this.#options.loop.process();
  }
}

/** Returns the big-endian 64-bit number after `id`, in a new array: messages in flight still refer to the old one. */
function nextRequestId(id: Uint8Array): Uint8Array {
  const next = id.slice();
  for (let at = next.length - 1; at >= 0; at--) if (next[at]!++ !== 0xff) break;
  return next;
}
