/** Reads committed entries from the segments of an open WAL, for a follower that is catching up. */

import { decodeEntries, type EntryRun } from "../../codec/entry-record.ts";
import type { Entry, LogPosition } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { EntriesGoneError } from "./entry-runs.ts";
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
    return this.#segments.reduce(
      (sum, file) => sum + (file.name.sequence >= sequence ? file.sizeBytes : 0),
      -offset,
    );
  }

  async read(
    after: RaftIndex,
    last: LogPosition,
    bytesMax: number,
  ): Promise<{ prevTerm: Term; entries: Entry[] }> {
    const first = Math.max(after, 1);
    const skipped = first - (this.#buffered[0]?.index ?? Number.POSITIVE_INFINITY);
    if (skipped >= 0 && skipped < this.#buffered.length) this.#buffered = this.#buffered.slice(skipped);
    else this.#reset();
    const wasOpen = this.#reader !== undefined;
    try {
      this.#reader ??= await LiveReader.open(this.#options, (first - 1) as RaftIndex);
      while (this.#reader.index <= after) await this.#reader.read(last, (run) => this.#buffer(run), bytesMax);
    } catch (error) {
      this.#reset();
      // The reader may have been at the end of a segment that has since been removed.
      if (wasOpen && error instanceof EntriesGoneError) return this.read(after, last, bytesMax);
      throw error;
    }
    const entries: Entry[] = [];
    let bytes = 0;
    for (const entry of this.#buffered) {
      if (entry.index === after) continue;
      bytes += entry.data.length;
      if (entry.index > last.index || (bytes > bytesMax && entries.length > 0)) break;
      entries.push(entry);
    }
    return { prevTerm: after === 0 ? (0 as Term) : this.#buffered[0]!.term, entries };
  }

  #buffer({ records }: EntryRun): void {
    for (const entry of decodeEntries(new Uint8Array(records))) this.#buffered.push(entry);
  }

  #reset(): void {
    this.#reader = undefined;
    this.#buffered = [];
  }
}
