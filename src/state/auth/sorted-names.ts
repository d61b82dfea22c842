/** The names of the users or the roles in byte order. Every member applies a list, so it must not sort. */

import { binarySearch } from "../../lib/binary-search.ts";
import type { BinaryKey } from "../../storage/backend/backend.ts";

export class SortedNames {
  readonly #keyOf: (name: string) => BinaryKey;
  #names: string[] = [];
  /** Whether `list` has returned `#names`, which a change must then copy. */
  #isShared = false;

  constructor(keyOf: (name: string) => BinaryKey) {
    this.#keyOf = keyOf;
  }

  /** Later changes do not affect the result. */
  list(): readonly string[] {
    this.#isShared = true;
    return this.#names;
  }

  /** `names` must be in order. */
  reset(names: Iterable<string>): void {
    this.#names = [...names];
    this.#isShared = false;
  }

  /** `name` must be new. */
  add(name: string): void {
    this.#ownNames().splice(this.#indexOf(name), 0, name);
  }

  delete(name: string): void {
    const at = this.#indexOf(name);
    if (this.#names[at] === name) this.#ownNames().splice(at, 1);
  }

  #indexOf(name: string): number {
    const key = this.#keyOf(name);
    return binarySearch(this.#names.length, (at) => this.#keyOf(this.#names[at]!) >= key);
  }

  #ownNames(): string[] {
    if (this.#isShared) this.reset(this.#names);
    return this.#names;
  }
}
