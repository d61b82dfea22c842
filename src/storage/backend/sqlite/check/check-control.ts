/** Lets the main thread follow and abort a check, which blocks the thread that runs it. */
import type { CheckResult } from "../../backend.ts";

/** Why a store is checked before it is opened. */
export type CheckReason = "reboot" | "copy" | "suspected corruption";

/** A check that must run before a store opens. */
export interface PendingCheck {
  /** The path of the database. */
  readonly file: string;
  readonly reason: CheckReason;
  readonly control: Pick<CheckControl, "reads" | "percent">;
  /**
   * Checks and opens the store. Resolves with undefined if the check has become unnecessary.
   * @throws like `openSqliteBackend`, or the signal's reason. Nothing has been recorded then.
   */
  run(signal?: AbortSignal): Promise<CheckResult | undefined>;
}

/** Must call `check.run` once and pass on its error, or reject without calling it. */
export type WatchCheck = (check: PendingCheck) => Promise<unknown>;

export class CheckAborted extends Error {}

const Slot = { reads: 0, percent: 1, isAborted: 2 } as const;

export class CheckControl {
  /** Both threads construct their `CheckControl` from this. */
  readonly memory: SharedArrayBuffer;
  readonly #slots: Uint32Array;

  constructor(memory = new SharedArrayBuffer(3 * Uint32Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#slots = new Uint32Array(memory);
  }

  /** The number of reads so far. It rises for as long as the check advances. */
  get reads(): number {
    return Atomics.load(this.#slots, Slot.reads);
  }

  /** An estimate. It starts again if a finding must be confirmed. */
  get percent(): number {
    return Atomics.load(this.#slots, Slot.percent);
  }

  get isAborted(): boolean {
    return Atomics.load(this.#slots, Slot.isAborted) !== 0;
  }

  /** Ends the check at its next read. */
  abort(): void {
    Atomics.store(this.#slots, Slot.isAborted, 1);
  }

  /** Runs `wait`, and aborts the check if `signal` is or becomes aborted meanwhile. */
  abortOn<T>(signal: AbortSignal | undefined, wait: () => Promise<T>): Promise<T> {
    const abort = () => this.abort();
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    return wait().finally(() => signal?.removeEventListener("abort", abort));
  }

  /** @see CheckObserver.onRead */
  readonly onRead = (): void => {
    if (this.isAborted) throw new CheckAborted("the check was aborted");
    Atomics.add(this.#slots, Slot.reads, 1);
  };

  /** @see OnCheckProgress */
  readonly onProgress = (_phase: string, done: number, total: number): void => {
    Atomics.store(this.#slots, Slot.percent, total === 0 ? 0 : Math.floor((100 * done) / total));
  };
}
