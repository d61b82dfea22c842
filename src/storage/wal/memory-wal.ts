/**
 * A WAL that stores nothing, for `--storage-backend memory`. Like the real WAL, it runs callbacks
 * asynchronously and in order.
 */
import type { Clock } from "../../lib/clock.ts";
import type { Wal, WalBatch } from "./wal.ts";

export class MemoryWal implements Wal {
  readonly sizeBytes = 0;
  readonly #clock: Clock;
  #waiting: ((error?: Error) => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  save(_batch: WalBatch, done: (error?: Error) => void): void {
    if (this.#waiting.push(done) > 1) return;
    this.#clock.nextIteration(() => {
      const waiting = this.#waiting;
      this.#waiting = [];
      for (const callback of waiting) callback();
    });
  }

  release(): void {}

  async close(): Promise<void> {}
}
