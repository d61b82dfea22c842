/**
 * Scans the live rows of a span in key order, merging overlay and backend. Writes between two calls do not
 * affect the scan.
 */
import type { BinaryKey, KeySpan, Version } from "../../backend/backend.ts";
import type { Cursor, OrderedMap } from "../../lib/ordered-map.ts";
import type { KeyChain } from "../overlay/generation.ts";
import type { ReadView } from "./read-view.ts";

/** Maximum number of keys that one call of `fill` examines, sized to fit between two clock checks. */
export const keysPerStep = 256;
/** Limits on the bytes returned and rows visited by one backend read, and on the number of reads per step. */
const backendReadBytes = 512 * 1024;
const backendVisits = 2048;
const readsPerStep = 2;
const longKeyBytes = 64 * 1024;

export interface MergedScanOptions {
  readonly descending?: boolean;
  /** Values are not needed. Overlay rows include theirs regardless. */
  readonly keysOnly?: boolean;
  /** The number of rows that the caller expects to need, if known. */
  readonly expectedRows?: number;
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
  #active: Cursor<KeyChain> | undefined;
  #sealed: Cursor<KeyChain> | undefined;
  #rows: Version[] = [];
  #nextRow = 0;
  readonly #readRows: number;

  constructor(view: ReadView, span: KeySpan, options: MergedScanOptions = {}) {
    this.#view = view;
    this.#descending = options.descending ?? false;
    this.#keysOnly = options.keysOnly ?? false;
    this.#readRows = Math.max(1, Math.min(options.expectedRows ?? keysPerStep, keysPerStep));
    this.#span = span;
    this.#rest = span;
    if (view.touchesOverlay) {
      this.#active = this.#start(view.active.ordered);
      if (view.sealed !== undefined) this.#sealed = this.#start(view.sealed.ordered);
    }
  }

  /**
   * Appends rows to `into` until it holds `maxRows`, the span is exhausted, or one step's worth of keys has
   * been examined.
   */
  fill(into: Version[], maxRows: number): void {
    const { revision } = this.#view;
    let reads = 0;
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
      let version: Version | undefined;
      if (this.#active?.key === key) {
        version = this.#active.value.at(revision);
        this.#active = this.#advance(this.#active);
      }
      if (this.#sealed?.key === key) {
        version ??= this.#sealed.value.at(revision);
        this.#sealed = this.#advance(this.#sealed);
      }
      if (row !== undefined && row.key === key) {
        version ??= row;
        this.#nextRow++;
      }
      if (version !== undefined && version.version !== 0) into.push(version);
    }
  }

  /** Returns the first, in scan order, of the three layers' next keys. */
  #nearest(row: BinaryKey | undefined): BinaryKey | undefined {
    let key = row;
    const active = this.#active?.key;
    if (active !== undefined && this.#comesBefore(active, key)) key = active;
    const sealed = this.#sealed?.key;
    if (sealed !== undefined && this.#comesBefore(sealed, key)) key = sealed;
    return key;
  }

  #comesBefore(key: BinaryKey, other: BinaryKey | undefined): boolean {
    if (other === undefined) return true;
    return this.#descending ? key > other : key < other;
  }

  #readBackend(span: KeySpan): void {
    const { backend, backendRevision } = this.#view;
    const part = backend.scanPart(span, {
      atRevision: backendRevision,
      limit: this.#readRows,
      bytes: backendReadBytes,
      visits: backendVisits,
      descending: this.#descending,
      keysOnly: this.#keysOnly,
    });
    this.#rows = part.rows;
    this.#nextRow = 0;
    this.#rest = part.rest;
  }

  #start(map: OrderedMap<KeyChain>): Cursor<KeyChain> | undefined {
    if (map.size === 0) return undefined;
    const cursor = map.cursor();
    let found: boolean;
    if (!this.#descending) found = cursor.seek(this.#span.from);
    else found = this.#span.to === undefined ? cursor.seekLast() : cursor.seekBelow(this.#span.to);
    return found && this.#inside(cursor.key) ? cursor : undefined;
  }

  #advance(cursor: Cursor<KeyChain>): Cursor<KeyChain> | undefined {
    const found = this.#descending ? cursor.previous() : cursor.next();
    return found && this.#inside(cursor.key) ? cursor : undefined;
  }

  #inside(key: BinaryKey): boolean {
    const { from, to } = this.#span;
    return this.#descending ? key >= from : to === undefined || key < to;
  }
}
