/**
 * Scans the live rows of a span in key order, merging overlay and backend. Writes between two calls do not
 * affect the scan.
 *
 * Deleted keys are not visited: the backend does not return them, the generations' indexes skip them, and
 * backend rows that the overlay has deleted are read once and then skipped (shadowed-spans.ts).
 */
import { type BinaryKey, type KeySpan, spanAfter, type Version } from "../../backend/backend.ts";
import { ChainCursor } from "../overlay/chain-index.ts";
import type { KeyChain } from "../overlay/generation.ts";
import { isEmpty, type ReadView } from "./read-view.ts";

/** Maximum number of keys that one call of `fill` examines, sized to fit between two clock checks. */
export const keysPerStep = 256;
/** Limits on the bytes returned and rows visited by one backend read, and on the number of reads per step. */
const backendReadBytes = 512 * 1024;
const backendVisits = 2048;
const readsPerStep = 2;
const longKeyBytes = 64 * 1024;
/** Skipping a span after the first row takes another backend read, which costs as much as this many rows. */
const shadowedRowsMin = 16;

export interface MergedScanOptions {
  readonly descending?: boolean;
  /** Values are not needed. Overlay rows include theirs regardless. */
  readonly keysOnly?: boolean;
  /** The number of rows that the caller expects to need, if known. */
  readonly expectedRows?: number;
  /** The size of the caller's batches. A paused scan holds what it has read, so small batches make it read less ahead. */
  readonly batchBytes?: number;
}

export class MergedScan {
  /** No rows are left. */
  done = false;
  readonly #view: ReadView;
  readonly #descending: boolean;
  readonly #keysOnly: boolean;
  readonly #span: KeySpan;
  /** The part of the span that has not been read from the backend yet. */
  #rest: KeySpan | undefined;
  #active: ChainCursor<KeyChain> | undefined;
  #sealed: ChainCursor<KeyChain> | undefined;
  #rows: Version[] = [];
  #nextRow = 0;
  #readRows: number;
  readonly #readBytes: number;
  /** The last key examined. */
  #lastKey: BinaryKey | undefined;
  /** The last backend row that the overlay has not changed, and the number of backend rows since. */
  #lastUnshadowed: BinaryKey | undefined;
  #shadowedRows = 0;

  constructor(view: ReadView, span: KeySpan, options: MergedScanOptions = {}) {
    this.#view = view;
    this.#descending = options.descending ?? false;
    this.#keysOnly = options.keysOnly ?? false;
    this.#readRows = Math.max(1, Math.min(options.expectedRows ?? keysPerStep, keysPerStep));
    this.#readBytes = Math.min(2 * (options.batchBytes ?? backendReadBytes), backendReadBytes);
    this.#span = span;
    this.#rest = span;
  }

