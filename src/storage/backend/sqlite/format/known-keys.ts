/**
 * A Bloom filter of the stored keys, which avoids lookups of new keys. A miss is the most expensive read,
 * because both neighboring keys must be verified, and Kubernetes checks for existence before every create.
 * Without the filter, these misses take a fifth of the server's time for such creates.
 *
 * The writer thread scans all keys once, in time slices, and adds the keys that it writes. Both threads share
 * the memory. Deleted keys stay in the filter.
 */

import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { plainKeyBytesMax } from "../../backend.ts";
import { KeyFilter } from "./key-filter.ts";
import { justAbove, KeyTable } from "./key-tables.ts";
import type { KeyTableName } from "./schema.ts";

/** Keys read between clock checks. */
const batchKeys = 1000;

/** Fills the filter in the writer thread. */
export class KeyCollector {
  readonly #tables: Readonly<Record<KeyTableName, KeyTable>>;
  #filter: KeyFilter | undefined;
  /** The table being scanned, and the key at which its scan continues. */
  #table: KeyTableName = "cur";
  #from: Uint8Array = new Uint8Array(0);

  constructor(db: SqliteDatabase, file: string) {
    this.#tables = { cur: new KeyTable(db, file, "cur"), tombstone: new KeyTable(db, file, "tombstone") };
  }

  /** Starts a scan into an empty filter. */
  begin(memory: SharedArrayBuffer): void {
    this.#filter = new KeyFilter(memory);
    this.#table = "cur";
    this.#from = new Uint8Array(0);
  }

  /** Adds a key that is being inserted into either table, which the scan may have passed. */
  add(key: Uint8Array): void {
    this.#filter?.add(key);
    // The start of a long key can be tested without the lookups that its stored form takes.
    if (key.length > plainKeyBytesMax) this.#filter?.add(key.subarray(0, plainKeyBytesMax));
  }

  /** Scans for about `budgetMs`. Returns the number of keys read and whether the scan is complete. */
  slice(budgetMs: number): { readonly scanned: number; readonly done: boolean } {
    const start = performance.now();
    let scanned = 0;
    while (performance.now() - start < budgetMs) {
      let last = this.#from;
      const span = { from: this.#from, to: undefined };
      const isExhausted = this.#tables[this.#table].walk(span, { rowsMax: batchKeys }, (row) => {
        last = row.storedKey();
        this.add(last);
        scanned++;
        return true;
      });

      if (!isExhausted) {
        this.#from = justAbove(last);
        continue;
      }

      if (this.#table === "tombstone") return { scanned, done: true };
      this.#table = "tombstone";
      this.#from = new Uint8Array(0);
    }
    return { scanned, done: false };
  }
}

/** Number of misses after which the filter is worth its memory. */
const missesMin = 5_000;
/** Minimum bytes per key in the database, used to estimate the key count from its size. */
const keyBytesMin = 128;
const bitsPerKey = 16;
/**
 * The smallest filter is sized for a million keys, because replacing it with a larger one takes minutes under
 * heavy write load.
 */
const filterBytesMin = 1024 * 1024;
const filterBytesMax = 4 * 1024 * 1024;
/** Above this many keys, the largest filter has a false positive rate of about 10%. */
export const keysMax = (8 * filterBytesMax) / 5;

/** Queries the filter in the main thread. */
export class KnownKeys {
  #isDiscarded = false;
  readonly #missesMin: number;
  #filter: KeyFilter | undefined;
  #isBuilding = false;
  #misses = 0;
  #bytesInUse = 0;

  constructor(misses = missesMin) {
    this.#missesMin = misses;
  }

  /** Whether the key is definitely absent. */
  isMissing(key: Uint8Array): boolean {
    if (this.#isDiscarded) return false;
    return this.#filter !== undefined && !this.#filter.mayHave(key);
  }

  recordMiss(): void {
    this.#misses++;
  }

  /**
   * Whether a filter should be built. An existing filter is rebuilt only if it has had many false positives
   * and the database has doubled in size.
   */
  isDue(bytesInUse: number): boolean {
    const isWorthIt = this.#misses >= this.#missesMin && bytesInUse >= 2 * this.#bytesInUse;
    return isWorthIt && !this.#isBuilding;
  }

  /**
   * Allocates a new filter and drops the old one, which the writer no longer updates. If the new filter is
   * never completed (too many keys, or a read error), no further one is started.
   */
  begin(bytesInUse: number): SharedArrayBuffer {
    this.#filter = undefined;
    this.#isBuilding = true;
    this.#bytesInUse = bytesInUse;
    const bytes = ((2 * bytesInUse) / keyBytesMin) * (bitsPerKey / 8);
    const power = 2 ** Math.ceil(Math.log2(Math.max(bytes, filterBytesMin)));
    return new SharedArrayBuffer(Math.min(power, filterBytesMax));
  }

  /** Activates a filter that contains all keys. */
  complete(memory: SharedArrayBuffer): void {
    this.#filter = new KeyFilter(memory);
    this.#isBuilding = false;
    this.#misses = 0;
  }

  /** Stops using the filter for the life of this process. */
  discard(): void {
    this.#isDiscarded = true;
  }
}
