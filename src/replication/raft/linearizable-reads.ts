/**
 * Linearizable reads. A read may be served once this member has applied every entry that was committed when
 * the read arrived. A leader that is the only voter uses its own commit index. Otherwise the member starts a
 * round: a ReadIndex request, which a quorum confirms. Rounds are numbered and may overlap. The response to a
 * round serves all reads that arrived before that round started, and no others.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { YieldingQueue } from "../../lib/yielding-queue.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { RaftLeadership } from "./leadership.ts";
import type { RaftLoop } from "./raft-loop.ts";

/** While reads are unconfirmed, a round starts at least this often, because messages can be lost. */
const retryMs = 500;
/** The minimum time between overlapping rounds. Where a round takes less, reads share the next one. */
const overlapMs = 2;
/** With this many rounds in flight, only a retry or a new leader starts another. */
const roundsInFlightMax = 16;

const requestIdBytes = 8;
/** Converts request IDs, which are big-endian and wrap around. */
const scratch = new DataView(new ArrayBuffer(requestIdBytes));
const scratchBytes = new Uint8Array(scratch.buffer);

interface Read {
  readonly ready: () => void;
  readonly failed: (error: EtcdError) => void;
  readonly startMs: number;
  /** If false, the read waits only for the quorum confirmation, not for apply. */
  readonly needsState: boolean;
  /** The first round that starts after the read has arrived. */
  readonly firstRound: number;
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
  /** Reads without a read index, in order of arrival. */
  #unconfirmed: Read[] = [];
  /** The number of the latest round. The first is 1. */
  #round = 0;
  #roundStartMs = 0;
  /**
   * Reads whose read index is confirmed but not yet applied. With a stalled disk, that can take a long time.
   */
  readonly #confirmed = new Set<{ reads: Read[] }>();
  /** Callbacks are run through yielding queues, because very many reads may complete or fail at once. */
  readonly #ready: YieldingQueue<Read>;
  readonly #rejected: YieldingQueue<{ readonly read: Read; readonly error: EtcdError }>;
  /**
   * A request's ID is this random value plus the number of its round, so that a response meant for another
   * member, or for this member before a restart, matches no round.
   */
  readonly #requestIdBase: bigint;
  #isScheduled = false;
  #isOverlapScheduled = false;

  constructor(options: LinearizableReadsOptions) {
    this.#options = options;
    this.#requestIdBase = options.random64();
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

    const firstRound = this.#round + 1;
    this.#unconfirmed.push({ ready, failed, startMs: clock.monotonicMs(), needsState, firstRound });
    this.#scheduleRound();
  }

