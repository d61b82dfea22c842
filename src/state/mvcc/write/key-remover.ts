/** Deletes the keys of one range or lease in bounded memory. See "Large deletions" in ../DESIGN.md. */

import { fromBinaryKey } from "../../../lib/binary-key.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
import type { Layers } from "../overlay/layers.ts";
import { versionOverheadBytes } from "../overlay/memtable.ts";
import type { OpenRangeTombstone } from "../overlay/range-tombstones.ts";

/** A deletion up to this part of `tombstoneBytesMax` (about 16 keys) is not worth a range tombstone. */
const smallFraction = 1 / 256;
/** Beyond this part (about 1,000 keys), a range tombstone is faster even if the memtable has capacity. */
const largeFraction = 1 / 4;

export class KeyRemover {
  /** The number of keys deleted so far. */
  count = 0;
  readonly #layers: Layers;
  readonly #lease: LeaseId;
  #bytes = 0;
  #range: OpenRangeTombstone | undefined;

  /** `lease` is `noLease` for the deletion of a range. */
  constructor(layers: Layers, lease: LeaseId) {
    this.#layers = layers;
    this.#lease = lease;
  }

  /**
   * Must be called for every live key of the range or lease, in key order, with no other change in between.
   */
  remove(key: BinaryKey): void {
    const layers = this.#layers;
    this.count++;
    this.#bytes += key.length + versionOverheadBytes;

    const isSmall = this.#bytes <= smallFraction * layers.tombstoneBytesMax;
    const isLarge = this.#bytes > largeFraction * layers.tombstoneBytesMax;
    const hasCapacity = layers.active.tombstoneBytes < layers.tombstoneBytesMax;
    if (isSmall || (hasCapacity && !isLarge)) {
      layers.remove(key, fromBinaryKey(key));
      return;
    }
    this.#range ??= layers.openRangeTombstone(key, this.#lease);
    layers.extendRangeTombstone(this.#range, key);
  }

  /** Call after the last key. */
  end(): void {
    if (this.#range !== undefined) this.#layers.hide(this.#range);
  }
}
