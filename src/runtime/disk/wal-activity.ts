/** The time of the last sync of a Raft WAL, for the background writers of all threads. */
export class WalActivity {
  /** Pass this to the constructor in another thread. */
  readonly memory: SharedArrayBuffer;
  /** Wall-clock time, because each thread's monotonic clock has its own origin. */
  readonly #syncedAtMs: Float64Array;

  constructor(memory = new SharedArrayBuffer(8)) {
    this.memory = memory;
    this.#syncedAtMs = new Float64Array(memory);
  }

  /** The time since the last sync. After a step of the clock, the WAL seems idle until its next sync. */
  get idleMs(): number {
    return Math.abs(Date.now() - this.#syncedAtMs[0]!);
  }

  recordSync(): void {
    this.#syncedAtMs[0] = Date.now();
  }
}

/** Covers all members that this thread runs, because they may share a disk. */
export const walActivity = new WalActivity();
