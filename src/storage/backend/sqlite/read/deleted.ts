/**
 * Finds the keys that were deleted after a revision. A scan or count at that revision needs them in addition
 * to the rows of `cur`.
 *
 * Most such reads are only slightly behind, so the latest deletions are kept in memory, and the read's cost
 * does not depend on the number of older tombstones. Reads at earlier revisions search the span in
 * `tombstone`.
 */

import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { type BinaryKey, type KeySpan, type SealedMemtable, spanAfter } from "../../backend.ts";
import { KeyTable } from "../format/key-tables.ts";
import { KeyCodec } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import type { ReadTimer } from "../page-cache/read-timer.ts";
import { pastVisitsMax } from "./past.ts";
import type { ReadTransaction } from "./read-transaction.ts";

/** Memory for recent deletions: about 8,000 keys of 50 bytes. */
const recentBytesMax = 1024 * 1024;
const deletionOverheadBytes = 80;

/** The deleted key was live at most from revision `from` until just before `until`. */
interface Deletion {
  readonly key: BinaryKey;
  from: number;
  readonly until: number;
}

export interface DeletedPart {
  /** Verified rows of `tombstone`, in scan order. */
  readonly rows: readonly Row[];
  /** The part of the span that was not searched. */
  readonly rest: KeySpan | undefined;
}

export interface DeletedSearch {
  readonly span: KeySpan;
  readonly revision: number;
  readonly descending: boolean;
  /** Maximum number of tombstones to visit. */
  readonly visits: number;
}

const none: DeletedPart = { rows: [], rest: undefined };

export class DeletedReader {
  readonly #timer: ReadTimer;
  readonly #codec: KeyCodec;
  readonly #transaction: ReadTransaction;
  readonly #table: KeyTable;
  /** All deletions after `#recentAfter` up to `#recordedRevision`, oldest first. */
  readonly #recent: Deletion[] = [];
  #recentBytes = 0;
  #recentAfter: number;
  #recordedRevision: number;

  constructor(
    db: SqliteDatabase,
    file: string,
    transaction: ReadTransaction,
    revision: number,
    timer: ReadTimer,
  ) {
    this.#timer = timer;
    this.#codec = KeyCodec.ofReader(db, file);
    this.#transaction = transaction;
    this.#table = new KeyTable(db, file, "tombstone");
    this.#recentAfter = revision;
    this.#recordedRevision = revision;
  }

  /** Records the deletions of a memtable before it is written. A retried memtable is ignored. */
  record({ versions, rangeTombstones, revision, isImport }: SealedMemtable): void {
    if (revision <= this.#recordedRevision) {
      // An import may continue a revision with further deletions, which only the table then has.
      if (isImport) this.evict(revision);
      return;
    }
    this.#recordedRevision = revision;

    for (const deletion of latestDeletions(versions)) {
      this.#recent.push(deletion);
      this.#recentBytes += bytesOf(deletion);
    }

    // The keys of a range tombstone are unknown, so reads from before it must search the table.
    const unknownUpTo = rangeTombstones?.at(-1)?.modRevision ?? 0;
    this.evict(unknownUpTo);
  }

  /** Evicts the deletions up to `revision`, and then the oldest ones until the rest fit. */
  evict(revision: number): void {
    let evicted = 0;
    for (const deletion of this.#recent) {
      const fits = this.#recentBytes <= recentBytesMax;
      if (fits && deletion.until > revision) break;

      this.#recentBytes -= bytesOf(deletion);
      this.#recentAfter = deletion.until;
      evicted++;
    }
    this.#recent.splice(0, evicted);
    this.#recentAfter = Math.max(this.#recentAfter, revision);
  }

