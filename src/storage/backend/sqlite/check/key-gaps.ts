/** The keys of a table whose search leads to a bad sector. Each such search would be another failed read. */
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { binarySearch } from "../../../../lib/binary-search.ts";
import type { BinaryKey } from "../../backend.ts";

/** Both bounds are exclusive, because they are rows of an interior page. */
interface Gap {
  readonly lower: BinaryKey;
  /** Undefined at the end of the table. */
  readonly upper: BinaryKey | undefined;
}

export class KeyGaps {
  /** In ascending order. */
  readonly #gaps: Gap[] = [];

  /** Takes stored keys. Undefined is an end of the table. */
  add(lower: Uint8Array | undefined, upper: Uint8Array | undefined): void {
    const gap = { lower: lower ? toBinaryKey(lower) : "", upper: upper && toBinaryKey(upper) };
    this.#gaps.splice(this.#countBelow(gap.lower), 0, gap);
  }

  has(storedKey: Uint8Array): boolean {
    const key = toBinaryKey(storedKey);
    const gap = this.#gaps[this.#countBelow(key) - 1];
    return gap !== undefined && (gap.upper === undefined || key < gap.upper);
  }

  /** The number of gaps that start below `key`. */
  #countBelow(key: BinaryKey): number {
    return binarySearch(this.#gaps.length, (index) => this.#gaps[index]!.lower >= key);
  }
}
