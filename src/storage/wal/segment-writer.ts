/** Appends frames to the latest segment, one at a time, and rotates to a new segment when it is full. */

import { noBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Disk } from "../../lib/disk.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { createSegment, type OpenSegment } from "./create-segment.ts";
import { sectorBytes } from "./format.ts";
import type { FrameBuffer } from "./frame-buffer.ts";
import type { LogState } from "./log-state.ts";
import type { SegmentName } from "./segment-name.ts";
import { WalIoError, withIoContext } from "./wal.ts";

/**
 * A durable write that takes longer than this is logged as a warning, because slow writes can cause leader
 * elections.
 */
const slowSyncSeconds = 1;

/**
 * Overwriting allocated space avoids a file system journal update: on ext4, a durable 352-byte write through
 * the page cache then costs 4.9 KB of device writes instead of 8.3 KB, and 222 µs instead of 316 µs. A write
 * that extends the file therefore appends zeros for the next few writes. Large writes do not: their data
 * outweighs the journal cost, and the space would be written twice.
 */
const zeroFillFlushBytesMax = 128 * 1024;
const zeroFillBytesMin = 64 * 1024;
const zeroFillBytesMax = 512 * 1024;
const zeroFillFlushes = 8;
const pageBytes = 4096;

export interface SegmentFile {
  readonly name: SegmentName;
  sizeBytes: number;
}

const totalBytes = (files: readonly SegmentFile[]) => files.reduce((sum, file) => sum + file.sizeBytes, 0);

export interface SegmentWriterOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dir: string;
  readonly segmentBytes: number;
  readonly sync: boolean;
  readonly metadata: Uint8Array;
  readonly random: () => number;
  readonly onSync: (seconds: number) => void;
  readonly onWarning: (message: string, fields: Record<string, unknown>) => void;
  readonly whenFull: ((error: WalIoError) => Promise<void>) | undefined;
}

export class SegmentWriter {
  readonly #options: SegmentWriterOptions;
  /** All segments, oldest first. The last is the one being written. */
  readonly segments: SegmentFile[];
  #open: OpenSegment;
  #position: number;
  #chain: number;
  #segmentBytes: number;
  /** Total size of all segments but the last. */
  #olderBytes: number;
  /** The bytes of the current sector before `#position`, or undefined if they must be read from disk. */
  #sectorPrefix: Uint8Array | undefined;
  #background: Promise<void> = Promise.resolve();

  constructor(options: SegmentWriterOptions, older: readonly SegmentFile[], latest: OpenSegment) {
    this.#options = options;
    this.segments = [...older, { name: latest.name, sizeBytes: latest.sizeBytes }];
    this.#open = latest;
    this.#position = latest.position;
    this.#chain = latest.chain;
    this.#segmentBytes = options.segmentBytes;
    this.#olderBytes = totalBytes(older);
  }

  get sizeBytes(): number {
    return this.#olderBytes + this.segments.at(-1)!.sizeBytes;
  }

  /** The size at which a segment is rotated. */
  get segmentBytes(): number {
    return this.#segmentBytes;
  }

  /** Resolves when old segments have been closed and removed. Never rejects. */
  get background(): Promise<void> {
    return this.#background;
  }

  limitSegments(bytes: number): void {
    this.#segmentBytes = Math.min(bytes, this.#options.segmentBytes);
  }

  /** The options that a reader needs to locate the segments. */
  get files(): Pick<SegmentWriterOptions, "disk" | "clock" | "dir"> {
    return this.#options;
  }

