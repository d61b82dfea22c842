/**
 * Lists one level of the tree that a separator defines over the keys. The keys below a branch are skipped
 * with a single seek to the end of the branch's prefix.
 */

import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { SubstringSearch } from "../substring-search.ts";
import { countLive } from "./count.ts";
import { MergedScan } from "./merged-scan.ts";
import type { ReadView } from "./read-view.ts";
import { isEmpty } from "./read-view.ts";

export interface LevelRequest {
  readonly span: KeySpan;
  /** The length in bytes of the common prefix. The separator is searched for after it. */
  readonly prefixLength: number;
  /** At least one byte. */
  readonly separator: BinaryKey;
  /** Maximum number of entries to return. */
  readonly limit: number;
  /** Whether to count the keys below each branch, which takes time for each of those keys. */
  readonly count: boolean;
  /** Receives the size in bytes of each entry as it is found. */
  readonly meter?: ((bytes: number) => void) | undefined;
}

export interface LevelEntry {
  /** The key or, for a branch, the common prefix of its keys including the separator. */
  readonly key: BinaryKey;
  readonly isBranch: boolean;
  /** 1 for a key, 0 for a branch that is not counted. */
  readonly count: number;
}

export interface Level {
  readonly entries: readonly LevelEntry[];
  /** The first key of the next page, if there is one. */
  readonly next: BinaryKey | undefined;
}

/**
 * Maximum bytes of keys in a page; only a page with a single key may be larger. Together with `next`, a page
 * stays below gRPC's default limit of 4 MiB.
 */
export const pageBytesMax = 1024 * 1024;
/** Rows per read. Kept small, because most of them may be skipped. */
const rowsPerReadMin = 2;
const rowsPerReadMax = 64;
/** The memory of an entry, besides its key. */
const entryBytes = 128;

/** Returns the smallest key after all keys that start with `prefix`, or undefined if there is none. */
function prefixSuccessor(prefix: BinaryKey): BinaryKey | undefined {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const unit = prefix.charCodeAt(at);
    if (unit < 0xff) return prefix.slice(0, at) + String.fromCharCode(unit + 1);
  }
  return undefined;
}

export function* readLevel(view: ReadView, request: LevelRequest): Steps<Level> {
  const found = yield* listEntries(view, request);
  if (!request.count) return found;

  const entries: LevelEntry[] = [];
  for (const entry of found.entries) {
    if (entry.isBranch) {
      const count = yield* countLive(view, within(request.span, entry.key));
      entries.push({ ...entry, count });
    } else {
      entries.push(entry);
    }
    yield;
  }
  return { entries, next: found.next };
}

/** Intersects the span with the keys below `branch`. A span may start or end inside a branch. */
function within({ from, to }: KeySpan, branch: BinaryKey): KeySpan {
  const end = prefixSuccessor(branch);
  const isEndEarlier = to === undefined || (end !== undefined && end < to);
  return { from: from > branch ? from : branch, to: isEndEarlier ? end : to };
}

function* listEntries(view: ReadView, request: LevelRequest): Steps<Level> {
  const page = new LevelPage(request, yield* SubstringSearch.of(request.separator));
  let rest = request.span;
  let rowsPerRead = rowsPerReadMin;

  while (!isEmpty(rest)) {
    const rows = yield* firstRows(view, rest, rowsPerRead);
    if (rows.length === 0) break;

    yield* page.addUntilBranch(rows);
    if (page.next !== undefined) break;

    const last = page.entries.at(-1)!;
    const from = last.isBranch ? prefixSuccessor(last.key) : `${last.key}\0`;
    if (from === undefined) break;
    rest = { from, to: rest.to };

    // Grow the reads while they return plain keys. Reset after a branch, because another branch may follow.
    rowsPerRead = last.isBranch ? rowsPerReadMin : Math.min(4 * rowsPerRead, rowsPerReadMax);
    yield;
  }
  return { entries: page.entries, next: page.next };
}

/** Collects entries up to the limits of a page. */
class LevelPage {
  readonly entries: LevelEntry[] = [];
  /** The first key that did not fit. */
  next: BinaryKey | undefined;
  readonly #request: LevelRequest;
  readonly #separatorSearch: SubstringSearch;
  #bytes = 0;

  constructor(request: LevelRequest, separatorSearch: SubstringSearch) {
    this.#request = request;
    this.#separatorSearch = separatorSearch;
  }

  /**
   * Adds an entry for each row. Stops if the page is full, or after a branch, which may contain the following
   * rows.
   */
  *addUntilBranch(rows: readonly Version[]): Steps<void> {
    const { prefixLength, separator, limit } = this.#request;
    for (const { key } of rows) {
      if (this.entries.length === limit) {
        this.next = key;
        return;
      }

      const separatorAt = yield* this.#separatorSearch.indexIn(key, prefixLength);
      const isBranch = separatorAt >= 0;
      const entry = isBranch
        ? { key: key.slice(0, separatorAt + separator.length), isBranch, count: 0 }
        : { key, isBranch, count: 1 };

      this.#bytes += entry.key.length;
      if (this.#bytes > pageBytesMax && this.entries.length > 0) {
        this.next = key;
        return;
      }

      this.entries.push(entry);
      this.#request.meter?.(entry.key.length + entryBytes);
      if (isBranch) return;
    }
  }
}

/** Returns the first rows of a span: at least one, unless the span has none. */
function* firstRows(view: ReadView, span: KeySpan, wanted: number): Steps<Version[]> {
  const scan = new MergedScan(view, span, { keysOnly: true, expectedRows: wanted });
  const rows: Version[] = [];
  for (;;) {
    scan.fill(rows, wanted);
    if (rows.length > 0 || scan.done) return rows;
    yield;
  }
}
