/**
 * The active keys and the values to append. Values are unique, so that a read identifies the appends that it
 * observed.
 */
import type { Random } from "../../framework/random.ts";

/** The number of active keys is kept small, so that transactions conflict. */
const keysInUse = 6;
/** A key is replaced once its list reaches this length, because every append rewrites the entire list. */
const lengthMax = 40;

export class ListKeys {
  readonly #inUse = Array.from({ length: keysInUse }, (_, key) => key);
  #values = 0;
  /** Number of keys so far. Keys are numbered from 0. */
  count = keysInUse;

  pick(random: Random): number {
    return random.pick(this.#inUse);
  }

  nextValue(): number {
    return ++this.#values;
  }

  /** Records the list length that a client observed, and replaces the key if the list is full. */
  observe(key: number, length: number): void {
    const at = this.#inUse.indexOf(key);
    if (at >= 0 && length >= lengthMax) this.#inUse[at] = this.count++;
  }
}
