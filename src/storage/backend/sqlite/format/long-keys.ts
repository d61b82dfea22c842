/**
 * Converts between keys and stored keys, which are short and sort in the same order. All tables hold stored
 * keys. See "Long keys" in DESIGN.md.
 *
 *   stored key = the first 256 bytes, then any number of (code, up to 32 bytes)
 *
 * The bytes before a code are a stem. The first key that continued a stem left its next bytes in the table
 * `tail`. A code stands for the bytes that a key has in common with that tail: it is their number, or the
 * complement of their number if the key sorts after the tail. Below a tail, more common bytes make a key
 * greater, and above it they make it smaller.
 */
import { fromBinaryKey, toBinaryKey } from "../../../../lib/binary-key.ts";
import { concatBytes } from "../../../../lib/bytes.ts";
import { noteGarbage } from "../../../../runtime/memory/memory-pressure.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { type BinaryKey, type KeySpan, plainKeyBytesMax } from "../../backend.ts";
import { BackendCorruptError, unlessCorrupt } from "../../errors.ts";
import { keyPartChecksum } from "./checksums.ts";
import { KeyPath } from "./key-path.ts";
import { justAbove, KeyTable, type StoredSpan } from "./key-tables.ts";
import type { Row } from "./record.ts";
import { headTableNames, type KeyPartRow } from "./schema.ts";
import { keyName, outOfOrder, verifyKeyPart } from "./verify-row.ts";

const codeBytes = 4;
/** The bytes of the key that follow a code. */
const literalBytes = 32;
const levelBytes = codeBytes + literalBytes;
/**
 * A tail has at most this many times the bytes of the key before it. Every key that continues a stem reads
 * the whole tail, so this bounds that cost by the key's own length.
 */
const tailFactorMax = 16;
/** A conversion leaves a tail behind as a row, as a string, and within the key. */
const copiesPerTail = 3;
/** Separates the numbers of the tails that one key adds. It is above every seq. */
const tailNumberStep = 2 ** 48;

/** A verified row of `stem`, with its unverified row of `tail`. */
interface StemRow extends KeyPartRow {
  readonly tail: Uint8Array | null;
  readonly tail_check: number;
}

export class KeyCodec {
  readonly #file: string;
  readonly #stemFrom: SqliteStatement<StemRow>;
  readonly #stemBefore: SqliteStatement<KeyPartRow>;
  readonly #path: KeyPath | undefined;

  /** For a connection that never writes. It is faster for nested keys. */
  static ofReader(db: SqliteDatabase, file: string): KeyCodec {
    return new KeyCodec(db, file, KeyPath.ofReader(db));
  }

