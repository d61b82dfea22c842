/** The keys that one role may read or write, as sorted intervals that neither overlap nor touch. */
import { binarySearch } from "../../lib/binary-search.ts";
import type { Interval } from "./permission-tree.ts";

export class Coverage {
  readonly #starts: string[] = [];
  readonly #ends: string[] = [];

  /** Ignores an interval whose end is not after its start. */
  add({ from, to }: Interval): void {
    if (to <= from) return;

    const [starts, ends] = [this.#starts, this.#ends];
    const first = binarySearch(ends.length, (at) => ends[at]! >= from);
    const after = binarySearch(starts.length, (at) => starts[at]! > to);
    const merged = after - first;
    starts.splice(first, merged, merged > 0 && starts[first]! < from ? starts[first]! : from);
    ends.splice(first, merged, merged > 0 && ends[after - 1]! > to ? ends[after - 1]! : to);
  }

  /** Returns the first key from `key` on that is not covered. */
  reachFrom(key: string): string {
    const ends = this.#ends;
    const at = binarySearch(ends.length, (index) => ends[index]! > key);
    return at < ends.length && this.#starts[at]! <= key ? ends[at]! : key;
  }
}
