/** Applies the ceiling between the steps of work that may fail. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import { smallReadBytes } from "../../transport/admission/read-reservation.ts";
import type { Sender } from "../sender.ts";
import type { Growth, MemoryCeiling } from "./ceiling.ts";
import type { MemoryWaits, Wait } from "./memory-waits.ts";
import { RestartableSteps } from "./restartable-steps.ts";

/** A dropped read starts again once it has room for what it held and this fraction of the limit. */
const restartRoomFraction = 1 / 8;
/** But no response needs more than this fraction. */
const restartFractionMax = 3 / 8;
/** After that many, a read keeps its memory until it fits or fails. */
const retreatsMax = 3;

/** Any step may read the largest value, so a read that is known to be large asks before its first. */
const firstStep: Growth = { bytes: 0, isSmall: false, ownBytes: 0, othersBytes: 0 };

/** Returns undefined while the steps may continue at any use of memory. */
export type GrowthOf = () => Growth | undefined;

export class StepLimiter {
  readonly #ceiling: MemoryCeiling;
  readonly #waits: MemoryWaits;

  constructor(ceiling: MemoryCeiling, waits: MemoryWaits) {
    this.#ceiling = ceiling;
    this.#waits = waits;
  }

  /** @throws EtcdError `tooManyRequests` if memory stays short. */
  *limit<T>(sender: Sender, steps: DiskSteps<T> | RestartableSteps<T>, growthOf: GrowthOf): DiskSteps<T> {
    const restartable = steps instanceof RestartableSteps ? steps : undefined;
    try {
      for (;;) {
        if (sender.cancelled) throw errors.contextCanceled();

        const growth = growthOf();
        const isDropped = restartable !== undefined && restartable.droppedBytes > 0;
        if (isDropped || (growth !== undefined && !this.#admits(growth))) {
          yield* this.#waitToContinue(sender, growthOf, restartable);
        }

        const step = steps.next();
        if (step.done) return step.value;

        this.#track(restartable);
        yield step.value;
      }
    } finally {
      if (restartable !== undefined) this.#waits.partialReads.delete(restartable);
      steps.return(undefined as T);
    }
  }

  *#waitToContinue(
    sender: Sender,
    growthOf: GrowthOf,
    read: RestartableSteps<unknown> | undefined,
  ): DiskSteps<void> {
    for (let growth = growthOf(); growth !== undefined && !read?.droppedBytes; growth = growthOf()) {
      const refused = growth;
      yield* this.#pause(sender, () => growthOf() ?? refused, read);

      // Other work may have taken the memory before these steps run again. A reservation asks for itself.
      const current = growthOf();
      if (current === undefined || current.bytes > 0 || this.#admits(current)) break;
    }
    if (read === undefined) this.#waits.clearDeadline(sender);
    else if (read.droppedBytes > 0) yield* this.#waitForRestart(sender, read);
  }

  /**
   * The send budget may pause a read before it has asked for the first time. Many can start in one iteration,
   * and each may then hold the largest value.
   */
  #track(read: RestartableSteps<unknown> | undefined): void {
    const { partialReads } = this.#waits;
    if (read === undefined || read.held.bytes <= smallReadBytes || partialReads.has(read)) return;

    if (this.#ceiling.blocksSmall) this.#waits.dropPausedReads();
    partialReads.add(read);
  }

  #admits(growth: Growth): boolean {
    if (!this.#ceiling.fits(growth)) return false;

    if (!growth.isSmall) this.#waits.progressed();
    return true;
  }

  *#pause(
    sender: Sender,
    growth: () => Growth,
    read: RestartableSteps<unknown> | undefined,
  ): DiskSteps<void> {
    let failure: EtcdError | undefined;
    const { promise, resolve } = Promise.withResolvers<void>();
    const fail = (error: EtcdError): void => {
      failure = error;
      resolve();
    };
    const retreat = (): void => {
      read!.retreats++;
      read!.drop();
      resolve();
    };

    const mayRetreat = read !== undefined && read.retreats < retreatsMax;
    this.#waits.add({ sender, growth, resume: resolve, fail, retreat: mayRetreat ? retreat : undefined });
    yield promise;
    if (failure !== undefined) throw failure;
  }

  /** What a read will need is unknown, so it starts again even if the room for that never comes. */
  *#waitForRestart(sender: Sender, read: RestartableSteps<unknown>): DiskSteps<void> {
    const { droppedBytes, held } = read;
    const { limitBytes } = this.#ceiling;
    const bytes = Math.min(droppedBytes + limitBytes * restartRoomFraction, limitBytes * restartFractionMax);
    const growth: Wait["growth"] = () => ({ ...firstStep, bytes });

    read.uncharge();
    held.isIdle = true;
    yield new Promise<void>((resolve) => {
      // The send budget might never resume a read that is idle.
      const resume = (): void => {
        held.isIdle = false;
        resolve();
      };
      this.#waits.add({ sender, growth, resume, fail: undefined });
    });

    while (!this.#ceiling.fits(firstStep)) yield* this.#pause(sender, () => firstStep, undefined);
  }
}
