/**
 * The encoded events of one or more revisions, and their division into WatchResponses. The server and the
 * gRPC proxy both use it, so both apply etcd's rules for message boundaries.
 */

import { binarySearch } from "../lib/binary-search.ts";
import { concatBytes } from "../lib/bytes.ts";
import type { EventRun } from "./watch.ts";

/** Small events are copied into chunks of about this size; an event of this size is a chunk of its own. */
const chunkBytes = 64 * 1024;
/**
 * Maximum total size of the events in a response that spans several revisions. etcd's limit is 1,000
 * revisions of any size.
 */
const combinedBytesMax = 256 * 1024;

export interface SplitOptions {
  /** Events before this revision are omitted. */
  readonly fromRevision: number;
  /** Revisions up to this one may share a response. Each later revision gets its own. */
  readonly combineUpTo: number;
  /** A revision with at least this many bytes of events is fragmented. Infinity disables fragmentation. */
  readonly fragmentBytes: number;
}

/** The `events` field of one WatchResponse. */
export interface ResponseEvents {
  /** The revision of the last event. */
  readonly revision: number;
  /** Chunks that form the encoded field when concatenated. They are shared and must not be modified. */
  readonly parts: readonly Uint8Array[];
  /** The revision continues in the next response. */
  readonly fragment: boolean;
}

/** Size of `fragment = true` on the wire. */
const fragmentFlagBytes = 2;

export class EncodedEvents {
  readonly #chunks: Uint8Array[] = [];
  /** The offset at which each chunk ends. */
  readonly #chunkEnds: number[] = [];
  /** Events that are not in a chunk yet. */
  #pending: Uint8Array[] = [];
  /** The offset at which each event starts, followed by the total length. */
  readonly #offsets: number[] = [0];
  /** Each revision with the index after its last event. */
  readonly #revisions: { readonly revision: number; end: number }[] = [];
  /** The events continue a revision that is being fragmented. */
  #isContinuation = false;
  /** Most watchers of a range use the same options, so the latest result is cached. */
  #latest: (SplitOptions & { readonly responses: readonly ResponseEvents[] }) | undefined;

  get count(): number {
    return this.#offsets.length - 1;
  }

  get byteLength(): number {
    return this.#offsets[this.count]!;
  }

  /** Undefined if there are no events. */
  get lastRevision(): number | undefined {
    return this.#revisions.at(-1)?.revision;
  }

