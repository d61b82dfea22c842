/**
 * An in-memory copy of the latest WAL entries. It saves the backup writer, which tails the WAL, from reading,
 * checksumming and decoding the files.
 *
 * It buffers from its creation, because a small disk may lose the files of a burst before the reader's next
 * poll. It stops once `bytesMax` bytes are unread: the reader is then so far behind that it must use the
 * files.
 */
import type { EntryRun } from "../../codec/entry-record.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { recordOffset } from "./entry-runs.ts";

const defaultBytesMax = 32 * 1024 * 1024;
const defaultChunkBytes = 1024 * 1024;
/** `onBacklog` is called whenever the number of buffered chunks reaches a multiple of this. */
const backlogChunks = 4;

export interface RecentOptions {
  /** Called when a backlog builds up, so that a polling reader can read early. */
  readonly onBacklog?: () => void;
  readonly bytesMax?: number;
  readonly chunkBytes?: number;
}

/** The records of entries `first` to `last`, stored in `payload` at [start, end). */
interface Chunk {
  readonly payload: Uint8Array;
  start: number;
  end: number;
  first: number;
  last: number;
}

export class RecentEntries {
  readonly #onBacklog: (() => void) | undefined;
  readonly #bytesMax: number;
  readonly #chunkBytes: number;
  #chunks: Chunk[] = [];
  /** Buffers of consumed chunks, pooled for reuse. A reader that keeps up needs at most `backlogChunks`. */
  #spare: Uint8Array[] = [];
  #isActive = true;
  /** The index that the next `add` must start at to be contiguous. */
  #next = 0;

  constructor({ onBacklog, bytesMax = defaultBytesMax, chunkBytes = defaultChunkBytes }: RecentOptions) {
    this.#onBacklog = onBacklog;
    this.#bytesMax = bytesMax;
    this.#chunkBytes = chunkBytes;
  }

  /**
   * Copies entries appended to the WAL. If they overwrite earlier entries, everything buffered so far is
   * discarded.
   */
  add({ records, firstIndex, lastIndex }: EntryRun): void {
    if (!this.#isActive || records.length === 0) return;
    if (firstIndex !== this.#next) this.#chunks = [];
    this.#next = lastIndex + 1;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.payload.length - chunk.end < records.length) {
      if (this.#chunks.reduce((sum, { payload }) => sum + payload.length, 0) >= this.#bytesMax) {
        this.clear();
        return;
      }
      const payload = records.length > this.#chunkBytes ? new Uint8Array(records.length) : this.#spare.pop();
      chunk = {
        payload: payload ?? new Uint8Array(this.#chunkBytes),
        start: 0,
        end: 0,
        first: firstIndex,
        last: 0,
      };
      this.#chunks.push(chunk);
      if (this.#chunks.length % backlogChunks === 0) this.#onBacklog?.();
    }
    chunk.payload.set(records, chunk.end);
    chunk.end += records.length;
    chunk.last = lastIndex;
  }

  /** Frees the buffers that hold no unread entries. */
  releaseMemory(): void {
    this.#spare = [];
  }

  /** Frees all buffers and stops buffering until the next `read`. */
  clear(): void {
    this.#chunks = [];
    this.#spare = [];
    this.#isActive = false;
  }

  /**
   * Passes the entries in (after, to] to `onRun` and discards them. `to` must be applied. Stops early after
   * `bytesMax` bytes or if the next entry is not buffered. A run is valid only during the callback.
   */
  read(after: RaftIndex, to: RaftIndex, onRun: (run: EntryRun) => void, bytesMax: number): void {
    this.#isActive = true;
    let emitted: number = after;
    for (let bytes = 0; emitted < to && bytes < bytesMax;) {
      const chunk = this.#chunks[0];
      if (chunk === undefined || chunk.first > emitted + 1) return;
      const last = Math.min(chunk.last, to);
      if (last > emitted) {
        const start = recordOffset(chunk, emitted + 1);
        const end = last === chunk.last ? chunk.end : recordOffset(chunk, last + 1);
        const records = chunk.payload.subarray(start, end);
        onRun({ records, firstIndex: (emitted + 1) as RaftIndex, lastIndex: last as RaftIndex });
        bytes += records.length;
        emitted = last;
        chunk.start = end;
        chunk.first = last + 1;
      }
      if (chunk.last > last) return;
      this.#chunks.shift();
      const isReusable = chunk.payload.length === this.#chunkBytes;
      if (isReusable && this.#spare.length < backlogChunks) this.#spare.push(chunk.payload);
    }
  }
}
