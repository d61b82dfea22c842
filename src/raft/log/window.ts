/** The consecutive entries held in memory. Appending at the end and dropping from the front are cheap. */

import type { Entry } from "../../codec/raftpb/entry.ts";
import { assert } from "../../lib/assert.ts";
import type { RaftIndex } from "../../lib/ids.ts";

/** Estimated per-entry overhead in memory and on the wire. */
const entryOverheadBytes = 32;
/** Dropped slots are reclaimed once there are more than this many and they make up over half of the array. */
const compactSlots = 1024;

/** The size of an entry for limits and accounting. */
export function entryBytes(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}

export class EntryWindow {
  #slots: (Entry | undefined)[] = [];
  #head = 0;
  /** Index of the first entry or, if the window is empty, of the next one. */
  #first: number;
  #bytes = 0;

  constructor(first: RaftIndex) {
    this.#first = first;
  }

  get first(): RaftIndex {
    return this.#first as RaftIndex;
  }

  /** `first - 1` when empty. */
  get last(): RaftIndex {
    return (this.#first + this.#slots.length - this.#head - 1) as RaftIndex;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the entry at `index`, which must be in the window. */
  at(index: number): Entry {
    return this.#slots[this.#head + index - this.#first]!;
  }

  /** Appends the entry after `last`. */
  push(entry: Entry): void {
    this.#slots.push(entry);
    this.#bytes += entryBytes(entry);
  }

  /** Returns the entries in [from, to), which must be in the window. */
  slice(from: number, to: number): Entry[] {
    assert(from >= this.#first && to <= this.last + 1, "raft: slice outside of the entries in memory");
    return this.#slots.slice(this.#head + from - this.#first, this.#head + to - this.#first) as Entry[];
  }

  /** Like `slice`, but limited to `maxBytes`. A non-empty range yields at least one entry. */
  sliceBytes(from: number, to: number, maxBytes: number): { entries: Entry[]; bytes: number } {
    let end = from;
    let bytes = 0;
    for (; end < to; end++) {
      const size = entryBytes(this.at(end));
      if (end > from && bytes + size > maxBytes) break;
      bytes += size;
    }
    return { entries: this.slice(from, end), bytes };
  }

  /** Removes the entries at and after `index`. */
  truncateFrom(index: number): void {
    for (let at = this.last; at >= index; at--) this.#bytes -= entryBytes(this.at(at));
    this.#slots.length = Math.max(this.#head, this.#head + index - this.#first);
  }

  /** Removes the entries up to and including `index`, which must be in the window. */
  dropTo(index: number): void {
    const count = index - this.#first + 1;
    for (let i = 0; i < count; i++) {
      this.#bytes -= entryBytes(this.#slots[this.#head]!);
      this.#slots[this.#head++] = undefined;
    }
    this.#first = index + 1;
    if (this.#head > compactSlots && this.#head * 2 > this.#slots.length) {
      this.#slots = this.#slots.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Empties the window. The next entry will have index `first`. */
  restart(first: RaftIndex): void {
    this.#slots = [];
    this.#head = 0;
    this.#first = first;
    this.#bytes = 0;
  }
}
