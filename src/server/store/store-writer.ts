/**
 * Moves what was applied from the store's overlay to the backend, a generation at a time, and lets go of what is then no
 * longer needed: the log's old segments, and versions that were compacted. An answer never waits for any of this; only
 * proposals wait, when the overlay fills up (`admit`).
 */
import type { Backend, Generation } from "../../backend/backend.ts";
import { isStoreFull } from "../../backend/errors.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Entry } from "../../lib/raft-entry.ts";
import type { KeyValueStore } from "../../mvcc/types.ts";
import { WritePace } from "./write-pace.ts";

export interface StoreWriterLimits {
  /** A generation of this size is written at once. */
  readonly generationBytes: number;
  /** How long a smaller generation waits for more to come. Each one writes several pages, however little is in it. */
  readonly generationDelayMs: number;
  /** When the overlay has this size, proposals wait for the backend. */
  readonly overlayBytesMax: number;
}

export interface StoreWriterOptions {
  readonly store: KeyValueStore;
  readonly backend: Backend;
  readonly clock: Clock;
  readonly limits: StoreWriterLimits;
  /** A generation with so many entries is written at once: the log can only be trimmed behind it. */
  readonly entriesMax: number;
  /** Called before a generation is closed, and after entries were applied. */
  readonly note: () => void;
  /** The disk is full. Resolves when to try again; rejects when the server stops. Default: that is like any other failure. */
  readonly whenFull?: (error: Error) => Promise<void>;
  /** Called before so many bytes, about, are written. Undefined if they may be, or resolves when they may; rejects when the
   * server stops. */
  readonly beforeWrite?: (bytes: number) => Promise<void> | undefined;
  /** A generation could not be written, and no later one will be. */
  readonly onFatal: (error: Error) => void;
  /** The overlay is over its limit. */
  readonly onFull: () => void;
  /** The overlay has room again. */
  readonly onRoom: () => void;
  /** A generation is in the backend (readable, not yet surely on the disk). */
  readonly onWritten: (applied: RaftIndex) => void;
  /** How long a generation took to be written. */
  readonly onCommitTime: (seconds: number) => void;
}

interface HoldWaiter {
  readonly index: RaftIndex;
  readonly resolve: (release: () => void) => void;
  readonly reject: (error: Error) => void;
}

function nothingToRelease(): void {
  // Nothing is written any more, so nothing is held up.
}

export class StoreWriter {
  readonly #options: StoreWriterOptions;
  readonly #pace = new WritePace();
  #timer: Timer | undefined;
  #writing = false;
  #full = false;
  /** What a single large entry has brought into the overlay, such as a deletion of all keys. It comes on top of the limit, lest
   * everybody else waits until that is written. */
  #largeBytes = 0;
  /** The overlay's size when it was last looked at. */
  #seenBytes = 0;
  #stopped = false;
  /** Told when nothing is being written any more, and nothing will be. */
  #onHalted: (() => void) | undefined;
  #halted = false;
  /** Those who want the backend to stay as it is, once an index is in it. */
  #holdWaiters: HoldWaiter[] = [];
  #holds = 0;
  /** A generation could not be written, and nothing after it will be. */
  #failure: Error | undefined;

  constructor(options: StoreWriterOptions) {
    this.#options = options;
  }

  /** False while the overlay is over its limit. */
  get hasRoom(): boolean {
    return !this.#full;
  }