  /**
   * Returns up to `pastVisitsMax` tombstones, which include those of the keys that were live at the revision.
   */
  find(search: DeletedSearch): DeletedPart {
    const { revision } = search;
    const lastDeletion = this.#recent.at(-1)?.until ?? this.#recentAfter;
    if (revision >= lastDeletion || !this.#transaction.isAfter(revision)) return none;
    if (revision >= this.#recentAfter) return this.#findRecent(search);
    return this.#findInTable(search);
  }

  #findRecent({ span, revision, descending }: DeletedSearch): DeletedPart {
    const first = new FirstKeys(span, descending);
    const recent = this.#recent;
    // Keys are often deleted in key order, which is the best order to add them in.
    const start = recent.findLastIndex(({ until }) => until <= revision) + 1;
    for (let step = 0; step < recent.length - start; step++) {
      const at = descending ? recent.length - 1 - step : start + step;
      const { key, from } = recent[at]!;
      if (from <= revision) first.add(key);
    }

    const { keys, rest } = first.result();
    const rows: Row[] = [];
    this.#timer.startLoop();
    for (const key of keys) {
      // A key without a tombstone is in `cur`: it was re-created, or its deletion is not committed yet.
      const row = this.#table.verifyAround(this.#codec.encode(key));
      if (row !== undefined) rows.push(row);
      if (this.#timer.isOver()) return { rows, rest: spanAfter(span, key, descending) };
    }
    return { rows, rest };
  }

  #findInTable({ span, revision, descending, visits }: DeletedSearch): DeletedPart {
    const walk = { descending, rowsMax: visits, timer: this.#timer };
    const rows: Row[] = [];
    let last: Row | undefined;

    this.#timer.startLoop();
    const isExhausted = this.#table.walk(this.#codec.encodeSpan(span), walk, (row) => {
      last = row;
      if (row.modRevision > revision) rows.push(row);
      return rows.length < pastVisitsMax;
    });
    return { rows, rest: isExhausted ? undefined : spanAfter(span, this.#codec.keyOf(last!), descending) };
  }
}

const bytesOf = ({ key }: Deletion): number => key.length + deletionOverheadBytes;

/**
 * Returns the deletions among `versions`, oldest first. If it omits earlier ones, the result exceeds
 * `recentBytesMax`. Its first deletion is then evicted, which moves `#recentAfter` past the omitted ones.
 */
function latestDeletions(versions: SealedMemtable["versions"]): Deletion[] {
  const deletions: Deletion[] = [];
  const withoutStart = new Map<BinaryKey, Deletion>();
  let bytes = 0;

  for (let at = versions.length - 1; at >= 0 && bytes <= recentBytesMax; at--) {
    const { key, version, modRevision } = versions[at]!;
    if (version === 0) {
      const deletion = { key, from: 0, until: modRevision };
      deletions.push(deletion);
      withoutStart.set(key, deletion);
      bytes += bytesOf(deletion);
    } else if (withoutStart.size > 0) {
      const deletion = withoutStart.get(key);
      if (deletion === undefined) continue;
      deletion.from = versions[at]!.createRevision;
      withoutStart.delete(key);
    }
  }
  return deletions.reverse();
}

/** Selects the first `pastVisitsMax` distinct keys of a span, in scan order, without sorting all of them. */
class FirstKeys {
  readonly #span: KeySpan;
  readonly #descending: boolean;
  #keys: BinaryKey[] = [];
  /** The last key that is kept, once later ones have been dropped. */
  #last: BinaryKey | undefined;

  constructor(span: KeySpan, descending: boolean) {
    this.#span = span;
    this.#descending = descending;
  }

  add(key: BinaryKey): void {
    const { from, to } = this.#span;
    const isInSpan = key >= from && (to === undefined || key < to);
    if (!isInSpan || this.#isAfterLast(key)) return;

    this.#keys.push(key);
    if (this.#keys.length === 2 * pastVisitsMax) this.#trim();
  }

  #isAfterLast(key: BinaryKey): boolean {
    if (this.#last === undefined) return false;
    return this.#descending ? key < this.#last : key > this.#last;
  }

  result(): { keys: BinaryKey[]; rest: KeySpan | undefined } {
    this.#trim();
    const rest = this.#last === undefined ? undefined : spanAfter(this.#span, this.#last, this.#descending);
    return { keys: this.#keys, rest };
  }

  #trim(): void {
    const keys = [...new Set(this.#keys)].sort();
    if (this.#descending) keys.reverse();
    if (keys.length > pastVisitsMax) this.#last = keys[pastVisitsMax - 1];
    this.#keys = keys.slice(0, pastVisitsMax);
  }
}