  constructor(db: SqliteDatabase, file: string, path?: KeyPath) {
    this.#path = path;
    this.#file = file;
    this.#stemFrom = db.prepare(`SELECT s.*, t.key AS tail, t.row_check AS tail_check
      FROM stem s LEFT JOIN tail t ON t.seq = iif(s.key = +?, s.seq, NULL) WHERE s.key >= +? ORDER BY s.key LIMIT 1`);
    this.#stemBefore = db.prepare("SELECT * FROM stem WHERE key < +? ORDER BY key DESC LIMIT 1");
  }

  /**
   * Returns bytes that compare with every stored key as `key` compares with its key. They are valid only in
   * the current transaction.
   * @throws BackendCorruptError
   */
  encode(key: BinaryKey): Uint8Array {
    return this.encodeBytes(fromBinaryKey(key));
  }

  /** Like `encode`, for both ends of a span. */
  encodeSpan({ from, to }: KeySpan): StoredSpan {
    return { from: this.encode(from), to: to === undefined ? undefined : this.encode(to) };
  }

  /** Like `encode`, but returns undefined if the lack of a stem proves that the key is not stored. */
  encodeIfKnown(key: BinaryKey): Uint8Array | undefined {
    let isKnown = true;
    const stored = this.encodeBytes(fromBinaryKey(key), () => {
      isKnown = false;
    });
    return isKnown ? stored : undefined;
  }

  /**
   * Like `encode`. Calls `onNewStem` with each stem and tail that must be added before the result can be
   * decoded.
   */
  encodeBytes(
    key: Uint8Array,
    onNewStem?: (stem: Uint8Array, tail: Uint8Array) => void,
    path: KeyPath | undefined = this.#path,
  ): Uint8Array {
    if (key.length <= plainKeyBytesMax) return key;

    const levels = path?.isEmpty === false ? path.sharedLevels("key", toBinaryKey(key)) : [];
    const shared = levels.at(-1);
    let stored = shared ? fromBinaryKey(path!.upTo("stored", shared)) : key.subarray(0, plainKeyBytesMax);
    let rest = key.subarray(shared?.key ?? plainKeyBytesMax);
    let areStemsStored = true;
    while (rest.length > 0) {
      let tail = this.#tailOf(stored);
      if (tail === undefined) {
        tail = rest.subarray(0, tailFactorMax * (key.length - rest.length));
        areStemsStored = false;
        onNewStem?.(stored, tail);
      }

      const common = commonLength(rest, tail);
      const isAbove = (rest[common] ?? -1) > (tail[common] ?? -1);
      const literal = rest.subarray(common, common + literalBytes);
      stored = concatBytes([stored, codeOf(common, isAbove), literal]);
      rest = rest.subarray(common + literalBytes);
      const isReusable = areStemsStored && literal.length === literalBytes;
      if (isReusable) levels.push({ key: key.length - rest.length, stored: stored.length });
    }
    path?.remember(levels, () => ({ key: toBinaryKey(key), stored: toBinaryKey(stored) }));
    return stored;
  }

  /**
   * Returns the key that a stored key stands for.
   * @throws BackendCorruptError
   */
  decode(stored: Uint8Array): BinaryKey {
    const text = toBinaryKey(stored);
    if (stored.length <= plainKeyBytesMax) return text;

    const path = this.#path;
    const levels = path?.sharedLevels("stored", text) ?? [];
    const shared = levels.at(-1);
    let key = shared ? path!.upTo("key", shared) : text.slice(0, plainKeyBytesMax);
    for (let at = shared?.stored ?? plainKeyBytesMax; at < stored.length; at += levelBytes) {
      const stem = stored.subarray(0, at);
      const tail = this.#tailOf(stem);
      if (tail === undefined) throw this.#missing(`row of stem, key ${keyName(stem)}`);

      key += toBinaryKey(tail.subarray(0, commonLengthAt(stored, at)));
      key += toBinaryKey(stored.subarray(at + codeBytes, at + levelBytes));
      if (at + levelBytes <= stored.length) levels.push({ key: key.length, stored: at + levelBytes });
    }
    path?.remember(levels, () => ({ key, stored: text }));
    return key;
  }

  /** Like `decode`, for the key of a row. */
  keyOf(row: Row): BinaryKey {
    return hasLongKey(row) ? this.decode(row.storedKey()) : row.key;
  }

  /**
   * Returns a stem's row, or verifies that the stem does not exist.
   * @throws BackendCorruptError
   */
  findStem(stem: Uint8Array): StemRow | undefined {
    const next = this.#stemFrom.get(stem, stem);
    if (next) verifyKeyPart(next, this.#file, "stem");
    const order = next ? Buffer.compare(next.key, stem) : 1;
    if (order === 0) return next!;

    // A search that a corrupt key has misdirected ends next to that key.
    const previous = this.#stemBefore.get(stem);
    if (previous) verifyKeyPart(previous, this.#file, "stem");
    const isAfterPrevious = !previous || Buffer.compare(previous.key, stem) < 0;
    if (order < 0 || !isAfterPrevious) throw outOfOrder(this.#file, "stem", stem);
    return undefined;
  }

  #tailOf(stem: Uint8Array): Uint8Array | undefined {
    const row = this.findStem(stem);
    if (row === undefined) return undefined;

    const { seq, tail, tail_check } = row;
    if (tail === null) throw this.#missing(`row ${seq} of tail`);
    verifyKeyPart({ key: tail, seq, row_check: tail_check }, this.#file, "tail");
    noteGarbage(copiesPerTail * tail.length);
    return tail;
  }

  #missing(location: string): BackendCorruptError {
    return new BackendCorruptError(this.#file, location, "a part of a long key is missing");
  }
}

/** Adds and removes stems and their tails, inside the caller's transaction. */
export class StemWriter {
  readonly codec: KeyCodec;
  readonly #keyTables: readonly KeyTable[];
  readonly #insertStem: SqliteStatement;
  readonly #insertTail: SqliteStatement;
  readonly #deleteStem: SqliteStatement;
  readonly #deleteTail: SqliteStatement;

  constructor(db: SqliteDatabase, file: string) {
    this.codec = new KeyCodec(db, file);
    this.#keyTables = headTableNames.map((name) => new KeyTable(db, file, name));
    this.#insertStem = db.prepare("INSERT INTO stem (key, seq, row_check) VALUES (?, ?, ?)");
    this.#insertTail = db.prepare("INSERT INTO tail (key, seq, row_check) VALUES (?, ?, ?)");
    this.#deleteStem = db.prepare("DELETE FROM stem WHERE key = +?");
    this.#deleteTail = db.prepare("DELETE FROM tail WHERE seq = +?");
  }

  /**
   * Returns a function that gives the stored key for each new version. It is valid until a stem is released,
   * or the transaction ends. The calls number their new tails from `firstSeq`; no number may be used again.
   */
  storing(firstSeq: number): (key: Uint8Array) => Uint8Array {
    const path = new KeyPath(() => 0);
    let seq = firstSeq;
    return (key) => this.#store(key, seq++, path);
  }

  #store(key: Uint8Array, seq: number, path: KeyPath): Uint8Array {
    let number = seq;
    const addStem = (stem: Uint8Array, tail: Uint8Array) => {
      this.#insertStem.run(stem, number, keyPartChecksum(stem, number));
      this.#insertTail.run(tail, number, keyPartChecksum(tail, number));
      number += tailNumberStep;
    };
    return this.codec.encodeBytes(key, addStem, path);
  }

  /**
   * Removes those stems of a stored key that no key continues any more. A stem next to a corrupt row stays.
   */
  release(stored: Uint8Array): void {
    for (const stem of [...stemsOf(stored)].reverse()) {
      // A key that continues this stem continues the shorter ones too.
      if (this.#isContinued(stem)) return;

      const seq = unlessCorrupt(() => this.codec.findStem(stem)?.seq);
      if (seq === undefined) continue;
      this.#deleteStem.run(stem);
      this.#deleteTail.run(seq);
    }
  }

  #isContinued(stem: Uint8Array): boolean {
    const prefix = toBinaryKey(stem);
    const from = justAbove(stem);
    return this.#keyTables.some((table) => table.firstKeyFrom(from)?.startsWith(prefix));
  }
}

/** Yields the stems of a stored key as views, shortest first. */
export function* stemsOf(stored: Uint8Array): Generator<Uint8Array> {
  for (let at = plainKeyBytesMax; at < stored.length; at += levelBytes) yield stored.subarray(0, at);
}

/** Whether the row's stored key differs from its key. */
export const hasLongKey = ({ keyAt, keyEnd }: Row): boolean => keyEnd - keyAt > plainKeyBytesMax;

function codeOf(common: number, isAbove: boolean): Uint8Array {
  const code = isAbove ? ~common : common;
  return Uint8Array.of(code >> 24, code >> 16, code >> 8, code);
}

function commonLengthAt(stored: Uint8Array, at: number): number {
  const code = (stored[at]! << 24) | (stored[at + 1]! << 16) | (stored[at + 2]! << 8) | stored[at + 3]!;
  return code < 0 ? ~code : code;
}

/**
 * Returns the length of the common prefix. It bisects, because native comparisons are far faster than a loop.
 */
function commonLength(a: Uint8Array, b: Uint8Array): number {
  let low = 0;
  let high = Math.min(a.length, b.length);
  for (let end = high; low < high; end = Math.ceil((low + high) / 2)) {
    const isEqual = Buffer.compare(a.subarray(low, end), b.subarray(low, end)) === 0;
    if (isEqual) low = end;
    else high = end - 1;
  }
  return low;
}
