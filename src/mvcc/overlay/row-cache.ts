/**
 * Rows of the newest state in the form in which clients get them, so that a range over keys that were read before takes no
 * look into the backend: a row that lies there costs 3 us, and one from here next to nothing.
 *
 * A block has all rows of a span of keys. A change of one of its keys is noted beside it and worked in when the block is
 * read next; until then it costs the write a look for the block. `changed` is the revision of a block's last change, so it
 * is right for every revision from there on, also for a read that began some changes ago.
 */
import type { BinaryKey, KeySpan } from "../../backend/backend.ts";
import type { KeyValue } from "../../codec/kv.ts";
import type { Revision } from "../../lib/ids.ts";
import { OrderedMap } from "../../lib/ordered-map.ts";
import { type OverlayVersion, toKeyValue, versionOverheadBytes } from "./generation.ts";
import type { RowBlock } from "./row-block.ts";

/** What a block costs beside its rows: objects and the first and last key, in bytes. */
const blockOverheadBytes = 600;
const rowOverheadBytes = 12;
/** So that a look at all of them is short. */
const blocksMax = 16_384;
/** A block with more changes than this is forgotten: it is written more than read. */
const changesMax = 64;
/** Changes that are remembered to tell whether rows that were read a moment ago are still right. */
const recentMax = 4096;
/** When there is no room, one of so many blocks takes the place of an old one. If every block did, a walk over more rows than
 * there is room for would find none of them the next time. */
const replaceEvery = 8;

interface Entry {
  readonly from: BinaryKey;
  /** Undefined: to the end of all keys. */
  readonly to: BinaryKey | undefined;
  block: RowBlock;
  /** The revision of its last change, worked in or not. */
  changed: Revision;
  /** Newest rows of keys whose rows in the block are old; undefined for deleted keys. */
  changes: Map<BinaryKey, KeyValue | undefined>;
  bytes: number;
  /** It was read since the last look for blocks to forget. */
  used: boolean;
}

/** What there is from some key on. */
export interface CachedRows {
  /** All rows of a span that the key lies in. Undefined: they have to be read. */
  readonly block: RowBlock | undefined;
  /** Where that span ends, or what has to be read; undefined is the end of all keys. */
  readonly to: BinaryKey | undefined;
}

