/**
 * The `Wal` implementation. Batches are encoded into frames as they arrive, and one frame is written at a
 * time.
 */

import type { Entry, HardState, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { fail } from "../../lib/assert.ts";
import { toError } from "../../lib/caught.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { SegmentCursor } from "./entry-cursor.ts";
import { frameTargetBytes } from "./format.ts";
import { FrameBuffer } from "./frame-buffer.ts";
import { LiveReader } from "./live-reader.ts";
import { type LogState, sameHardState, snapshotReplacesLog } from "./log-state.ts";
import type { RecentEntries } from "./recent-entries.ts";
import { hardStateRecord, snapshotRecord } from "./records.ts";
import { removableSegments, removableWithHold, retainedCount } from "./release.ts";
import type { SegmentWriter } from "./segment-writer.ts";
import type { TermRuns } from "./term-runs.ts";
import type { LogHold, Wal, WalBatch } from "./wal.ts";

type Done = (error?: Error) => void;

/**
 * A change to the commit index alone is written with the next batch. If no batch arrives within this delay,
 * it is written by itself, so that an idle WAL has the current commit index (`--force-new-cluster` and
 * offline tools rely on this). After that, an idle WAL writes nothing.
 */
export const lazyWriteDelayMs = 5000;

/**
 * Maximum number of frame buffers pooled for reuse. In steady state, one is being filled while another is
 * written.
 */
const spareFramesMax = 2;

interface PendingFrame {
  readonly buffer: FrameBuffer;
  /** The log state before this frame. */
  before: LogState;
  callbacks: Done[];
}

export class GroupCommit implements Wal {
  readonly #writer: SegmentWriter;
  readonly #clock: Clock;
  /** The log state including all saved batches, durable or not. */
  #state: LogState;
  readonly #terms: TermRuns;
  #recent: RecentEntries | undefined;
  /**
   * Frames waiting to be written; the last is still being filled. The caller must bound their size (Raft
   * limits the entries in flight).
   */
  #queued: PendingFrame[] = [];
  #writing: PendingFrame | undefined;
  #started = false;
  #spare: PendingFrame[] = [];
  /** A deferred hard state that has not been added to a frame yet. */
  #lazyState: HardState | undefined;
  #lazyTimer: Timer | undefined;
  #failure: Error | undefined;
  #idleWaiters: (() => void)[] = [];
  #closed: Promise<void> | undefined;

  constructor(writer: SegmentWriter, clock: Clock, state: LogState, terms: TermRuns) {
    this.#writer = writer;
    this.#clock = clock;
    this.#state = state;
    this.#terms = terms;
  }

  get sizeBytes(): number {
    let total = this.#writer.sizeBytes + (this.#writing?.buffer.size ?? 0);
    for (const { buffer } of this.#queued) total += buffer.size;
    return total;
  }

  save(batch: WalBatch, done: Done): void {
    if (this.#failure !== undefined) {
      const failure = this.#failure;
      queueMicrotask(() => done(failure));
      return;
    }
    this.#validate(batch);
    const hardState = batch.hardState ?? this.#lazyState;
    if (!this.#needsSync(batch, hardState)) {
      if (batch.hardState !== undefined) this.#saveLater(batch.hardState);
      this.#afterPendingWrites(done);
      return;
    }
    let frame = this.#currentFrame();
    if (batch.snapshot !== undefined) this.#addSnapshot(frame, batch.snapshot);
    if (batch.entries.length > 0) frame = this.#addEntries(frame, batch.entries);
    if (hardState !== undefined) this.#addHardState(frame, hardState);
    frame.buffer.updateChecksum();
    frame.callbacks.push(done);
    this.#start();
  }

  release(index: RaftIndex, maxWals: number, ...holds: LogHold[]): void {
    if (this.#failure !== undefined) return;
    const { segments, segmentBytes } = this.#writer;
    const names = segments.map((segment) => segment.name);
    const removable = removableSegments(names, index, retainedCount(segments, maxWals, segmentBytes));
    this.#writer.removeOldest(
      Math.min(removable, ...holds.map((hold) => removableWithHold(segments, removable, hold))),
    );
  }

  released(): Promise<void> {
    return this.#writer.background;
  }

  limitSegments(bytes: number): void {
    this.#writer.limitSegments(bytes);
  }

  releaseMemory(): void {
    this.#spare = [];
    this.#recent?.releaseMemory();
  }

  openCursor(): SegmentCursor {
    return new SegmentCursor(this.#writer.files, this.#writer.segments);
  }

  openReader(after: RaftIndex, recent?: RecentEntries): Promise<LiveReader> {
    if (recent !== undefined) {
      // The previous buffer no longer receives entries, so it would not notice if its entries were
      // overwritten.
      this.#recent?.clear();
      this.#recent = recent;
    }
    return LiveReader.open(this.#writer.files, after);
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#writeLazyState();
    if (this.#started) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
    this.#failure ??= new Error("wal: the log is closed");
    await this.#writer.close();
  }

  /**
   * Throws before anything is written if the batch is inconsistent with the log. Such a batch is a bug and
   * would make the WAL unreadable at the next startup.
   */
  #validate({ entries, snapshot, hardState }: WalBatch): void {
    let last: number = this.#state.lastIndex;
    if (snapshot !== undefined && snapshotReplacesLog(snapshot, last, this.#terms)) last = snapshot.index;
    if (entries.length > 0) {
      const first = entries[0]!.index;
      if (!(first >= 1 && first <= last + 1)) fail(`wal: entry ${first} does not follow entry ${last}`);
      for (let i = 1; i < entries.length; i++) {
        const { index } = entries[i]!;
        if (index !== first + i) fail(`wal: entry ${index} does not follow entry ${first + i - 1}`);
      }
      last = first + entries.length - 1;
    }
    if (hardState !== undefined && hardState.commit > last) {
      fail(`wal: commit index ${hardState.commit} is beyond the last entry ${last}`);
    }
  }

  /** Whether the batch contains state that must be durable before it is acknowledged. */
  #needsSync({ entries, snapshot, mustSync }: WalBatch, hardState: HardState | undefined): boolean {
    if (entries.length > 0 || snapshot !== undefined) return true;
    const current = this.#state.hardState;
    if (hardState === undefined || sameHardState(current, hardState)) return false;
    return mustSync || hardState.term !== current?.term || hardState.vote !== current.vote;
  }

  /** Returns the frame to append to, which is never the one being written. */
  #currentFrame(): PendingFrame {
    const last = this.#queued.at(-1);
    if (last !== undefined && last.buffer.size < frameTargetBytes) return last;
    const next = this.#spare.pop() ?? { buffer: new FrameBuffer(), before: this.#state, callbacks: [] };
    next.before = this.#state;
    this.#queued.push(next);
    return next;
  }

  #addSnapshot(frame: PendingFrame, snapshot: SnapshotMetadata): void {
    const { index, term } = snapshot;
    frame.buffer.addRecord(snapshotRecord(snapshot));
    frame.buffer.updateChecksum();
    if (snapshotReplacesLog(snapshot, this.#state.lastIndex, this.#terms)) {
      this.#terms.set(index, term);
      this.#recent?.clear();
      this.#state = { ...this.#state, snapshot, lastIndex: index, lastTerm: term };
    } else {
      this.#state = { ...this.#state, snapshot };
    }
  }

  /** Returns the frame that contains the last entry. */
  #addEntries(frame: PendingFrame, entries: readonly Entry[]): PendingFrame {
    let { lastIndex, lastTerm } = this.#state;
    let firstIndex = entries[0]!.index;
    const finishRun = () => {
      const records = frame.buffer.updateChecksum();
      this.#recent?.add({ records, firstIndex, lastIndex });
    };
    for (const entry of entries) {
      if (frame.buffer.size >= frameTargetBytes) {
        finishRun();
        firstIndex = entry.index;
        this.#setLast(lastIndex, lastTerm);
        frame = this.#currentFrame();
      }
      frame.buffer.addEntry(entry);
      // An entry that overwrites an earlier one starts a new run, regardless of its term.
      if (entry.term !== lastTerm || entry.index <= lastIndex) this.#terms.set(entry.index, entry.term);
      lastIndex = entry.index;
      lastTerm = entry.term;
    }
    finishRun();
    this.#setLast(lastIndex, lastTerm);
    return frame;
  }

  #setLast(lastIndex: RaftIndex, lastTerm: Term): void {
    const { hardState, snapshot } = this.#state;
    this.#state = { hardState, snapshot, lastIndex, lastTerm };
  }

  #addHardState(frame: PendingFrame, hardState: HardState): void {
    this.#lazyState = undefined;
    this.#lazyTimer?.cancel();
    this.#lazyTimer = undefined;
    if (sameHardState(this.#state.hardState, hardState)) return;
    frame.buffer.addRecord(hardStateRecord(hardState));
    this.#state = { ...this.#state, hardState };
  }

  #saveLater(hardState: HardState): void {
    if (sameHardState(this.#state.hardState, hardState)) return;
    this.#lazyState = hardState;
    this.#lazyTimer ??= this.#clock.after(lazyWriteDelayMs, () => this.#writeLazyState());
  }

  #writeLazyState(): void {
    if (this.#lazyState === undefined || this.#failure !== undefined) return;
    const frame = this.#currentFrame();
    this.#addHardState(frame, this.#lazyState);
    frame.buffer.updateChecksum();
    this.#start();
  }

  /** Calls `done` after the callbacks of all earlier batches. Used for batches that need no write. */
  #afterPendingWrites(done: Done): void {
    const last = this.#queued.at(-1) ?? this.#writing;
    if (last !== undefined) last.callbacks.push(done);
    else queueMicrotask(() => done());
  }

  /** Starts writing in a microtask, so that batches saved synchronously after this one share its frame. */
  #start(): void {
    if (this.#started) return;
    this.#started = true;
    queueMicrotask(() => void this.#writeAll());
  }

  /** Writes the queued frames until none is left. Never rejects. */
  async #writeAll(): Promise<void> {
    try {
      let writing = this.#writeNext();
      while (writing !== undefined) {
        await writing;
        const written = this.#writing!;
        // Start the next write before running this frame's callbacks.
        writing = this.#writeNext();
        this.#finish(written);
        writing ??= this.#writeNext();
      }
    } catch (error) {
      this.#fail(toError(error));
    }
    this.#started = false;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #writeNext(): Promise<void> | undefined {
    this.#writing = this.#queued.shift();
    if (this.#writing === undefined) return undefined;
    return this.#writer.append(this.#writing.buffer, this.#writing.before);
  }

  #finish(frame: PendingFrame): void {
    const { callbacks } = frame;
    frame.callbacks = [];
    frame.buffer.clear();
    if (this.#spare.length < spareFramesMax) this.#spare.push(frame);
    for (const done of callbacks) callSafely(done, undefined);
  }

  #fail(error: Error): void {
    this.#failure = error;
    this.#lazyTimer?.cancel();
    const frames = this.#writing === undefined ? this.#queued : [this.#writing, ...this.#queued];
    this.#writing = undefined;
    this.#queued = [];
    for (const frame of frames) for (const done of frame.callbacks) callSafely(done, error);
  }
}

/** Rethrows a callback's exception asynchronously, so that it neither fails the WAL nor gets lost. */
function callSafely(done: Done, error: Error | undefined): void {
  try {
    if (error === undefined) done();
    else done(error);
  } catch (thrown) {
    queueMicrotask(() => {
      throw thrown;
    });
  }
}
