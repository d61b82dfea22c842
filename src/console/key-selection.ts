/** The keys and directories that the user has ticked, whether or not their rows are on the page. */
import type { Selected } from "./selection.ts";

/** Copying the set into an array would cost more than most searches. */
function someOf(keys: ReadonlySet<string>, matches: (key: string) => boolean): boolean {
  for (const key of keys) if (matches(key)) return true;
  return false;
}

/** No entry lies inside a selected directory, so each key is covered once. */
export class KeySelection {
  readonly #keys = new Set<string>();
  readonly #directories = new Set<string>();

  get size(): number {
    return this.#keys.size + this.#directories.size;
  }

  /** In key order. */
  get entries(): Selected[] {
    const keys = [...this.#keys].map((key) => ({ key, isDirectory: false }));
    const directories = [...this.#directories].map((key) => ({ key, isDirectory: true }));
    return [...keys, ...directories].sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  has(entry: Selected): boolean {
    return this.#setOf(entry).has(entry.key);
  }

  /** Whether `entry` is selected, or lies inside a selected directory. */
  covers(entry: Selected): boolean {
    return this.has(entry) || someOf(this.#directories, (dir) => entry.key.startsWith(dir));
  }

  /** Whether `entry` is a directory with a selected entry inside. */
  isPartial({ key, isDirectory }: Selected): boolean {
    const isInside = (other: string) => other.startsWith(key);
    return isDirectory && (someOf(this.#keys, isInside) || someOf(this.#directories, isInside));
  }

  /** Does nothing inside a selected directory. */
  toggle(entry: Selected): void {
    const isAdded = !this.covers(entry);
    if (isAdded || this.has(entry)) this.remove(entry);
    if (isAdded) this.#setOf(entry).add(entry.key);
  }

  /** Removes `entry`, and everything inside it. */
  remove({ key, isDirectory }: Selected): void {
    this.#keys.delete(key);
    if (!isDirectory) return;

    for (const set of [this.#keys, this.#directories]) {
      for (const other of set) if (other.startsWith(key)) set.delete(other);
    }
  }

  /** `entries` must not contain each other. */
  replace(entries: readonly Selected[]): void {
    this.#keys.clear();
    this.#directories.clear();
    for (const entry of entries) this.#setOf(entry).add(entry.key);
  }

  #setOf({ isDirectory }: Selected): Set<string> {
    return isDirectory ? this.#directories : this.#keys;
  }
}
