/**
 * Keeps the requests that hold much more memory than their messages within the memory limit. Work that may
 * fail asks between its steps, and work that must complete reserves first. See DESIGN.md.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { formatMebibytes } from "../../config/memory-budget.ts";
import type { Clock } from "../../lib/clock.ts";
import { KiB, MiB } from "../../lib/scales.ts";
import { sleep } from "../../lib/sleep.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import { smallReadBytes } from "../../transport/admission/read-reservation.ts";
import type { Sender } from "../sender.ts";
import { type Growth, MemoryCeiling, type MemoryOwner, type MemorySettings } from "./ceiling.ts";
import { JobQueue, type Turn } from "./job-queue.ts";
import { MemoryWaits, retryMs } from "./memory-waits.ts";
import { type HeldBytes, RestartableSteps } from "./restartable-steps.ts";
import { type GrowthOf, StepLimiter } from "./step-limiter.ts";

/** Work up to this size does not wait for larger work. */
export const smallWorkBytesMax = MiB;
/** A write's response of this size takes no more memory than the call that it completes. */
export const lightResponseBytesMax = 4 * KiB;
/** The estimate for a job of unknown size: a few pages of rows, or the largest value and its copies. */
const unknownJobBytes = 8 * MiB;
/** How long apply waits for local work to free the memory that a committed entry needs. */
const applyWaitMsMax = 1_000;
/** How long the writer thread waits for the encoding of a response. Other writes may wait with it. */
const writerWaitMsMax = 2_000;

const unlimited: MemorySettings = {
  limitBytes: Number.POSITIVE_INFINITY,
  systemBytes: Number.POSITIVE_INFINITY,
};

const noOwner: MemoryOwner = {
  unwrittenBytes: () => 0,
  hasPeers: () => false,
  exceedsStateLimit: () => false,
  releaseCaches() {},
  postponeWriter: () => () => {},
};

export interface JobOptions {
  /** What the job allocates before it can ask again. Without it, the job must ask from its first step on. */
  readonly bytes?: number;
  /** Jobs of one kind take turns. Default: the method of the call. */
  readonly kind?: string;
  /** @see Job.timeoutMs */
  readonly timeoutMs?: number;
}

/** Ends a job. Idempotent. `hasProgressed` is false if the log has not completed its request. */
export type EndJob = (hasProgressed?: boolean) => void;

type ReadSize = Pick<HeldBytes, "bytes" | "neededBytes">;
type Failed = (error: EtcdError) => void;
type WorkClock = Pick<Clock, "monotonicMs" | "after" | "nextIteration">;

export class HeavyWork {
  readonly #clock: WorkClock;
  readonly #owner: MemoryOwner;
  readonly #ceiling: MemoryCeiling;
  readonly #waits: MemoryWaits;
  readonly #queue: JobQueue;
  readonly #limiter: StepLimiter;
  /** The estimate of the started job of each call that has one. */
  readonly #jobBytes = new Map<Sender, number>();
  /** When a large read last asked for memory. */
  #largeReadMs = Number.NEGATIVE_INFINITY;

  constructor(clock: WorkClock, settings = unlimited, owner = noOwner) {
    this.#clock = clock;
    this.#owner = owner;
    this.#ceiling = new MemoryCeiling(settings, clock, owner);
    this.#waits = new MemoryWaits(this.#ceiling, clock);
    this.#limiter = new StepLimiter(this.#ceiling, this.#waits);
    this.#queue = new JobQueue(this.#ceiling, clock);
  }

  /** The number of calls that have failed for lack of memory. */
  get rejections(): number {
    return this.#waits.rejections;
  }

  /** Describes a member whose state alone exceeds the ceiling. Call it every few seconds. */
  problem(): string | undefined {
    this.#waits.measureState();
    const { isStateAboveCeiling, stateBytes, limitBytes } = this.#ceiling;
    if (!isStateAboveCeiling) return undefined;

    return `uses ${formatMebibytes(stateBytes)} of its memory limit of ${formatMebibytes(limitBytes)} without any large request`;
  }