  /** Handles a ReadIndex response. Responses may be lost, repeated or reordered. */
  confirmed(index: RaftIndex, context: Uint8Array): void {
    const unconfirmed = this.#unconfirmed;
    if (unconfirmed.length === 0) return;

    const round = this.#roundOf(context);
    const count = unconfirmed.findLastIndex(({ firstRound }) => firstRound <= round) + 1;
    if (count === 0) {
      this.#options.metrics.readIndexesSlow.inc();
      return;
    }

    const reads = unconfirmed.splice(0, count);
    this.#ready.add(reads.filter(({ needsState }) => !needsState));
    const group = { reads: reads.filter(({ needsState }) => needsState) };
    this.#confirmed.add(group);
    this.#options.machine.whenApplied(index, () => {
      this.#confirmed.delete(group);
      this.#ready.add(group.reads);
    });
    this.#scheduleRound();
  }

  /**
   * Call when the leader is replaced or lost. Leadership checks (`needsState` false) fail with `notLeader`,
   * and the other reads get a new round.
   */
  leaderChanged(): void {
    const leadershipChecks = this.#unconfirmed.filter(({ needsState }) => !needsState);
    this.#unconfirmed = this.#unconfirmed.filter(({ needsState }) => needsState);
    this.#rejected.add(leadershipChecks.map((read) => ({ read, error: errors.notLeader() })));

    if (this.#roundsInFlight > 0) this.#startRound();
    else this.#scheduleRound();
  }

  /** Retries if no round has had a response, and fails reads older than `timeoutMs`. */
  tick(timeoutMs: number): void {
    if (this.#unconfirmed.length + this.#confirmed.size === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    const tooOld = (read: Read) => nowMs - read.startMs > timeoutMs;
    const expired = this.#unconfirmed.filter(tooOld);
    this.#unconfirmed = this.#unconfirmed.filter((read) => !tooOld(read));
    for (const group of this.#confirmed) {
      const late = group.reads.filter(tooOld);
      if (late.length === 0) continue;
      for (const read of late) expired.push(read);
      group.reads = group.reads.filter((read) => !tooOld(read));
    }
    if (this.#roundsInFlight > 0 && nowMs - this.#roundStartMs >= retryMs) this.#startRound();
    this.#scheduleRound();
    if (expired.length > 0) this.#options.metrics.readIndexesSlow.inc();
    this.#rejected.add(expired.map((read) => ({ read, error: errors.timeout() })));
  }

  failAll(error: EtcdError): void {
    const reads = [...this.#ready.takeRemaining(), ...this.#unconfirmed];
    for (const group of this.#confirmed) for (const read of group.reads.splice(0)) reads.push(read);
    this.#unconfirmed = [];
    if (reads.length > 0) this.#options.metrics.readIndexesFailed.inc();
    this.#rejected.add(reads.map((read) => ({ read, error })));
  }

  /** The number of started rounds whose response would confirm a read. */
  get #roundsInFlight(): number {
    const oldest = this.#unconfirmed[0];
    return oldest === undefined ? 0 : this.#round + 1 - oldest.firstRound;
  }

  /** Whether a read has arrived since the latest round started, and the limit allows another. */
  get #needsRound(): boolean {
    const latest = this.#unconfirmed.at(-1);
    const hasNewRead = latest !== undefined && latest.firstRound > this.#round;
    return hasNewRead && this.#roundsInFlight < roundsInFlightMax;
  }

  /** Defers the round to the next event-loop iteration, so that the reads of this one share it. */
  #scheduleRound(): void {
    if (this.#isScheduled || !this.#needsRound) return;

    this.#isScheduled = true;
    this.#options.clock.nextIteration(() => {
      this.#isScheduled = false;
      this.#startRoundWhenDue();
    });
  }

  #startRoundWhenDue(): void {
    if (!this.#needsRound) return;

    const { clock } = this.#options;
    const delayMs = this.#roundStartMs + overlapMs - clock.monotonicMs();
    if (this.#roundsInFlight === 0 || delayMs <= 0) {
      this.#startRound();
      return;
    }
    if (this.#isOverlapScheduled) return;

    this.#isOverlapScheduled = true;
    clock.after(delayMs, () => {
      this.#isOverlapScheduled = false;
      // The time is not checked again: a clock that is coarser than the timer may not have advanced.
      if (this.#needsRound) this.#startRound();
    });
  }

  /**
   * A retry is also a new round, with a new ID. etcd 3.5 and 3.6 identify their heartbeats by the ID, so
   * a late response to the first heartbeat would confirm every request that precedes the repeated one.
   * Without a leader nothing is sent, and the reads wait until one is elected or they time out.
   */
  #startRound(): void {
    const { node, clock, loop } = this.#options;
    this.#round++;
    this.#roundStartMs = clock.monotonicMs();

    scratch.setBigUint64(0, this.#requestIdBase + BigInt(this.#round));
    node.readIndex(scratchBytes.slice());
    loop.process();
  }

  /** Returns the round that a response belongs to, or 0 if this process has not started it. */
  #roundOf(requestId: Uint8Array): number {
    if (requestId.length !== requestIdBytes) return 0;

    scratchBytes.set(requestId);
    const round = Number(BigInt.asUintN(64, scratch.getBigUint64(0) - this.#requestIdBase));
    return round <= this.#round ? round : 0;
  }
}