  /** Appends an event, encoded with its tag and length. Revisions must not decrease. */
  append(revision: number, event: Uint8Array): void {
    if (event.length >= chunkBytes) this.#closeChunk();
    this.#pending.push(event);
    this.#record(revision, event.length);
    if (this.byteLength - (this.#chunkEnds.at(-1) ?? 0) >= chunkBytes) this.#closeChunk();
  }

  /** Appends the encoding of `events` without copying it. Revisions must not decrease. */
  appendRun(events: readonly { readonly modRevision: number }[], { sizes, parts }: EventRun): void {
    this.#appendChunks(parts);
    for (let index = 0; index < events.length; index++)
      this.#record(events[index]!.modRevision, sizes[index]!);
  }

  /** Like `appendRun`, for events of one revision. */
  appendRevisionRun(revision: number, { sizes, parts }: EventRun): void {
    this.#appendChunks(parts);
    for (const size of sizes) this.#record(revision, size);
  }

  /**
   * Returns the events that follow `sent`, the first responses of `split`. All events must belong to one
   * fragmented revision.
   */
  after(sent: readonly ResponseEvents[]): EncodedEvents {
    const sentBytes = sent.flatMap(({ parts }) => parts).reduce((sum, { length }) => sum + length, 0);
    const first = this.#offsets.indexOf(sentBytes);
    const sizes = Array.from({ length: this.count - first }, (_, at) =>
      this.#bytesOf(first + at, first + at + 1),
    );

    const rest = new EncodedEvents();
    rest.#isContinuation = true;
    rest.appendRevisionRun(this.lastRevision!, { sizes, parts: this.#parts(first, this.count) });
    return rest;
  }

  #appendChunks(parts: readonly Uint8Array[]): void {
    this.#closeChunk();
    let end = this.byteLength;
    for (const part of parts) {
      end += part.length;
      this.#chunks.push(part);
      this.#chunkEnds.push(end);
    }
  }

  #record(revision: number, eventBytes: number): void {
    this.#offsets.push(this.byteLength + eventBytes);
    const last = this.#revisions[this.#revisions.length - 1];
    if (last?.revision === revision) last.end++;
    else this.#revisions.push({ revision, end: this.count });
    this.#latest = undefined;
  }

  /**
   * Splits the events into responses, in order. A revision is split only if `fragmentBytes` requires it.
   * @see etcd's `watchableStore.notify` (one revision per response), `syncWatchers` (replay) and
   *   `sendFragments`.
   */
  split(options: SplitOptions): readonly ResponseEvents[] {
    const first = this.#revisions[0]?.revision ?? 0;
    // Normalized, so that options with the same effect share the cached result.
    const fromRevision = Math.max(options.fromRevision, first);
    const combineUpTo = Math.min(Math.max(options.combineUpTo, first), this.lastRevision ?? 0);
    const unfragmentedBytes = this.#isContinuation ? Number.POSITIVE_INFINITY : this.byteLength + 1;
    const fragmentBytes = Math.min(options.fragmentBytes, unfragmentedBytes);

    const latest = this.#latest;
    const isCached =
      latest?.fromRevision === fromRevision &&
      latest.combineUpTo === combineUpTo &&
      latest.fragmentBytes === fragmentBytes;
    if (isCached) return latest.responses;

    const responses = this.#split({ fromRevision, combineUpTo, fragmentBytes });
    this.#latest = { fromRevision, combineUpTo, fragmentBytes, responses };
    return responses;
  }

  #split({ fromRevision, combineUpTo, fragmentBytes }: SplitOptions): ResponseEvents[] {
    this.#closeChunk();
    const combinedBytes = Math.min(combinedBytesMax, fragmentBytes);
    const responses: ResponseEvents[] = [];

    // The index of the first event that is neither omitted nor in a response.
    let start = 0;
    for (const [index, { revision, end }] of this.#revisions.entries()) {
      if (revision < fromRevision) {
        start = end;
        continue;
      }

      const next = this.#revisions[index + 1];
      const mayCombine = next !== undefined && next.revision <= combineUpTo;
      if (mayCombine && this.#bytesOf(start, next.end) < combinedBytes) continue;

      const isFragmented = this.#isContinuation || this.#bytesOf(start, end) >= fragmentBytes;
      for (let event = start + 1; isFragmented && event < end; event++) {
        const fits = this.#bytesOf(start, event + 1) + fragmentFlagBytes < fragmentBytes;
        if (fits) continue;
        responses.push({ revision, parts: this.#parts(start, event), fragment: true });
        start = event;
      }

      responses.push({ revision, parts: this.#parts(start, end), fragment: false });
      start = end;
    }
    return responses;
  }

  /** The size of the events with indexes in [first, end). */
  #bytesOf(first: number, end: number): number {
    return this.#offsets[end]! - this.#offsets[first]!;
  }

  /** Views of the events with indexes in [first, end). */
  #parts(first: number, end: number): Uint8Array[] {
    const from = this.#offsets[first]!;
    const to = this.#offsets[end]!;
    const ends = this.#chunkEnds;
    // Find the first chunk that ends after `from`.
    let index = binarySearch(ends.length, (at) => ends[at]! > from);
    const parts: Uint8Array[] = [];
    for (let at = from; at < to; index++) {
      const chunk = this.#chunks[index]!;
      const chunkEnd = ends[index]!;
      const chunkStart = chunkEnd - chunk.length;
      const isEntireChunk = at === chunkStart && chunkEnd <= to;
      parts.push(isEntireChunk ? chunk : chunk.subarray(at - chunkStart, to - chunkStart));
      at = chunkEnd;
    }
    return parts;
  }

  #closeChunk(): void {
    if (this.#pending.length === 0) return;
    this.#chunks.push(concatBytes(this.#pending));
    this.#chunkEnds.push(this.byteLength);
    this.#pending = [];
  }
}