  /**
   * Appends rows to `into` until it holds `maxRows`, the span is exhausted, or one step's worth of keys has
   * been examined.
   */
  fill(into: Version[], maxRows: number): void {
    if (!this.#view.prepareIndexes()) return;
    let reads = 0;
    let bytes = 0;
    for (let scanned = 0; scanned < keysPerStep && into.length < maxRows; scanned++) {
      const row = this.#rows[this.#nextRow];
      if (row === undefined && this.#rest !== undefined) {
        if (reads++ === readsPerStep) return;
        this.#readBackend(this.#rest);
        // A seek among very long keys reads several of them in full, which uses up the step.
        if ((this.#rows.at(-1)?.key.length ?? 0) > longKeyBytes) reads = readsPerStep;
        continue;
      }
      const key = this.#nearest(row?.key);
      if (key === undefined) {
        this.done = true;
        return;
      }
      const version = this.#visit(key, row !== undefined && row.key === key ? row : undefined);
      if (version === "skipped") {
        const skipped = (this.#keysOnly ? this.#view.keyAt(key) : this.#view.versionAt(key))!;
        into.push(skipped);
        bytes += key.length + skipped.value.length;
        if (bytes > this.#readBytes) return;
      } else if (version !== undefined && version.version !== 0) {
        into.push(version);
      }
    }
  }

  /**
   * Advances past `key`, and returns its visible version. "skipped" means that this version is a backend row
   * in a shadowed span, because the overlay changed the key only after the view's revision.
   */
  #visit(key: BinaryKey, row: Version | undefined): Version | "skipped" | undefined {
    const view = this.#view;
    if (!view.touchesOverlay) {
      this.#nextRow++;
      return row;
    }
    this.#lastKey = key;
    const inActive = this.#active?.take(key);
    const inSealed = this.#sealed?.take(key);
    // The cursors omit deleted keys, but their tombstones still hide the layers below.
    const version =
      (inActive ?? view.active.chainIfDeleted(key))?.at(view.revision) ??
      (inSealed ?? view.sealed?.chainIfDeleted(key))?.at(view.revision);
    if (row === undefined) return version ?? ((inSealed ?? inActive)!.wasLive ? "skipped" : undefined);
    this.#nextRow++;
    if (version !== undefined) {
      this.#shadowedRows++;
      if (this.#nextRow === this.#rows.length) this.#recordShadowed(this.#rest);
      return version;
    }
    if (this.#shadowedRows > 0) {
      const { from, to } = this.#span;
      this.#recordShadowed(this.#descending ? { from, to: `${key}\0` } : { from: key, to });
    }
    this.#lastUnshadowed = key;
    this.#shadowedRows = 0;
    return row;
  }

  /** Records that the backend rows between the last unshadowed one and `rest` are shadowed, if that saves time. */
  #recordShadowed(rest: KeySpan | undefined): void {
    const last = this.#lastUnshadowed;
    if (last !== undefined && this.#shadowedRows < shadowedRowsMin) return;
    const { from, to } = last === undefined ? this.#span : spanAfter(this.#span, last, this.#descending);
    if (rest === undefined) this.#view.shadowed.add({ from, to });
    else this.#view.shadowed.add(this.#descending ? { from: rest.to!, to } : { from, to: rest.from });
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

  /** Reads the next rows of `rest` that are outside the shadowed spans. */
  #readBackend(rest: KeySpan): void {
    const view = this.#view;
    const descending = this.#descending;
    let unread: KeySpan | undefined = rest;
    let shadowed = view.touchesOverlay ? view.shadowed.firstIn(rest, descending) : undefined;
    const skips = shadowed !== undefined && partBefore(rest, shadowed, descending) === undefined;
    if (skips) {
      unread = partAfter(rest, shadowed!, descending);
      shadowed = unread && view.shadowed.firstIn(unread, descending);
    }
    // A shadowed span may rely on keys that entered the overlay after the cursors were opened.
    if (view.touchesOverlay && (skips || this.#active === undefined)) this.#openCursors();
    if (unread === undefined) {
      this.#rest = undefined;
      return;
    }
    const span = shadowed === undefined ? unread : partBefore(unread, shadowed, descending)!;
    const part = view.backend.scanPart(span, {
      atRevision: view.backendRevision,
      limit: this.#readRows,
      bytes: this.#readBytes,
      visits: backendVisits,
      descending,
      keysOnly: this.#keysOnly,
    });
    this.#rows = part.rows;
    this.#nextRow = 0;
    if (part.rest === undefined) this.#rest = partAfter(unread, span, descending);
    else
      this.#rest = descending ? { from: rest.from, to: part.rest.to } : { from: part.rest.from, to: rest.to };
    if (part.rows.length === 0 && view.touchesOverlay) this.#recordShadowed(this.#rest);
    // If the overlay has replaced or deleted rows, more are needed than the caller expects.
    if (this.#shadowedRows > 0) this.#readRows = Math.min(4 * this.#readRows, keysPerStep);
  }

  #openCursors(): void {
    const { active, sealed, revision } = this.#view;
    const last = this.#lastKey;
    const span = last === undefined ? this.#span : spanAfter(this.#span, last, this.#descending);
    this.#active = new ChainCursor(active.ordered, span, revision, this.#descending);
    this.#sealed = sealed && new ChainCursor(sealed.ordered, span, revision, this.#descending);
  }
}

/** The keys of `span` that a scan reaches before `other`, which overlaps it. */
function partBefore({ from, to }: KeySpan, other: KeySpan, descending: boolean): KeySpan | undefined {
  if (descending) return other.to === undefined ? undefined : nonEmpty({ from: other.to, to });
  return nonEmpty({ from, to: other.from });
}

/** The keys of `span` that a scan reaches after `other`, which overlaps it. */
function partAfter(span: KeySpan, other: KeySpan, descending: boolean): KeySpan | undefined {
  return partBefore(span, other, !descending);
}

const nonEmpty = (span: KeySpan): KeySpan | undefined => (isEmpty(span) ? undefined : span);
