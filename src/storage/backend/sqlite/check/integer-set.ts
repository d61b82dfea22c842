/** A compact set of safe integers, for the seqs, pages and blocks of an entire store. */

/** Integers are grouped by all but their lowest 16 bits. */
const groupSize = 0x1_0000;
/** A group's bitmap has as many words of 16 bits. */
const listLengthMax = groupSize / 16;

/**
 * A dense range takes one bit per integer. Compaction leaves seqs far apart, and those take at most four
 * bytes each.
 */
export class IntegerSet {
  readonly #groups = new Map<number, Group>();

  has(integer: number): boolean {
    return this.#groups.get(Math.floor(integer / groupSize))?.has(integer & 0xffff) ?? false;
  }

  add(integer: number): void {
    const high = Math.floor(integer / groupSize);
    let group = this.#groups.get(high);
    if (group === undefined) {
      group = new Group();
      this.#groups.set(high, group);
    }
    group.add(integer & 0xffff);
  }

  delete(integer: number): void {
    this.#groups.get(Math.floor(integer / groupSize))?.delete(integer & 0xffff);
  }

  /** Yields the members in ascending order. Members may be deleted meanwhile. */
  *[Symbol.iterator](): Generator<number> {
    for (const high of [...this.#groups.keys()].sort((a, b) => a - b)) {
      const group = this.#groups.get(high)!;
      for (let low = group.firstFrom(0); low !== undefined; low = group.firstFrom(low + 1))
        yield high * groupSize + low;
    }
  }
}

/** A sorted list, until a bitmap is smaller. */
class Group {
  #words = new Uint16Array(4);
  #isBitmap = false;
  #listLength = 0;

  has(low: number): boolean {
    if (this.#isBitmap) return (this.#words[low >> 4]! & (1 << (low & 15))) !== 0;

    const index = this.#indexOf(low);
    return index < this.#listLength && this.#words[index] === low;
  }

  add(low: number): void {
    if (this.#isBitmap) this.#words[low >> 4]! |= 1 << (low & 15);
    else if (!this.has(low)) this.#insert(low);
  }

  delete(low: number): void {
    if (this.#isBitmap) {
      this.#words[low >> 4]! &= ~(1 << (low & 15));
    } else if (this.has(low)) {
      const index = this.#indexOf(low);
      this.#words.copyWithin(index, index + 1, this.#listLength);
      this.#listLength--;
    }
  }

  /** Returns the lowest member that is not below `low`. */
  firstFrom(low: number): number | undefined {
    if (!this.#isBitmap) {
      const index = this.#indexOf(low);
      return index < this.#listLength ? this.#words[index] : undefined;
    }

    for (let next = low; next < groupSize; next++) {
      const rest = this.#words[next >> 4]! >> (next & 15);
      if (rest & 1) return next;
      if (rest === 0) next |= 15;
    }
    return undefined;
  }

  #insert(low: number): void {
    if (this.#listLength === this.#words.length) {
      const larger = new Uint16Array(2 * this.#listLength);
      larger.set(this.#words);
      this.#words = larger;
    }

    const index = this.#indexOf(low);
    this.#words.copyWithin(index + 1, index, this.#listLength);
    this.#words[index] = low;
    this.#listLength++;
    if (this.#listLength < listLengthMax) return;

    const list = this.#words;
    this.#words = new Uint16Array(listLengthMax);
    this.#isBitmap = true;
    for (const member of list) this.add(member);
  }

  /** The index of the first entry that is not below `low`. */
  #indexOf(low: number): number {
    let from = 0;
    let to = this.#listLength;
    while (from < to) {
      const middle = (from + to) >> 1;
      if (this.#words[middle]! < low) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}