  /**
   * Writes a frame, rotating first if the segment is full. `before` is the log state before the frame.
   * Resolves once the frame is durable. After a rejection, the writer must not be used again.
   */
  async append(frame: FrameBuffer, before: LogState): Promise<void> {
    const full = this.#position + frame.size > this.#segmentBytes;
    // Never rotate an empty segment: an oversized frame gets a segment to itself.
    while (full && !this.#isEmpty()) await this.#rotate(before).catch((error) => this.#waitIfDiskFull(error));
    const { sync } = this.#options;
    const sectorPrefix = sync ? (this.#sectorPrefix ?? (await this.#readSectorPrefix())) : noBytes;
    const { file, name, salt } = this.#open;
    const location = { position: this.#position, salt, chain: this.#chain, durable: sync, sectorPrefix };
    const { frameBytes, bytes } = frame.finish(location, (end) => this.#zerosAfter(end));
    const start = this.#position - sectorPrefix.length;
    const neededBytes = Math.ceil((sectorPrefix.length + frameBytes) / sectorBytes) * sectorBytes;
    let written = bytes;
    const { clock } = this.#options;
    for (;;) {
      const startMs = sync ? clock.monotonicMs() : 0;
      try {
        await (sync ? file.writeDurably(written, start) : file.write(written, start));
      } catch (cause) {
        await this.#waitIfDiskFull(new WalIoError("write", this.#path(name.name), cause));
        // Do not preallocate on a full disk.
        written = bytes.subarray(0, neededBytes);
        continue;
      }
      if (sync) this.#recordSync((clock.monotonicMs() - startMs) / 1000);
      break;
    }
    const current = this.segments.at(-1)!;
    current.sizeBytes = Math.max(current.sizeBytes, start + written.length);
    this.#position += frameBytes;
    this.#chain = frame.chain;
    if (!sync) return;
    const end = sectorPrefix.length + frameBytes;
    this.#sectorPrefix = bytes.slice(end - (end % sectorBytes), end);
  }

  /**
   * Resolves when a write that failed because the disk is full should be retried, and rethrows any other
   * error. A retry is safe because the entire write is repeated, regardless of where it failed (DESIGN.md,
   * "Full disk").
   */
  async #waitIfDiskFull(error: unknown): Promise<void> {
    const { whenFull } = this.#options;
    if (whenFull === undefined || !(error instanceof WalIoError && error.diskFull)) throw error;
    await whenFull(error);
  }

  /** These bytes are written back over acknowledged frames, so two reads must agree on them. */
  #readSectorPrefix(): Promise<Uint8Array> {
    const { disk, clock } = this.#options;
    const path = this.#path(this.#open.name.name);
    const start = this.#position - (this.#position % sectorBytes);
    const read = async () => {
      const bytes = new Uint8Array(this.#position - start);
      await withIoContext("read", path, this.#open.file.read(bytes, start));
      return bytes;
    };
    return confirmRead(read, { clock, dropCaches: () => disk.dropCache?.(path, start), findingOf: String });
  }

  /** Removes the oldest `count` segments in the background. */
  removeOldest(count: number): void {
    const removed = this.segments.splice(0, count);
    if (removed.length === 0) return;
    this.#olderBytes -= totalBytes(removed);
    const { disk, dir } = this.#options;
    this.#runInBackground("remove old WAL segments", async () => {
      for (const { name } of removed) await disk.remove(this.#path(name.name));
      await disk.syncDir(dir);
    });
  }

  async close(): Promise<void> {
    await this.#background;
    await this.#open.file.close();
  }

  #path(name: string): string {
    return `${this.#options.dir}/${name}`;
  }

  /** Whether the segment contains only its header and first frame. */
  #isEmpty(): boolean {
    return this.#position === this.#open.firstFrameEnd;
  }

  #zerosAfter(frameEnd: number): number {
    if (!this.#options.sync) return 0;
    const flushBytes = frameEnd - this.#position;
    const sizeBytes = this.segments.at(-1)!.sizeBytes;
    const sectorPadding = -frameEnd & (sectorBytes - 1);
    if (frameEnd <= sizeBytes || flushBytes > zeroFillFlushBytesMax) return sectorPadding;
    const ahead = Math.min(Math.max(flushBytes * zeroFillFlushes, zeroFillBytesMin), zeroFillBytesMax);
    const end = Math.ceil(Math.min(frameEnd + ahead, this.#segmentBytes) / pageBytes) * pageBytes;
    return Math.max(end - frameEnd, sectorPadding);
  }

  #recordSync(seconds: number): void {
    const { onSync, onWarning } = this.#options;
    onSync(seconds);
    if (seconds > slowSyncSeconds) {
      onWarning("slow fdatasync", { took: `${seconds}s`, "expected-duration": `${slowSyncSeconds}s` });
    }
  }

  async #rotate(state: LogState): Promise<void> {
    const { disk, dir, sync, metadata, random } = this.#options;
    const old = this.#open;
    const end = this.#position;

    // A host that has lost its NFS locks could still create a segment, whose header would discard the frames
    // that its successor has appended to this one. Writing a zero after the last frame fails on that host.
    if (old.file.isFenced) {
      await withIoContext("write", `${dir}/${old.name.name}`, old.file.writeDurably(new Uint8Array(1), end));
    }

    this.#open = await createSegment({
      disk,
      dir,
      sync,
      metadata,
      state,
      sequence: old.name.sequence + 1,
      salt: random(),
      previousEnd: end,
      previousChain: this.#chain,
    });
    const oldEntry = this.segments.at(-1)!;
    oldEntry.sizeBytes = end;
    this.#olderBytes += end;
    this.segments.push({ name: this.#open.name, sizeBytes: this.#open.sizeBytes });
    this.#position = this.#open.position;
    this.#chain = this.#open.chain;
    this.#sectorPrefix = undefined;
    // Only zeros follow the last frame, and the next segment's header records the end offset.
    this.#runInBackground("close a full WAL segment", () =>
      old.file.truncate(end).finally(() => old.file.close()),
    );
  }

  #runInBackground(operation: string, work: () => Promise<void>): void {
    this.#background = this.#background.then(work).catch((error: unknown) => {
      this.#options.onWarning(`failed to ${operation}`, { error: String(error) });
    });
  }
}
