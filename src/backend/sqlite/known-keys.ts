/**
 * Which keys the file has, as far as a filter can say it: so that a new key need not be looked for. That is the dearest of all reads,
 * for the keys on both sides of the place have to be verified too, and whoever makes keys as Kubernetes does asks first whether they
 * are there: it was a fifth of all that a server did for them.
 *
 * The writer's thread reads all keys once, a slice at a time, and adds those that it writes. Both threads see the same memory. Keys that
 * are removed stay in the filter.
 */
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import { KeyFilter } from "./key-filter.ts";
import type { CurRow } from "./schema.ts";
import { verifyCur } from "./verify-row.ts";

/** Keys read between two looks at the clock. */
const batchKeys = 200;

/** The writer's side. */
export class KeyCollector {
  readonly #file: string;
  readonly #next: SqliteStatement<CurRow>;
  #filter: KeyFilter | undefined;
  /** Up to where the keys have been read. */
  #after: Uint8Array = new Uint8Array(0);

  constructor(db: SqliteDatabase, file: string) {
    this.#file = file;
    this.#next = db.prepare("SELECT * FROM cur WHERE key > +? ORDER BY key LIMIT +?");
  }

  /** Begins with an empty filter. */
  begin(memory: SharedArrayBuffer): void {
    this.#filter = new KeyFilter(memory);
    this.#after = new Uint8Array(0);
    // The empty key is not after itself.
    this.#filter.add(this.#after);
  }

  /** A key that is being written. */
  add(key: Uint8Array): void {
    this.#filter?.add(key);
  }

  /** Reads for about `budgetMs`. Says how many keys it read, and whether all are in the filter now. */
  slice(budgetMs: number): { readonly looked: number; readonly done: boolean } {
    const start = performance.now();
    let looked = 0;
    while (performance.now() - start < budgetMs) {
      const rows = this.#next.all(this.#after, batchKeys);
      for (const row of rows) {
        verifyCur(row, row.key, this.#file);
        this.#filter?.add(row.key);
      }
      looked += rows.length;
      if (rows.length < batchKeys) return { looked, done: true };
      this.#after = rows.at(-1)!.key;
    }
    return { looked, done: false };
  }
}

/** Searches in vain after which the filter is worth its memory. */
const searchesMin = 5_000;
/** The least that a key takes in the file, so that its size tells how many there may be. */
const keyBytesMin = 128;
const bitsPerKey = 16;
/** The smallest does for a million keys: behind many writes it takes minutes to collect the keys again for a larger one. */
const [filterBytesMin, filterBytesMax] = [1024 * 1024, 4 * 1024 * 1024];
/** With more keys than that the largest filter is wrong about every tenth. */
export const keysMax = (8 * filterBytesMax) / 5;

/** The reader's side. */
export class KnownKeys {
  #isDiscarded = false;
  readonly #searchesMin: number;
  #filter: KeyFilter | undefined;
  #isBeingMade = false;
  #searches = 0;
  #bytesInUse = 0;

  constructor(searches = searchesMin) {
    this.#searchesMin = searches;
  }

  /** Whether a key is surely not in the file. */
  isMissing(key: Uint8Array): boolean {
    if (this.#isDiscarded) return false;
    return this.#filter !== undefined && !this.#filter.mayHave(key);
  }

  /** A key was looked for and not found. */
  searchedInVain(): void {
    this.#searches++;
  }

  /**
   * Whether a filter should be made, for a file in which so many bytes are used. One that is there already is made anew when it is
   * often wrong, and the file has grown to twice its size.
   */
  isDue(bytesInUse: number): boolean {
    const isWorthIt = this.#searches >= this.#searchesMin && bytesInUse >= 2 * this.#bytesInUse;
    return isWorthIt && !this.#isBeingMade;
  }

  /**
   * Gives the memory for a new filter. Until that is whole there is none: the writer adds what it writes to one filter only, so the
   * old one would soon lack keys. If it never is, because there are too many keys or they cannot be read, no other one is begun.
   */
  begin(bytesInUse: number): SharedArrayBuffer {
    this.#filter = undefined;
    this.#isBeingMade = true;
    this.#bytesInUse = bytesInUse;
    const bytes = ((2 * bytesInUse) / keyBytesMin) * (bitsPerKey / 8);
    const power = 2 ** Math.ceil(Math.log2(Math.max(bytes, filterBytesMin)));
    return new SharedArrayBuffer(Math.min(power, filterBytesMax));
  }

  /** All keys are in there. */
  complete(memory: SharedArrayBuffer): void {
    this.#filter = new KeyFilter(memory);
    this.#isBeingMade = false;
    this.#searches = 0;
  }

  /** Stops using the filter for the life of this process. */
  discard(): void {
    this.#isDiscarded = true;
  }
}