export class RowCache {
  readonly #limitBytes: number;
  /** By the first key of their spans, which do not overlap. */
  readonly #entries = new OrderedMap<Entry>();
  readonly #cursor = this.#entries.cursor();
  /** In the order in which they came or were spared. */
  readonly #queue = new Set<Entry>();
  #bytes = 0;
  #refused = 0;
  /** Nobody reads: writes need not be noted. */
  #isIdle = true;
  /** The last changes by their revisions, all after `recentAfter`. */
  #recentKeys: BinaryKey[] = [];
  #recentRevisions: Revision[] = [];
  #recentAfter = 0 as Revision;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** To be called before a read whose rows may be added. From now on changes are noted; there were some at `newest` and before. */
  begin(newest: Revision): void {
    if (!this.#isIdle || this.#limitBytes === 0) return;
    this.#isIdle = false;
    this.#recentAfter = newest;
  }

  /** A key was put or deleted, perhaps in a transaction that is not committed yet. */
  note(version: OverlayVersion): void {
    if (this.#isIdle) return;
    const { key, modRevision } = version;
    this.#recentKeys.push(key);
    this.#recentRevisions.push(modRevision);
    if (this.#recentKeys.length === 2 * recentMax) this.#dropOldChanges();
    const entry = this.#entryOf(key);
    if (entry === undefined) return;
    const { changes } = entry;
    // Not the version itself: it leads to all older ones of its key.
    const kv = version.version === 0 ? undefined : toKeyValue(version, version.keyBytes);
    const bytes = changes.has(key) ? -sizeOf(changes.get(key)) : key.length + versionOverheadBytes;
    changes.set(key, kv);
    entry.changed = modRevision;
    this.#resize(entry, entry.bytes + bytes + sizeOf(kv));
    if (changes.size > changesMax || this.#bytes > this.#limitBytes) this.#remove(entry);
  }

  /** What there is from `key` on, as it was at `revision`. */
  find(key: BinaryKey, revision: Revision): CachedRows {
    const entry = this.#entryOf(key);
    if (entry === undefined) {
      return { block: undefined, to: this.#cursor.seekAbove(key) ? this.#cursor.key : undefined };
    }
    if (entry.changed > revision) return { block: undefined, to: entry.to };
    if (entry.changes.size > 0) this.#settle(entry);
    entry.used = true;
    return { block: entry.block, to: entry.to };
  }

  /** Keeps all the rows of a span, as they were at `revision`, if there is room and none has changed since. */
  add({ from, to }: KeySpan, block: RowBlock, revision: Revision): void {
    if (from === to) return;
    const bytes = bytesOf(block);
    if (this.#isIdle || bytes > this.#limitBytes / 8 || this.#overlaps({ from, to })) return;
    if (this.#hasChanged({ from, to }, revision) || !this.#makeRoom(bytes)) return;
    const entry: Entry = { from, to, block, changed: revision, changes: new Map(), bytes: 0, used: false };
    this.#entries.set(from, entry);
    this.#queue.add(entry);
    this.#resize(entry, bytes);
  }

  clear(): void {
    for (const entry of this.#queue) this.#remove(entry);
  }

  /** Forgets what was not read since the last call. True if nothing is left. */
  forgetUnused(): boolean {
    for (const entry of this.#queue) {
      if (!entry.used) this.#remove(entry);
      entry.used = false;
    }
    if (this.#queue.size > 0) return false;
    this.#isIdle = true;
    this.#recentKeys = [];
    this.#recentRevisions = [];
    return true;
  }

  #entryOf(key: BinaryKey): Entry | undefined {
    if (!this.#cursor.seekAtOrBelow(key)) return undefined;
    const entry = this.#cursor.value;
    return entry.to === undefined || key < entry.to ? entry : undefined;
  }

  /** Works the changes in. */
  #settle(entry: Entry): void {
    const changes = [...entry.changes].sort(([a], [b]) => (a < b ? -1 : 1));
    entry.changes = new Map();
    entry.block = entry.block.with(changes.map(([key, kv]) => ({ key, kv })));
    this.#resize(entry, bytesOf(entry.block));
  }

  /** Whether somebody else has added rows of the span. */
  #overlaps({ from, to }: KeySpan): boolean {
    if (this.#entryOf(from) !== undefined) return true;
    return this.#cursor.seekAbove(from) && (to === undefined || this.#cursor.key < to);
  }

  #hasChanged({ from, to }: KeySpan, revision: Revision): boolean {
    if (revision < this.#recentAfter) return true;
    const keys = this.#recentKeys;
    const revisions = this.#recentRevisions;
    for (let at = keys.length - 1; at >= 0 && revisions[at]! > revision; at--) {
      const key = keys[at]!;
      if (key >= from && (to === undefined || key < to)) return true;
    }
    return false;
  }

  #dropOldChanges(): void {
    this.#recentAfter = this.#recentRevisions[recentMax - 1]!;
    this.#recentKeys = this.#recentKeys.slice(recentMax);
    this.#recentRevisions = this.#recentRevisions.slice(recentMax);
  }

  #makeRoom(bytes: number): boolean {
    const hasRoom = () => this.#bytes + bytes <= this.#limitBytes && this.#queue.size < blocksMax;
    if (hasRoom()) return true;
    if (this.#refused++ % replaceEvery !== 0) return false;
    for (const entry of this.#queue) {
      if (hasRoom()) break;
      if (entry.used) {
        entry.used = false;
        this.#queue.delete(entry);
        this.#queue.add(entry);
      } else {
        this.#remove(entry);
      }
    }
    return true;
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.from);
    this.#queue.delete(entry);
    this.#bytes -= entry.bytes;
  }

  #resize(entry: Entry, bytes: number): void {
    this.#bytes += bytes - entry.bytes;
    entry.bytes = bytes;
  }
}

const sizeOf = (kv: KeyValue | undefined): number => kv?.value.length ?? 0;

const bytesOf = (block: RowBlock): number =>
  block.bytes.length + block.rows * rowOverheadBytes + blockOverheadBytes;
