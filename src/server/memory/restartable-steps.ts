/** The steps of a read that has sent nothing yet, and so can give its memory back without failing. */

import type { DiskSteps, Pause } from "../../lib/steps.ts";

/** The part of a `ReadReservation` that heavy work uses. */
export interface HeldBytes {
  readonly bytes: number;
  /** What the caller will reserve as soon as the read is complete. */
  neededBytes: number;
  /** Whether the read waits for the send budget. */
  readonly isPaused: boolean;
  /** While set, other reads need not wait for this one. */
  isIdle: boolean;
  add(bytes: number): void;
}

export class RestartableSteps<T> {
  readonly held: HeldBytes;
  /** What the read held when it was dropped. 0 once it has started again. */
  droppedBytes = 0;
  /** How often it has given way although it had the turn. */
  retreats = 0;
  readonly #start: () => DiskSteps<T>;
  readonly #requestBytes: number;
  #steps: DiskSteps<T> | undefined = undefined;

  constructor(start: () => DiskSteps<T>, held: HeldBytes) {
    this.held = held;
    this.#start = start;
    this.#requestBytes = held.bytes;
  }

  next(): IteratorResult<Pause, T> {
    this.droppedBytes = 0;
    this.#steps ??= this.#start();
    return this.#steps.next();
  }

  return(value: T): void {
    this.#steps?.return(value);
    this.#steps = undefined;
  }

  /**
   * Discards the partial result. The next step is the first again. The bytes stay charged until `uncharge`:
   * the send budget would otherwise resume the read at once, only to pause it at the same point.
   */
  drop(): void {
    const bytes = this.held.bytes - this.#requestBytes;
    if (bytes <= 0) return;

    this.return(undefined as T);
    this.droppedBytes = bytes;
  }

  /** Call once between `drop` and the next step. */
  uncharge(): void {
    this.held.neededBytes = 0;
    this.held.add(-this.droppedBytes);
  }
}
