/** Per-entry overhead added to the length of the name and value (RFC 7541, 4.1). */
export const entryOverheadBytes = 32;

/**
 * The decoder's dynamic table (RFC 7541, 2.3.2): a ring buffer of the most recent fields, bounded in bytes.
 *
 * `generation` changes whenever the meaning of an index may have changed. The block cache relies on this: a
 * block that did not modify the table decodes to the same result as long as the generation is unchanged.
 */
export class DynamicTable {
  generation = 0;
  /** Current size limit, which the peer can set up to `limitBytes`. */
  #maxBytes: number;
  #bytes = 0;
  #length = 0;
  /** Slot for the next entry. */
  #head = 0;
  readonly #names: string[];
  readonly #values: string[];

  /** The server's SETTINGS_HEADER_TABLE_SIZE. */
  readonly limitBytes: number;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
    this.#maxBytes = limitBytes;
    const slots = Math.max(1, Math.floor(limitBytes / entryOverheadBytes));
    this.#names = new Array<string>(slots).fill("");
    this.#values = new Array<string>(slots).fill("");
  }

  get count(): number {
    return this.#length;
  }

  get sizeBytes(): number {
    return this.#bytes;
  }

  /** Returns the slot of the entry at position `age` (0 is the most recent), or -1 if there is none. */
  slot(age: number): number {
    if (age < 0 || age >= this.#length) return -1;
    const at = this.#head - 1 - age;
    return at < 0 ? at + this.#names.length : at;
  }

  nameAt(slot: number): string {
    return this.#names[slot]!;
  }

  valueAt(slot: number): string {
    return this.#values[slot]!;
  }

  /**
   * Adds an entry, evicting the oldest ones as needed. An entry larger than the table empties it (RFC 7541,
   * section 4.4).
   */
  add(name: string, value: string): void {
    this.generation++;
    const size = name.length + value.length + entryOverheadBytes;
    this.#evictTo(this.#maxBytes - size);
    if (size > this.#maxBytes) return;
    this.#names[this.#head] = name;
    this.#values[this.#head] = value;
    this.#head = this.#head + 1 === this.#names.length ? 0 : this.#head + 1;
    this.#length++;
    this.#bytes += size;
  }

  /** Applies a size update from the peer. The caller must have checked it against `limitBytes`. */
  resize(maxBytes: number): void {
    this.generation++;
    this.#maxBytes = maxBytes;
    this.#evictTo(maxBytes);
  }

  #evictTo(bytes: number): void {
    while (this.#length > 0 && this.#bytes > bytes) {
      const oldest = this.slot(this.#length - 1);
      this.#bytes -= this.#names[oldest]!.length + this.#values[oldest]!.length + entryOverheadBytes;
      this.#names[oldest] = "";
      this.#values[oldest] = "";
      this.#length--;
    }
  }
}
