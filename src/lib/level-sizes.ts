/**
 * The sizes of the entries in one level of the key hierarchy. A level may have millions of entries, so the
 * server keeps only the largest of each page, and the client only the largest of all pages.
 */

/** Bytes are those of keys and values, without the database's overhead. Deletions are not counted. */
export interface Size {
  /** The keys that exist, and the bytes of their latest versions. */
  keys: number;
  bytes: number;
  /** All versions that are not compacted, including the latest ones and those of deleted keys. */
  versions: number;
  historyBytes: number;
}

export interface SizedEntry {
  /** A binary string: the key or, for a branch, the common prefix of its keys including the separator. */
  readonly key: string;
  readonly isBranch: boolean;
  readonly size: Size;
}

export interface LevelSizes {
  /** In key order. */
  readonly entries: readonly SizedEntry[];
  /** The sum of the entries that were omitted. */
  readonly others: Size;
}

export const largestEntriesMax = 100;

export const emptySize = (): Size => ({ keys: 0, bytes: 0, versions: 0, historyBytes: 0 });

export function addSize(sum: Size, size: Readonly<Size>): void {
  sum.keys += size.keys;
  sum.bytes += size.bytes;
  sum.versions += size.versions;
  sum.historyBytes += size.historyBytes;
}

/** Orders entries by their size with history, largest first. A stable sort keeps ties in key order. */
export const largestFirst = (a: SizedEntry, b: SizedEntry): number =>
  b.size.historyBytes - a.size.historyBytes;

/**
 * Keeps the `largestEntriesMax` largest entries. It also keeps the first and the last one, because the
 * adjacent pages may have further parts of them.
 */
export class LargestEntries {
  #first: SizedEntry | undefined;
  #last: SizedEntry | undefined;
  #between: SizedEntry[] = [];
  /** An entry of at most this size cannot be among the largest. */
  #omittedBytes = 0;
  readonly #others = emptySize();

  /**
   * Adds an entry, in key order. Its size may grow until the next call. An entry with the same key as the
   * previous one is added to that.
   */
  add(entry: SizedEntry): void {
    const previous = this.#last;
    if (previous?.key === entry.key) {
      addSize(previous.size, entry.size);
      return;
    }

    this.#first ??= entry;
    this.#last = entry;
    if (previous === undefined || previous === this.#first) return;

    if (previous.size.historyBytes > this.#omittedBytes) this.#between.push(previous);
    else addSize(this.#others, previous.size);
    if (this.#between.length === 2 * largestEntriesMax) this.#trim();
  }

  addOthers(size: Readonly<Size>): void {
    addSize(this.#others, size);
  }

  /** Omits entries whose versions are all compacted. */
  result(): LevelSizes {
    this.#trim();
    const entries = [...new Set([this.#first, ...this.#between, this.#last])]
      .filter((entry) => entry !== undefined)
      .filter(({ size }) => size.versions > 0)
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    return { entries, others: { ...this.#others } };
  }

  #trim(): void {
    const omitted = this.#between.sort(largestFirst).splice(largestEntriesMax);
    for (const { size } of omitted) addSize(this.#others, size);
    if (omitted.length > 0) this.#omittedBytes = this.#between.at(-1)!.size.historyBytes;
  }
}
