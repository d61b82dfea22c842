/** Reads committed entries from the segments of an open WAL, for a follower that is catching up. */

import { decodeEntries, EntriesGoneError, type EntryRun } from "../../codec/entry-record.ts";
import type { Entry, LogPosition } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { LiveReader, type LiveReaderOptions } from "./live-reader.ts";
import type { SegmentFile } from "./segment-writer.ts";
import type { EntryCursor } from "./wal.ts";

export class SegmentCursor implements EntryCursor {
  readonly #options: LiveReaderOptions;
  readonly #segments: readonly SegmentFile[];
  #reader: LiveReader | undefined;
  /** Consecutive entries up to the reader's position: those last returned, plus the rest of their frame. */
  #buffered: Entry[] = [];

  /** `segments` is the writer's list, which it keeps current. */
  constructor(options: LiveReaderOptions, segments: readonly SegmentFile[]) {
    this.#options = options;
    this.#segments = segments;
  }

  get remainingBytes(): number {
    const { sequence, offset } = this.#reader!.location;
    const unread = this.#segments.filter((file) => file.name.sequence >= sequence);
    return unread.reduce((sum, file) => sum + file.sizeBytes, 0) - offset;
  }

  async read(
    after: RaftIndex,
    last: LogPosition,
    bytesMax: number,
    knownTerm = after === 0 ? (0 as Term) : undefined,
  ): Promise<{ prevTerm: Term; entries: Entry[] }> {
    // The entry at `after` is read only for its term.
    const first = knownTerm === undefined ? after : after + 1;
    this.#skipTo(first);

    const wasOpen = this.#reader !== undefined;
    try {
      this.#reader ??= await LiveReader.open(this.#options, (first - 1) as RaftIndex);
      while (this.#reader.index <= after) await this.#reader.read(last, (run) => this.#buffer(run), bytesMax);
    } catch (error) {
      this.#reset();
      // The reader may have been at the end of a segment that has since been removed.
      if (wasOpen && error instanceof EntriesGoneError) return this.read(after, last, bytesMax, knownTerm);
      throw error;
    }

    const entries = this.#bufferedAfter(after, last.index, bytesMax);
    const prevTerm = knownTerm ?? this.#buffered[0]!.term;
    return { prevTerm, entries };
  }

  /** Discards the buffered entries before `index`. Discards the reader too if that entry is not buffered. */
  #skipTo(index: number): void {
    const skipped = index - (this.#buffered[0]?.index ?? Number.POSITIVE_INFINITY);
    const isBuffered = skipped >= 0 && skipped < this.#buffered.length;
    if (isBuffered) this.#buffered = this.#buffered.slice(skipped);
    else this.#reset();
  }

  /** Returns the entries after `after` and up to `lastIndex`. Only a single entry may exceed `bytesMax`. */
  #bufferedAfter(after: RaftIndex, lastIndex: RaftIndex, bytesMax: number): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    for (const entry of this.#buffered) {
      if (entry.index === after) continue;
      if (entry.index > lastIndex) break;

      bytes += entry.data.length;
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(entry);
    }
    return entries;
  }

  #buffer({ records }: EntryRun): void {
    for (const entry of decodeEntries(new Uint8Array(records))) this.#buffered.push(entry);
  }

  #reset(): void {
    this.#reader = undefined;
    this.#buffered = [];
  }
}
