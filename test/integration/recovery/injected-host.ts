/** Replaces parts of the clock and the disk that the members in this thread use. */
import { basename } from "node:path";
import { names } from "../../../src/datadir/layout.ts";
import type { Timer } from "../../../src/lib/clock.ts";
import { nodeDisk } from "../../../src/runtime/disk/disk.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";

interface PendingTimer {
  readonly dueMs: number;
  fire(): void;
}

/** Lets a test advance `systemClock`, which also keeps running, until this object is disposed of. */
export class SkippingClock implements Disposable {
  readonly #real = { monotonicMs: systemClock.monotonicMs, after: systemClock.after };
  readonly #timers = new Set<PendingTimer>();
  #skippedMs = 0;

  constructor() {
    systemClock.monotonicMs = () => this.#real.monotonicMs() + this.#skippedMs;
    systemClock.after = (delayMs, callback) => this.#after(delayMs, callback);
  }

  #after(delayMs: number, callback: () => void): Timer {
    const cancel = () => {
      realTimer.cancel();
      this.#timers.delete(pending);
    };
    const fire = () => {
      cancel();
      callback();
    };

    const pending = { dueMs: systemClock.monotonicMs() + delayMs, fire };
    const realTimer = this.#real.after(delayMs, fire);
    this.#timers.add(pending);
    return { cancel };
  }

  /** Advances the clock, and fires the timers that are then due. */
  skip(durationMs: number): void {
    this.#skippedMs += durationMs;

    const nowMs = systemClock.monotonicMs();
    const due = [...this.#timers].filter(({ dueMs }) => dueMs <= nowMs);
    for (const timer of due.sort((a, b) => a.dueMs - b.dueMs)) {
      const isCancelled = !this.#timers.has(timer);
      if (!isCancelled) timer.fire();
    }
  }

  [Symbol.dispose](): void {
    Object.assign(systemClock, this.#real);
  }
}

/** Counts the new databases that repairs complete, until this object is disposed of. */
export class StagedCopies implements Disposable {
  count = 0;
  readonly #syncDir = nodeDisk.syncDir;

  constructor() {
    nodeDisk.syncDir = (dir) => {
      if (basename(dir) === names.repairing) this.count++;
      return this.#syncDir(dir);
    };
  }

  [Symbol.dispose](): void {
    nodeDisk.syncDir = this.#syncDir;
  }
}

const readErrorOf = (path: string): Error =>
  Object.assign(new Error("EIO: i/o error, read"), { code: "EIO", errno: -5, syscall: "read", path });

/** Long enough for several scans of a small WAL that follow each other without a delay. */
const burstMs = 100;

/**
 * Makes reads of the WAL fail with EIO for a short time, until this object is disposed of. A scan is one
 * opening of a segment. The scan that starts the burst fails completely, however slow the host is.
 */
export class ReadErrorBurst implements Disposable {
  /** The number of scans so far. */
  scans = 0;
  readonly #open = nodeDisk.open;
  #endMs = 0;

  /**
   * @param firstScan The scan that starts the burst, counted from 1.
   * @param isArmed Scans count only while it returns true.
   */
  constructor(firstScan: number, isArmed = () => true) {
    nodeDisk.open = async (path, mode) => {
      const file = await this.#open(path, mode);
      if (!path.endsWith(".wal") || mode === "create" || !isArmed()) return file;

      this.scans++;
      const startsBurst = this.scans === firstScan;
      if (startsBurst) this.#endMs = performance.now() + burstMs;

      const read = file.read.bind(file);
      file.read = (into, position) => {
        const fails = startsBurst || performance.now() < this.#endMs;
        return fails ? Promise.reject(readErrorOf(path)) : read(into, position);
      };
      return file;
    };
  }

  [Symbol.dispose](): void {
    nodeDisk.open = this.#open;
  }
}
