/**
 * Maintains the total number of keys, so that frequent queries need no full scan. The count is updated on
 * every write and persisted, with its revision, in a member-local row outside etcd's data. A store without a
 * matching row (restored from a backup or received from a leader) is counted once.
 */

import type { Steps } from "../../../lib/steps.ts";
import type { MetaChange } from "../../../storage/backend/backend.ts";
import { unlessCorrupt } from "../../../storage/backend/errors.ts";
import type { Layers } from "../overlay/layers.ts";
import { countLive } from "./count.ts";
import { metaRowAfter } from "./meta.ts";
import type { ReadPins } from "./read-pins.ts";

export const keyCountBucket = "etclite_keys";

export class KeyCount {
  readonly #layers: Layers;
  /** The number of keys when the store was opened. */
  #atStart: number | undefined;
  /** The revision of the last persisted row. */
  #persistedRevision: number | undefined;

  constructor(layers: Layers) {
    this.#layers = layers;
    const row = unlessCorrupt(() => metaRowAfter(layers, keyCountBucket, ""));
    const [count, revision] = row === undefined ? [0, 1] : decodeRow(row.value);
    // The row is stale if a binary that does not maintain it has written since.
    if (revision !== layers.revision) return;
    this.#atStart = count;
    this.#persistedRevision = revision;
  }

  /** Undefined until the keys have been counted. */
  get value(): number | undefined {
    return this.#atStart === undefined ? undefined : this.#atStart + this.#layers.keysAdded;
  }

  /**
   * Returns the row to add to the memtable that is about to be sealed, or undefined if there is nothing new
   * to persist.
   */
  row(): MetaChange | undefined {
    const { value } = this;
    const { revision } = this.#layers;
    if (value === undefined || revision === this.#persistedRevision) return undefined;
    this.#persistedRevision = revision;
    return { bucket: keyCountBucket, key: "count", value: encodeRow(value, revision) };
  }

  /**
   * Counts the keys unless the count is already known.
   * @throws EtcdError ErrCompacted if a compaction expired the read.
   */
  *count(pins: ReadPins): Steps<void> {
    if (this.#atStart !== undefined) return;
    const { keysAdded, revision } = this.#layers;
    const everything = { from: "", to: undefined };
    const count = yield* pins.read({ revision }, (view) => countLive(view, everything));
    this.#atStart = count - keysAdded;
  }
}

function encodeRow(count: number, revision: number): Uint8Array {
  const row = new DataView(new ArrayBuffer(16));
  row.setBigUint64(0, BigInt(count));
  row.setBigUint64(8, BigInt(revision));
  return new Uint8Array(row.buffer);
}

function decodeRow(bytes: Uint8Array): [count: number, revision: number] {
  const row = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return [Number(row.getBigUint64(0)), Number(row.getBigUint64(8))];
}