  /**
   * Calls `run`, possibly at once, when the job has its turn and its memory, and otherwise `failed`. The job
   * also ends when its call is cancelled.
   */
  start(sender: Sender, options: JobOptions, run: (end: EndJob) => void, failed: Failed): void {
    const bytes = options.bytes ?? unknownJobBytes;
    const isSmall = bytes <= smallWorkBytesMax;

    const onTurn = (turn: Turn): void => {
      let isOver = false;
      const end: EndJob = (hasProgressed = true) => {
        if (isOver) return;
        isOver = true;
        if (this.#jobBytes.delete(sender) && !isSmall) this.#waits.progressed();
        turn.end(hasProgressed);
      };
      sender.onCancel(() => end());

      this.#waits.add({
        sender,
        growth: () => {
          // The earlier jobs of the lane may not have allocated their memory yet.
          const neededBytes = turn.laneBytes() + (options.bytes ?? 0);
          return this.#growthOf(sender, neededBytes, 0, isSmall || neededBytes === 0);
        },
        resume: () => {
          if (isOver) return failed(errors.contextCanceled());

          turn.start();
          this.#jobBytes.set(sender, bytes);
          if (!isSmall) this.#waits.progressed();
          run(end);
        },
        fail(error) {
          end();
          failed(error);
        },
      });
    };
    const { kind = sender.path, timeoutMs } = options;
    this.#queue.add(kind, { sender, bytes, isSmall, timeoutMs, onTurn, fail: failed });
  }

  /** Promise version of `start`. The job lasts until `work` settles. */
  async run<T>(sender: Sender, work: () => Promise<T>, options: JobOptions = {}): Promise<T> {
    const end = await new Promise<EndJob>((resolve, reject) => this.start(sender, options, resolve, reject));
    try {
      return await work();
    } finally {
      end();
    }
  }

  /**
   * Runs the steps of a job, and pauses them while memory is short.
   * @throws EtcdError `tooManyRequests` if it stays short.
   */
  steps<T>(sender: Sender, steps: DiskSteps<T>): DiskSteps<T> {
    return this.#limiter.limit(sender, steps, () => this.#growthOf(sender, 0, 0, true));
  }

  /** Like `steps`, for a read that reports what it holds. The send budget gives those their turns. */
  read<T>(sender: Sender, steps: DiskSteps<T>, held: ReadSize): DiskSteps<T> {
    return this.#limiter.limit(sender, steps, this.#growthOfRead(sender, held));
  }

  /** Like `read`, but the read starts again if other work needs its memory. */
  restartableRead<T>(sender: Sender, start: () => DiskSteps<T>, held: HeldBytes): DiskSteps<T> {
    return this.#limiter.limit(sender, new RestartableSteps(start, held), this.#growthOfRead(sender, held));
  }

  #growthOfRead(sender: Sender, held: ReadSize): GrowthOf {
    return () => {
      const bytes = Math.max(held.bytes, held.neededBytes);
      const isLight = bytes <= smallReadBytes && !this.#jobBytes.has(sender);
      if (isLight) return undefined;

      const isSmall = bytes <= smallWorkBytesMax;
      if (!isSmall) this.#largeReadMs = this.#clock.monotonicMs();
      return this.#growthOf(sender, held.neededBytes, held.bytes, isSmall);
    };
  }

  /**
   * For work that can neither wait nor fail once it has begun. Calls `run`, possibly at once, when `bytes`
   * fit, and keeps them free of all other heavy work until it calls `release`. Otherwise calls `failed`.
   */
  reserve(sender: Sender, bytes: number, run: (release: () => void) => void, failed: Failed): void {
    const resume = () => run(this.hold(bytes));
    const growth = () => this.#growthOf(sender, bytes, 0, bytes <= smallWorkBytesMax);
    if (bytes === 0) resume();
    else this.#waits.add({ sender, growth, resume, fail: failed });
  }

  /**
   * Runs the `steps` that apply a committed entry of another member, and allocate `bytes`. Local reads pause,
   * or start again, to make room for them. They wait only briefly for that.
   */
  *applying(bytes: number, steps: DiskSteps<void>): DiskSteps<void> {
    const release = this.hold(bytes);
    try {
      // Only a large read, or its response, frees much memory without apply.
      const endMs = Math.min(this.#clock.monotonicMs(), this.#largeReadMs) + applyWaitMsMax;
      while (this.#ceiling.staysCritical() && this.#clock.monotonicMs() < endMs) {
        yield sleep(this.#clock, retryMs);
      }
      yield* steps;
    } finally {
      release();
    }
  }

  /**
   * For an applied write whose response holds much memory, and whose changes take the writer thread `bytes`.
   * If both do not fit, the writer waits until the returned function is called.
   */
  beforeWriter(bytes: number): () => void {
    const usedBytes = this.#ceiling.measure();
    const fits = usedBytes === undefined || bytes <= smallWorkBytesMax || this.#ceiling.mayFit(bytes);
    return fits ? () => {} : this.#owner.postponeWriter(writerWaitMsMax);
  }

  /** Reserves `bytes` whether or not they fit, and returns an idempotent function that releases them. */
  hold(bytes: number): () => void {
    const count = (change: 1 | -1): void => {
      this.#ceiling.reservedBytes += change * bytes;
      if (bytes <= smallWorkBytesMax) return;

      this.#waits.largeReservations += change;
      this.#waits.progressed();
    };
    count(1);

    let isReleased = false;
    return () => {
      if (!isReleased) count(-1);
      isReleased = true;
    };
  }

  #growthOf(sender: Sender, bytes: number, readBytes: number, isSmall: boolean): Growth {
    const jobBytes = this.#jobBytes.get(sender) ?? 0;
    const unreadBytes = sender.peer.sendBudget?.serverPendingBytes ?? 0;
    const othersBytes = this.#queue.startedBytes - jobBytes + unreadBytes;
    return { bytes, isSmall, ownBytes: jobBytes + readBytes, othersBytes };
  }
}
