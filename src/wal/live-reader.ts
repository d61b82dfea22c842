/**
 * Tails the segment files of an open WAL, for backups. It needs no memory in the writer and never blocks a
 * write. Callers request only applied entries, which are completely on disk even while later frames are being
 * written.
 */
import type { Clock } from "../lib/clock.ts";
import type { Disk } from "../lib/disk.ts";
import type { RaftIndex } from "../lib/ids.ts";
import { EntriesGoneError, type EntryRun, EntryRuns, type LogPosition } from "./entry-runs.ts";
import { FileWindow, ShortenedError } from "./file-window.ts";
import { frameHeaderBytes, segmentHeadBytes } from "./format.ts";
import { RecordError } from "./records.ts";
import { listSegments, segmentsFrom } from "./segment-list.ts";
import { readFrame, readSegmentStart, type SegmentStart } from "./segment-reader.ts";
import { WalCorruptError } from "./wal.ts";

/** Frames on a busy server are a few hundred kilobytes. At this size, few of them span two reads. */
const readBytes = 1024 * 1024;

export interface LiveReaderOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The WAL directory. */
  readonly dir: string;
}

/** The location of the next frame. */
interface Place {
  readonly start: SegmentStart;
  readonly position: number;
  readonly chain: number;
}

export class LiveReader {
  readonly #options: LiveReaderOptions;
  readonly #runs: EntryRuns;
  #place: Place;

  private constructor(options: LiveReaderOptions, runs: EntryRuns, place: Place) {
    this.#options = options;
    this.#runs = runs;
    this.#place = place;
  }

  /**
   * Opens a reader for the entries after `after`.
   * @throws EntriesGoneError if the WAL no longer has them.
   */
  static async open(options: LiveReaderOptions, after: RaftIndex): Promise<LiveReader> {
    const { disk, dir } = options;
    const { segments } = await listSegments(disk, dir);
    const name = segmentsFrom(segments, after)[0];
    if (name === undefined || name.firstIndex > after + 1) throw new EntriesGoneError(after);
    const start = await orGone(after, () => readSegmentStart(disk, dir, name));
    return new LiveReader(options, new EntryRuns(after, (name.firstIndex - 1) as RaftIndex), beginOf(start));
  }

  /** Index of the last entry returned. */
  get index(): RaftIndex {
    return this.#runs.given;
  }

  /**
   * Passes the next entries to `onRun`, up to `to`, which this member must have applied. Stops early once at
   * least `bytesMax` bytes have been read. A run is valid only during the callback.
   * @throws EntriesGoneError, WalCorruptError or WalIoError, after which the reader is unusable.
   */
  async read(
    to: LogPosition,
    take: (run: EntryRun) => void,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const runs = this.#runs;
    let bytes = runs.give(to, take);
    const isDone = () => runs.given >= to.index || bytes >= bytesMax;
    while (!isDone()) {
      const problem = await this.#readFrames(() => {
        bytes += runs.give(to, take);
        return isDone();
      }).catch(unlessShortened);
      if (problem !== undefined) await this.#nextSegment(problem);
    }
  }

  /**
   * Reads frames until `onFrame` returns true. If it reaches the end of the valid frames first, returns the
   * reason why the next one is unreadable.
   */
  async #readFrames(onFrame: () => boolean): Promise<string | undefined> {
    const { disk, dir, clock } = this.#options;
    const { start } = this.#place;
    const path = `${dir}/${start.name.name}`;
    const file = await orGone(this.index, () => disk.open(path, "read"));
    try {
      const window = await FileWindow.over(file, path, readBytes);
      for (let isDone = false; !isDone; ) {
        const { position, chain } = this.#place;
        const frame = await readFrame(window, { position, salt: start.head.salt, chain }, clock);
        if ("reason" in frame) return frame.what;
        this.#readRecords(path, position, frame.payload);
        isDone = onFrame();
        if (this.#runs.keepsViews) window.pin();
        const end = position + frameHeaderBytes + frame.payload.length;
        this.#place = { start, position: end, chain: frame.header.headerChecksum };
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
    const { start, position, chain } = this.#place;
    const { segments } = await listSegments(disk, dir);
    const name = segments.find(({ sequence }) => sequence === start.name.sequence + 1);
    if (name === undefined) {
      if ((segments[0]?.sequence ?? 0) > start.name.sequence) throw new EntriesGoneError(this.index);
      const what = `${problem} before the applied entries after ${this.index}`;
      throw new WalCorruptError(`${dir}/${start.name.name}`, position, what);
    }
    const next = await orGone(this.index, () => readSegmentStart(disk, dir, name));
    if (next.head.previousEnd !== position || next.head.previousChain !== chain) {
      const what = `segment end does not match the next segment (${name.name})`;
      throw new WalCorruptError(`${dir}/${start.name.name}`, position, what);
    }
    this.#place = beginOf(next);
  }
}

const beginOf = (start: SegmentStart): Place => ({
  start,
  position: segmentHeadBytes,
  chain: start.checksum,
});

/** Ignores a FileTruncatedError. Truncation removes no frames, so the caller retries the read. */
function unlessShortened(error: unknown): undefined {
  if (!(error instanceof ShortenedError)) throw error;
}

/** Converts ENOENT to EntriesGoneError, because a missing segment has been released. */
async function orGone<T>(after: RaftIndex, open: () => Promise<T>): Promise<T> {
  try {
    return await open();
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") throw new EntriesGoneError(after);
    throw error;
  }
}