  /** How many of these entries, from the first on, may be proposed now. The others are to be asked for again soon. */
  admit(entries: readonly Entry[]): number {
    // Waiting for a writer that has failed would also block the entries that the server needs to report the failure.
    if (this.#failure) return entries.length;
    if (this.#full) return 0;
    const { store, limits, clock } = this.#options;
    const roomBytes = limits.overlayBytesMax + this.#largeBytes - store.overlayBytes;
    if (!this.#writing || roomBytes > limits.overlayBytesMax / 2) return entries.length;
    return this.#pace.admit(entries, roomBytes, clock.monotonicMs());
  }

  /** To be called after entries were applied. */
  applied(): void {
    const { store, limits, clock } = this.#options;
    this.#options.note();
    const { overlayBytes } = store;
    const broughtBytes = overlayBytes - this.#seenBytes;
    this.#seenBytes = overlayBytes;
    if (broughtBytes > limits.overlayBytesMax / 4)
      this.#largeBytes = Math.max(this.#largeBytes, broughtBytes);
    if (!this.#full && overlayBytes > limits.overlayBytesMax + this.#largeBytes) {
      this.#full = true;
      this.#options.onFull();
    }
    if (this.#writing || this.#stopped) return;
    const isDue = overlayBytes >= Math.min(limits.generationBytes, limits.overlayBytesMax);
    if (isDue || this.#isAwaited()) this.#write();
    else this.#timer ??= clock.after(limits.generationDelayMs, () => this.#write());
  }

  /** Whether somebody waits for the generation: who holds the backend, a compaction, or the log that is to be trimmed. */
  #isAwaited(): boolean {
    const { store, backend, entriesMax } = this.#options;
    const { appliedIndex, compactRevision } = backend.position;
    return (
      this.#holdWaiters.length > 0 ||
      store.compactRevision > compactRevision ||
      store.position.appliedIndex - appliedIndex >= entriesMax
    );
  }

  /** Resolves when all that is applied now is in the backend. Rejects when it cannot be written. */
  async flush(): Promise<void> {
    const release = await this.hold();
    release();
  }

  /**
   * Resolves when all that is applied now is in the backend and nothing is being written; nothing will be until what it
   * gives is called. Proposals wait meanwhile if the overlay gets full, so it should be soon. Rejects when it cannot be
   * written.
   */
  hold(): Promise<() => void> {
    if (this.#failure) return Promise.reject(this.#failure);
    if (this.#halted) return Promise.resolve(nothingToRelease);
    return new Promise((resolve, reject) => {
      this.#holdWaiters.push({ index: this.#options.store.position.appliedIndex, resolve, reject });
      if (!this.#writing) this.#write();
    });
  }

  /** Writes what is there, then nothing more. A failure to do so is told as any other, and no reason not to end: after a
   * start all of it is in the log. */
  async stop(): Promise<void> {
    await this.flush().catch(() => {});
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Writes nothing more, whatever was applied; resolves when nothing is being written. */
  halt(): Promise<void> {
    this.#stopped = true;
    this.#halted = true;
    this.#timer?.cancel();
    for (const { resolve } of this.#holdWaiters.splice(0)) resolve(nothingToRelease);
    if (!this.#writing || this.#failure) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onHalted = resolve;
    });
  }

  #grantHolds(): void {
    const { appliedIndex } = this.#options.backend.position;
    const granted = this.#holdWaiters.filter(({ index }) => index <= appliedIndex);
    this.#holdWaiters = this.#holdWaiters.filter(({ index }) => index > appliedIndex);
    for (const { resolve } of granted) {
      this.#holds++;
      let released = false;
      resolve(() => {
        if (released) return;
        released = true;
        this.#holds--;
        if (this.#holds === 0 && !this.#writing) this.#write();
      });
    }
  }

  #write(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#halted || this.#failure) return;
    this.#grantHolds();
    if (this.#holds > 0) return;
    const { store } = this.#options;
    if (store.writeInProgress) return; // `applied` is called when it has ended
    this.#options.note();
    const generation = store.seal();
    if (!generation) return;
    this.#writing = true;
    this.#pace.begin(store.overlayBytes, this.#options.clock.monotonicMs());
    this.#writeOnceThereIsRoom(generation).then(
      () => this.#written(generation.appliedIndex),
      (error: unknown) => this.#failed(error instanceof Error ? error : new Error(String(error))),
    );
  }

  async #writeOnceThereIsRoom(generation: Generation): Promise<void> {
    const { backend, clock, onCommitTime, whenFull, beforeWrite, store } = this.#options;
    for (;;) {
      const mayWrite = beforeWrite?.(store.overlayBytes);
      if (mayWrite) await mayWrite;
      const startMs = clock.monotonicMs();
      try {
        await backend.write(generation);
        onCommitTime((clock.monotonicMs() - startMs) / 1000);
        return;
      } catch (error) {
        // Nothing of the generation is in the store then.
        if (!isStoreFull(error) || !whenFull) throw error;
        await whenFull(error);
      }
    }
  }

  #failed(error: Error): void {
    this.#failure = error;
    for (const { reject } of this.#holdWaiters.splice(0)) reject(error);
    this.#onHalted?.();
    this.#options.onFatal(error);
  }

  #written(applied: RaftIndex): void {
    const { store, limits, onWritten, onRoom, clock } = this.#options;
    this.#writing = false;
    this.#pace.end(clock.monotonicMs());
    store.dropSealed();
    this.#seenBytes = store.overlayBytes;
    if (this.#halted) {
      this.#onHalted?.();
      return;
    }
    onWritten(applied);
    if (store.overlayBytes <= limits.overlayBytesMax / 2) {
      this.#largeBytes = 0;
      if (this.#full) onRoom();
      this.#full = false;
    }
    if (this.#full || this.#holdWaiters.length > 0) this.#write();
    else if (store.overlayBytes > 0) this.applied();
  }
}
