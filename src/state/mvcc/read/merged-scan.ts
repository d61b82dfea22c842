/**
 * Scans the live rows of a span in key order, merging overlay and backend. Writes between two calls do not
 * affect the scan.
 *
 * The backend does not return deleted keys, and the memtables' indexes skip them. Backend rows that the
 * overlay has deleted are read and discarded once, and later scans seek past them (`HiddenSpans`).
 */
import { Arena } from "../../../lib/arena.ts";
import {
  type BinaryKey,
  type KeyMetadata,
  type KeySpan,
  type ScanPart,
  spanAfter,
  type Version,
} from "../../../storage/backend/backend.ts";
import { ChainCursor } from "../overlay/chain-index.ts";
import type { KeyChain } from "../overlay/memtable.ts";
import type { ReadView } from "./read-view.ts";

/** Maximum number of keys that one call of `fill` examines, sized to fit between two clock checks. */
export const keysPerStep = 256;
/** Limits on the bytes returned and rows visited by one backend read, and on the number of reads per step. */
const backendReadBytes = 512 * 1024;
const backendVisits = 2048;
const readsPerStep = 2;
const longKeyBytes = 64 * 1024;
/** A paused scan does not keep a row above this size, or the memory that it was read into. */
export const largeRowBytes = 256 * 1024;
/** Approximate size of a row in addition to its key and value. */
export const rowOverheadBytes = 32;

export interface MergedScanOptions {
  readonly descending?: boolean;
  /** Values are not needed. Overlay rows include theirs regardless. */
  readonly keysOnly?: boolean;
  /** The number of rows that the caller expects to need, if known. */
  readonly expectedRows?: number | undefined;
  /** Rows that it rejects are skipped, and their values are not read. */
  readonly filter?: ((row: KeyMetadata) => boolean) | undefined;
  /**
   * The size of the caller's batches. A paused scan holds what it has read, so small batches make it read
   * less ahead.
   */
  readonly bytes?: number;
  /**
   * The caller no longer uses the values in an array once it passes another one to `fill`, so their memory is
   * reused.
   */
  readonly reusesValues?: boolean;
  /** With `reusesValues`: only the lengths of the values are needed, so their content may be arbitrary. */
  readonly lengthsOnly?: boolean;
}

export class MergedScan {
  /** No rows are left. */
  done = false;
  /** The number of rows so far, including those that the filter rejected. */
  liveKeys = 0;
  /** The last key that was examined, live or not. */
  lastKey: BinaryKey | undefined = undefined;
  readonly #options: MergedScanOptions;
  readonly #view: ReadView;
  readonly #descending: boolean;
  readonly #keysOnly: boolean;
  /** The part of the span that has not been read from the backend yet. */
  #rest: KeySpan | undefined;
  #active: ChainCursor<KeyChain> | undefined;
  #sealed: ChainCursor<KeyChain> | undefined;
  #rows: Version[] = [];
  #nextRow = 0;
  /** The number of rows of the last backend read. */
  #previousRows = 0;
  #readRows: number;
  readonly #readBytes: number;
  /** With `reusesValues`, the memory of the last two backend reads, the latest first. */
  #arenas: [Arena, Arena] | undefined;
  /** The array that held rows of the earlier read when the latest one started. */
  #filling: Version[] | undefined;

  constructor(view: ReadView, span: KeySpan, options: MergedScanOptions = {}) {
    this.#view = view;
    this.#options = options;
    this.#descending = options.descending ?? false;
    this.#keysOnly = options.keysOnly ?? false;
    this.#readRows = Math.max(1, Math.min(options.expectedRows ?? keysPerStep, keysPerStep));
    this.#readBytes = Math.min(options.bytes ?? backendReadBytes, backendReadBytes);
    this.#rest = span;
    if (options.reusesValues) this.#arenas = [new Arena(), new Arena()];
  }

