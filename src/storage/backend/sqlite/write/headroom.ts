/**
 * The disk space that a member keeps free so that it can delete every key. A deletion is one transaction that
 * adds a tombstone per key: the -wal file takes those and the pages of the index, and then the database takes
 * the tombstones. A member that had used this space for new data could neither store a deletion nor reach the
 * compaction after it.
 */

import { noBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { isCorrupt } from "../format/failures.ts";
import type { RecordFields } from "../format/key-metadata.ts";
import { KeyTable } from "../format/key-tables.ts";
import { isMilestone } from "../format/schema.ts";

/** Deleting a key takes `copies` times its length plus `rowBytes`. */
const copies = 4;
const rowBytes = 32;
/**
 * Replaces `copies` if the tombstone would also get a row in the `milestone` table (see `isMilestone`). An
 * average would be too low, because keys that are updated together all reach a milestone at once.
 */
const milestoneCopies = 7;
/** Enough for a million keys. */
export const headroomBytesMax = 256 * 1024 * 1024;

type LatestVersion = Pick<RecordFields, "version" | "chain">;

export class Headroom {
  readonly #cur: KeyTable;
  readonly #bytesMax: number;
  /** The sum over the live keys. Counted only once the disk is nearly full. */
  #bytes: number | undefined;
  /**
   * Below this, `#bytes` is no longer valid. A count that stopped early shows only that the maximum is
   * reached.
   */
  #validBytesMin = 0;

  constructor(db: SqliteDatabase, file: string, bytesMax = headroomBytesMax) {
    this.#bytesMax = bytesMax;
    this.#cur = new KeyTable(db, file, "cur");
  }

  /** Records that a stored key has a new latest version. */
  replace(key: Uint8Array, previous: LatestVersion | undefined, next: LatestVersion): void {
    if (this.#bytes === undefined) return;

    this.#bytes += (copiesOf(next) - copiesOf(previous)) * (key.length + rowBytes);
    if (this.#bytes < this.#validBytesMin) this.invalidate();
  }

  /** Call after a rollback, and after changes that were not passed to `replace`. */
  invalidate(): void {
    this.#bytes = undefined;
  }

  /** Returns the headroom in bytes, or an upper bound if that is small compared with `freeBytes`. */
  bytes(databaseBytes: number, freeBytes: number): number {
    // The database holds each live key twice.
    const keyBytesMax = databaseBytes / 2;
    const bound = Math.min(milestoneCopies * keyBytesMax, this.#bytesMax);

    // Counting reads the live keys, so it is put off while the bound leaves most of the free space usable.
    const hasAmpleSpace = freeBytes > 2 * bound;
    if (this.#bytes === undefined && hasAmpleSpace) return bound;

    this.#bytes ??= this.#count();
    return Math.min(this.#bytes, this.#bytesMax);
  }

  /** Sums over the live keys. In a corrupt table, the sum covers only the keys before the corruption. */
  #count(): number {
    // This many keys reach the maximum, however short they are.
    const rowsMax = this.#bytesMax / copies / rowBytes;
    let rows = 0;
    let bytes = 0;
    try {
      this.#cur.walk({ from: noBytes, to: undefined }, { rowsMax }, (row) => {
        rows++;
        bytes += copiesOf(row) * (row.keyEnd - row.keyAt + rowBytes);
        return true;
      });
    } catch (error) {
      if (!isCorrupt(error)) throw error;
    }
    this.#validBytesMin = rows < rowsMax ? 0 : this.#bytesMax;
    return bytes;
  }
}

function copiesOf(latest: LatestVersion | undefined): number {
  const isLive = latest !== undefined && latest.version !== 0;
  if (!isLive) return 0;

  // The tombstone would be the key's next version.
  return isMilestone(latest.chain + 1) ? milestoneCopies : copies;
}
