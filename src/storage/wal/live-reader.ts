/**
 * Tails the segment files of an open WAL, for backups. It needs no memory in the writer and never blocks a
 * write. Callers request only applied entries, which are completely on disk even while later frames are being
 * written.
 */

import { EntriesGoneError, type EntryRun } from "../../codec/entry-record.ts";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Disk } from "../../lib/disk.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { EntryRuns } from "./entry-runs.ts";
import { FileTruncatedError, FileWindow } from "./file-window.ts";
import { frameHeaderBytes, segmentHeaderBytes } from "./format.ts";
import { RecordError } from "./records.ts";
import { listSegments, segmentsFrom } from "./segment-list.ts";
import { readFrame, readSegmentStart, type SegmentStart } from "./segment-reader.ts";
import { WalCorruptError, WalIoError } from "./wal.ts";

/**
 * Bytes per file read. Frames on a busy server are a few hundred kilobytes, so few of them span two reads.
 */
const readBytes = 1024 * 1024;

export interface LiveReaderOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The WAL directory. */
  readonly dir: string;
}

/** The location of the next frame. */
interface ReadPosition {
  readonly start: SegmentStart;
  readonly position: number;
  readonly chain: number;
}

export class LiveReader {
  readonly #options: LiveReaderOptions;
  readonly #runs: EntryRuns;
  #next: ReadPosition;

  private constructor(options: LiveReaderOptions, runs: EntryRuns, next: ReadPosition) {
    this.#options = options;
    this.#runs = runs;
    this.#next = next;
  }

  /**
   * Opens a reader for the entries after `after`.
   * @throws EntriesGoneError if the WAL no longer has them.
   */
  static async open(options: LiveReaderOptions, after: RaftIndex): Promise<LiveReader> {
    const { disk, dir, clock } = options;
    const { segments } = await listSegments(disk, dir);
    const name = segmentsFrom(segments, after)[0];
    if (name === undefined || name.firstIndex > after + 1) throw new EntriesGoneError(after);

    const start = await mapMissingSegment(after, () =>
      confirmRead(() => readSegmentStart(disk, dir, name), { clock }),
    );
    return new LiveReader(
      options,
      new EntryRuns(after, (name.firstIndex - 1) as RaftIndex),
      firstFramePosition(start),
    );
  }

  /** The segment and the offset of the next frame. */
  get location(): { readonly sequence: number; readonly offset: number } {
    return { sequence: this.#next.start.name.sequence, offset: this.#next.position };
  }

  /** Index of the last entry returned. */
  get index(): RaftIndex {
    return this.#runs.emitted;
  }

  /**
   * Passes the next entries to `onRun`, up to `to`, which this member must have applied. Stops early once at
   * least `bytesMax` bytes have been read. A run is valid only during the callback.
   * @throws EntriesGoneError, WalCorruptError or WalIoError, after which the reader is unusable.
   */
  async read(
    to: LogPosition,
    onRun: (run: EntryRun) => void,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const runs = this.#runs;
    let bytes = runs.emit(to, onRun);
    const isDone = () => runs.emitted >= to.index || bytes >= bytesMax;
    const readSegment = async () => {
      const problem = await this.#readFrames(() => {
        bytes += runs.emit(to, onRun);
        return isDone();
      }).catch(ignoreTruncation);
      if (problem !== undefined) await this.#nextSegment(problem);
    };

    const { disk, dir, clock } = this.#options;
    const dropCaches = () => disk.dropCache?.(`${dir}/${this.#next.start.name.name}`, this.#next.position);
    const isFinal = (error: unknown) => !(error instanceof WalCorruptError || error instanceof WalIoError);
    // A failed read would cost the follower or the backup a snapshot.
    while (!isDone()) await confirmRead(readSegment, { clock, dropCaches, isFinal });
  }

  /**
   * Reads frames until `onFrame` returns true. If it reaches the end of the valid frames first, returns the
   * reason why the next one is unreadable.
   */
  async #readFrames(onFrame: () => boolean): Promise<string | undefined> {
    const { disk, dir, clock } = this.#options;
    const { start } = this.#next;
    const path = `${dir}/${start.name.name}`;
    const file = await mapMissingSegment(this.index, () => disk.open(path, "read"));
    try {
      const window = await FileWindow.create(file, path, readBytes);
      for (let isDone = false; !isDone;) {
        const { position, chain } = this.#next;
        const frame = await readFrame(window, { position, salt: start.header.salt, chain }, clock);
        if ("reason" in frame) return frame.reason;

        this.#readRecords(path, position, frame.payload);
        isDone = onFrame();
        if (this.#runs.retainsViews) window.pin();

        const end = position + frameHeaderBytes + frame.payload.length;
        this.#next = { start, position: end, chain: frame.header.headerChecksum };
      }
      return undefined;
    } finally {
      await file.close();
    }
  }

  #readRecords(path: string, position: number, payload: Uint8Array): void {
    try {
      this.#runs.read(payload);
    } catch (error) {
      if (!(error instanceof RecordError)) throw error;
      throw new WalCorruptError(path, position + frameHeaderBytes + error.at, error.message);
    }
  }

  /**
   * Advances to the next segment. The requested entries were written, so if the current segment has no more
   * valid frames, they must be there.
   */
  async #nextSegment(problem: string): Promise<void> {
    const { disk, dir } = this.#options;
    const { start, position, chain } = this.#next;
    const { segments } = await listSegments(disk, dir);
    const name = segments.find(({ sequence }) => sequence === start.name.sequence + 1);
    if (name === undefined) {
      const wasReleased = (segments[0]?.sequence ?? 0) > start.name.sequence;
      if (wasReleased) throw new EntriesGoneError(this.index);

      const reason = `${problem} before the applied entries after ${this.index}`;
      throw new WalCorruptError(`${dir}/${start.name.name}`, position, reason);
    }

    const next = await mapMissingSegment(this.index, () => readSegmentStart(disk, dir, name));
    if (next.header.previousEnd !== position || next.header.previousChain !== chain) {
      const reason = `segment end does not match the next segment (${name.name})`;
      throw new WalCorruptError(`${dir}/${start.name.name}`, position, reason);
    }
    this.#next = firstFramePosition(next);
  }
}

const firstFramePosition = (start: SegmentStart): ReadPosition => ({
  start,
  position: segmentHeaderBytes,
  chain: start.checksum,
});

/** Ignores a FileTruncatedError. Truncation removes no frames, so the caller retries the read. */
function ignoreTruncation(error: unknown): undefined {
  if (!(error instanceof FileTruncatedError)) throw error;
}

/** Converts ENOENT to EntriesGoneError, because a missing segment has been released. */
async function mapMissingSegment<T>(after: RaftIndex, open: () => Promise<T>): Promise<T> {
  try {
    return await open();
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") throw new EntriesGoneError(after);
    throw error;
  }
}