  /**
   * Appends rows to `into` until it holds `maxRows`, they add up to `bytesMax`, the span is exhausted, or one
   * step's worth of keys has been examined. Returns the approximate size of those rows in bytes.
   */
  fill(into: Version[], maxRows: number, bytesMax = Number.POSITIVE_INFINITY): number {
    if (!this.#view.prepareIndexes()) return 0;

    const { touchesOverlay } = this.#view;
    let scanned = 0;
    let reads = 0;
    let bytes = 0;
    while (scanned < keysPerStep && into.length < maxRows && bytes < bytesMax) {
      const needsRead = this.#nextRow >= this.#rows.length && this.#rest !== undefined;
      if (needsRead) {
        if (reads >= readsPerStep) break;
        reads += this.#refill(into);
        continue;
      }

      scanned++;
      const version = this.#takeNextKey(touchesOverlay);
      if (this.done) break;
      if (version === undefined) continue;

      this.liveKeys++;
      if (this.#options.filter?.(version) === false) continue;
      into.push(version);
      bytes += this.#sizeOf(version);
    }
    this.#releaseLargeRow();
    return bytes;
  }

  /** Any number of scans may wait for their clients, and no budget counts what they have read. */
  #releaseLargeRow(): void {
    const isConsumed = this.#nextRow > 0 && this.#nextRow === this.#rows.length;
    const last = isConsumed ? this.#rows[this.#nextRow - 1] : undefined;
    if (last === undefined || this.#sizeOf(last) <= largeRowBytes) return;

    // This shares the string of `lastKey`, whereas the backend's bound is another copy.
    this.#rest &&= spanAfter(this.#rest, last.key, this.#descending);
    this.#rows = [];
    this.#nextRow = 0;
    if (this.#arenas !== undefined) this.#arenas = [new Arena(), new Arena()];
  }

  /** Reads the next rows of the backend. Returns the number of reads that this counts as. */
  #refill(into: Version[]): number {
    const { layers } = this.#view;
    const { slowReads } = layers;
    this.#readBackend(this.#rest!, this.#arenaFor(into));

    const wasSlow = layers.slowReads !== slowReads;
    // A seek among very long keys reads several of them in full, which uses up the step.
    const hasLongKey = (this.#rows.at(-1)?.key.length ?? 0) > longKeyBytes;
    return wasSlow || hasLongKey ? readsPerStep : 1;
  }

  /** Advances past the next key, and returns its live version, if any. Sets `done` if no key is left. */
  #takeNextKey(touchesOverlay: boolean): Version | undefined {
    let row = this.#nextRow < this.#rows.length ? this.#rows[this.#nextRow] : undefined;
    const key = touchesOverlay ? this.#nearest(row?.key) : row?.key;
    if (key === undefined) {
      this.done = true;
      return undefined;
    }

    this.lastKey = key;
    if (row?.key === key) this.#nextRow++;
    else row = undefined;

    const version = touchesOverlay ? this.#takeOverlay(key, row) : row;
    return version?.version === 0 ? undefined : version;
  }

  #sizeOf(version: Version): number {
    const valueBytes = this.#keysOnly ? 0 : (version.valueBytes ?? version.value.length);
    return version.key.length + valueBytes + rowOverheadBytes;
  }

  /** Advances the memtables' cursors past `key`, and returns its live version, if any. */
  #takeOverlay(key: BinaryKey, row: Version | undefined): Version | undefined {
    const view = this.#view;
    const inActive = this.#active?.take(key);
    const inSealed = this.#sealed?.take(key);
    // The cursors omit deleted keys, but their tombstones still hide the layers below.
    const version =
      view.versionIn(inActive ?? view.active.chainIfDeleted(key)) ??
      view.versionIn(inSealed ?? view.sealed?.chainIfDeleted(key)) ??
      row;
    if (version === undefined) return undefined;
    if (version.version !== 0 && !view.isRangeDeleted(version)) return version;

    // More rows are needed than the caller expects, and a deleted row is usually one of many.
    this.#readRows = Math.min(this.#readRows + 4, keysPerStep);
    return undefined;
  }

  /** Returns the first, in scan order, of the three layers' next keys. */
  #nearest(row: BinaryKey | undefined): BinaryKey | undefined {
    let key = row;
    const active = this.#active?.entry?.key;
    if (active !== undefined && this.#comesBefore(active, key)) key = active;
    const sealed = this.#sealed?.entry?.key;
    if (sealed !== undefined && this.#comesBefore(sealed, key)) key = sealed;
    return key;
  }

  #comesBefore(key: BinaryKey, other: BinaryKey | undefined): boolean {
    if (other === undefined) return true;
    return this.#descending ? key > other : key < other;
  }

  /** Returns the memory for the next backend read. */
  #arenaFor(into: Version[]): Arena | undefined {
    if (this.#arenas === undefined) return undefined;

    const [latest, earlier] = this.#arenas;
    const isEarlierInUse = into === this.#filling;
    const arena = isEarlierInUse ? new Arena() : earlier;
    arena.reset();

    this.#arenas = [arena, latest];
    this.#filling = into.length > 0 ? into : undefined;
    return arena;
  }

  /** Reads the next rows of `rest`. */
  #readBackend(rest: KeySpan, arena: Arena | undefined): void {
    const view = this.#view;
    if (view.touchesOverlay && this.#active === undefined) this.#openCursors(rest);
    const span = view.hidden.skip(rest, view.completeRevision, this.#descending);
    if (span === undefined) {
      this.#rest = undefined;
      return;
    }

    const part = view.backend.scanPart(span, {
      atRevision: view.backendRevision,
      limit: this.#readRows,
      bytes: this.#readBytes,
      expectedRows: this.#previousRows > 0 ? this.#previousRows : undefined,
      visits: backendVisits,
      descending: this.#descending,
      keysOnly: this.#keysOnly,
      arena,
      lengthsOnly: this.#options.lengthsOnly,
      wantsValue: this.#options.filter,
    });
    this.#rows = part.rows;
    this.#previousRows = part.rows.length;
    this.#nextRow = 0;
    this.#rest = part.rest;
    if (view.touchesOverlay) this.#recordHidden(span, part, span !== rest);
  }

  /** Records the start of `span`, up to its first row that the overlay has not deleted. */
  #recordHidden(span: KeySpan, { rows, rest }: ScanPart, followsHidden: boolean): void {
    const view = this.#view;
    const firstLive = rows.find((row) => !this.#isDeleted(row));
    if (firstLive === rows[0] && !followsHidden) return;

    let { from, to } = span;
    if (this.#descending) from = firstLive ? `${firstLive.key}\0` : (rest?.to ?? from);
    else to = firstLive?.key ?? rest?.from ?? to;
    view.hidden.add({ from, to }, view.revision);
  }

  #isDeleted(row: Version): boolean {
    const view = this.#view;
    const chain = view.active.chainIfDeleted(row.key) ?? view.sealed?.chainIfDeleted(row.key);
    return view.versionIn(chain)?.version === 0 || view.isRangeDeleted(row);
  }

  #openCursors(span: KeySpan): void {
    const { active, sealed, completeRevision: revision } = this.#view;
    this.#active = new ChainCursor(active.ordered, span, revision, this.#descending);
    this.#sealed = sealed && new ChainCursor(sealed.ordered, span, revision, this.#descending);
  }
}
