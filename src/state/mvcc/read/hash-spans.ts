/**
 * Lets the hash of a compaction reuse the work of the previous one. The history is divided into spans, each
 * with the CRC-32C of its hashed rows. A compaction reads the new versions, and those spans in which they
 * supersede a row.
 */

import { binarySearch } from "../../../lib/binary-search.ts";
import { combineCrc32c } from "../../../lib/crc32c.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { DiskSteps, Steps } from "../../../lib/steps.ts";
import type { DigestedVersion, HistoryPosition } from "../../../storage/backend/backend.ts";

/** The CRC-32C and the length of a part of the hashed bytes. */
interface PartialHash {
  readonly crc: number;
  readonly bytes: number;
}

export interface SpanSource {
  /** Returns up to `limit` versions after `position`. An empty result marks the end. */
  read(position: HistoryPosition, limit: number): DiskSteps<DigestedVersion[]>;
  /** Hashes those of `versions` that belong in the hash. */
  hash(versions: readonly DigestedVersion[]): Steps<PartialHash>;
}

export interface SpanLimits {
  /** The size of a span, for as long as there are at most `spansMax`. Beyond that, spans are joined. */
  readonly spanRows: number;
  readonly spansMax: number;
  /**
   * How many unchanged rows each compaction reads again, in rotation, so that their corruption is found
   * eventually.
   */
  readonly scrubRows: number;
}

/** The spans take at most about 1 MiB. */
const defaultLimits: SpanLimits = { spanRows: 64, spansMax: 8192, scrubRows: 2048 };
/** The limit of `combineCrc32c`. */
const spanBytesMax = 2 ** 32 - 1;
const spansPerStep = 512;

/**
 * The rows after those of the preceding span, up to the row at `revision` and `sub`, whose ID is `lastId`.
 */
interface Span extends HistoryPosition {
  readonly lastId: number;
  hash: PartialHash;
  rows: number;
  /** Whether `hash` includes a row that the next compaction's hash omits. */
  isStale: boolean;
}

const start: HistoryPosition = { revision: 0 as Revision, sub: 0 };

export class HashSpans {
  readonly #limits: SpanLimits;
  #kept: { readonly revision: Revision; readonly spans: Span[] } | undefined;
  /** The last row that was read again although it had not changed. */
  #scrubbedId = 0;

  constructor(limits = defaultLimits) {
    this.#limits = limits;
  }

  /** Whether the hash of a compaction that follows the one at `previous` can skip the unchanged rows. */
  follows(previous: Revision): boolean {
    return this.#kept?.revision === previous;
  }

  /**
   * Continues `crc` over the history up to `revision`. If it fails or is abandoned, the next call reads
   * everything.
   */
  *hash(source: SpanSource, crc: number, previous: Revision, revision: Revision): DiskSteps<number> {
    const old = this.follows(previous) ? this.#kept!.spans : [];
    this.#kept = undefined;

    const added = yield* this.#readNewRows(source, old, previous, revision);
    this.#markForScrub(old);
    for (const [at, span] of old.entries()) {
      if (span.isStale) yield* this.#refresh(source, span, old[at - 1] ?? start);
    }

    const spans = yield* this.#joined(old.concat(added), this.#limits.spansMax);
    let result = crc;
    for (const [at, { hash }] of spans.entries()) {
      result = combineCrc32c(result, hash.crc, hash.bytes);
      if (at % spansPerStep === 0) yield;
    }
    this.#kept = { revision, spans };
    return result;
  }

  /**
   * Returns the spans after `old`. Marks the spans, old or new, that hold a row which the compaction removes.
   */
  *#readNewRows(source: SpanSource, old: Span[], previous: Revision, revision: Revision): DiskSteps<Span[]> {
    const { spanRows, spansMax } = this.#limits;
    let added: Span[] = [];
    for (;;) {
      const position = added.at(-1) ?? old.at(-1) ?? start;
      const page = yield* source.read(position, spanRows);
      const versions = page.filter(({ modRevision }) => modRevision <= revision);
      const last = versions.at(-1);
      if (last === undefined) return added;

      added.push({
        revision: last.modRevision,
        sub: last.sub,
        lastId: last.id!,
        hash: yield* source.hash(versions),
        rows: versions.length,
        isStale: versions.some(({ version }) => version === 0),
      });
      for (const { link, modRevision } of versions) {
        if (!link || modRevision <= previous) continue;
        const superseded = old[indexOf(old, link)] ?? added[indexOf(added, link)]!;
        superseded.isStale = true;
      }

      if (added.length > spansMax) added = yield* this.#joined(added, spansMax / 2);
    }
  }

  #markForScrub(spans: readonly Span[]): void {
    const first = indexOf(spans, this.#scrubbedId + 1);
    let rows = 0;
    for (let count = 0; count < spans.length && rows < this.#limits.scrubRows; count++) {
      const span = spans[(first + count) % spans.length]!;
      span.isStale = true;
      rows += span.rows;
      this.#scrubbedId = span.lastId;
    }
  }

  *#refresh(source: SpanSource, span: Span, after: HistoryPosition): DiskSteps<void> {
    span.hash = { crc: 0, bytes: 0 };
    span.rows = 0;
    span.isStale = false;
    for (let position = after; ;) {
      const page = yield* source.read(position, this.#limits.spanRows);
      const versions = page.filter(({ id }) => id! <= span.lastId);
      span.hash = concatenated(span.hash, yield* source.hash(versions));
      span.rows += versions.length;

      const last = page.at(-1);
      if (last === undefined || last.id! >= span.lastId) return;
      position = { revision: last.modRevision, sub: last.sub };
    }
  }

  /** Joins small neighbours, so that at most about `countMax` spans remain. */
  *#joined(spans: readonly Span[], countMax: number): Steps<Span[]> {
    const totalRows = spans.reduce((sum, { rows }) => sum + rows, 0);
    const rowsMax = Math.max(this.#limits.spanRows, (2 * totalRows) / countMax);
    const joined: Span[] = [];
    for (const [at, span] of spans.entries()) {
      if (at % spansPerStep === 0) yield;

      const last = joined.at(-1);
      if (last !== undefined && fitTogether(last, span, rowsMax)) {
        joined.pop();
        span.hash = concatenated(last.hash, span.hash);
        span.rows += last.rows;
        span.isStale ||= last.isStale;
      }
      joined.push(span);
    }
    return joined;
  }
}

function fitTogether(first: Span, second: Span, rowsMax: number): boolean {
  const rows = first.rows + second.rows;
  const bytes = first.hash.bytes + second.hash.bytes;
  return rows <= rowsMax && bytes <= spanBytesMax;
}

function concatenated(first: PartialHash, second: PartialHash): PartialHash {
  return { crc: combineCrc32c(first.crc, second.crc, second.bytes), bytes: first.bytes + second.bytes };
}

/** Returns the index of the span that holds the row `id`, or `spans.length` if the row follows them all. */
function indexOf(spans: readonly Span[], id: number): number {
  return binarySearch(spans.length, (at) => spans[at]!.lastId >= id);
}
