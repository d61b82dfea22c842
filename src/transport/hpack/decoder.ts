import { DynamicTable, entryOverheadBytes } from "./dynamic-table.ts";
import { decodeHuffman, HpackError } from "./huffman.ts";
import { staticNames, staticTableLength, staticValues } from "./static-table.ts";

/** A decoded header block. `fields` alternates names and values, with one character per byte. */
export interface HeaderList {
  readonly fields: string[];
  /** Size as defined for SETTINGS_MAX_HEADER_LIST_SIZE: the length in bytes plus 32 per field. */
  readonly sizeBytes: number;
  /**
   * True if the size limit was exceeded. Fields beyond it were decoded, to keep the table in sync, and then
   * dropped.
   */
  readonly truncated: boolean;
}

/**
 * Upper bound for integers in a header block. Lengths are bounded by the frames, and indices by the table.
 */
const maxInteger = 0x0fffffff;
const noBlock = Buffer.alloc(0);

/** Whether an instruction with this first byte changes the size of the table (RFC 7541, 6.3). */
const isSizeUpdate = (first: number): boolean => (first & 0xe0) === 0x20;

/**
 * The HPACK (RFC 7541) decoder of one connection. Blocks must be complete. After an HpackError the decoder is
 * unusable.
 */
export class HpackDecoder {
  readonly table: DynamicTable;
  readonly #maxListBytes: number;
  #block: Buffer = noBlock;
  #at = 0;
  #end = 0;

  constructor(options: { readonly tableBytes: number; readonly maxListBytes: number }) {
    this.table = new DynamicTable(options.tableBytes);
    this.#maxListBytes = options.maxListBytes;
  }

  decode(block: Buffer, start: number, end: number): HeaderList {
    this.#block = block;
    this.#at = start;
    this.#end = end;
    const fields: string[] = [];
    let sizeBytes = 0;
    this.#readSizeUpdates();

    while (this.#at < this.#end) {
      const first = block[this.#at]!;
      if (isSizeUpdate(first)) throw new HpackError("table size update after the start of a block");

      let name: string;
      let value: string;
      if (first & 0x80) {
        // An indexed field (RFC 7541, 6.1).
        const index = this.#readInteger(0x7f);
        name = this.#nameOf(index);
        value = this.#valueOf(index);
      } else if (first & 0x40) {
        // A literal field that enters the table (6.2.1).
        name = this.#readName(0x3f);
        value = this.#readString();
        this.table.add(name, value);
      } else {
        // A literal field that does not (6.2.2 and 6.2.3).
        name = this.#readName(0x0f);
        value = this.#readString();
      }

      sizeBytes += name.length + value.length + entryOverheadBytes;
      if (sizeBytes <= this.#maxListBytes) fields.push(name, value);
    }

    // The block is a view of a socket chunk, which an idle connection must not keep alive.
    this.#block = noBlock;
    return { fields, sizeBytes, truncated: sizeBytes > this.#maxListBytes };
  }

  /** RFC 7541, 4.2: at most two size updates are allowed, and only at the start of a block. */
  #readSizeUpdates(): void {
    for (let updates = 0; this.#at < this.#end && isSizeUpdate(this.#block[this.#at]!); updates++) {
      if (updates === 2) throw new HpackError("more than two table size updates in a block");
      const bytes = this.#readInteger(0x1f);
      if (bytes > this.table.limitBytes) throw new HpackError("table size update above the limit");
      this.table.resize(bytes);
    }
  }

  #nameOf(index: number): string {
    if (index === 0) throw new HpackError("index 0");
    if (index <= staticTableLength) return staticNames[index]!;
    const slot = this.table.slot(index - staticTableLength - 1);
    if (slot < 0) throw new HpackError("index beyond the table");
    return this.table.nameAt(slot);
  }

  /** Requires that `#nameOf` has accepted `index`. */
  #valueOf(index: number): string {
    if (index <= staticTableLength) return staticValues[index]!;
    return this.table.valueAt(this.table.slot(index - staticTableLength - 1));
  }

  /**
   * Reads the name of a literal field: an index whose prefix bits `mask` covers, or 0 followed by a string.
   */
  #readName(mask: number): string {
    const index = this.#readInteger(mask);
    return index === 0 ? this.#readString() : this.#nameOf(index);
  }

  /** RFC 7541, 5.1. `mask` covers the prefix bits. */
  #readInteger(mask: number): number {
    let value = this.#block[this.#at++]! & mask;
    if (value < mask) return value;
    for (let shift = 0; ; shift += 7) {
      if (this.#at >= this.#end) throw new HpackError("integer past the end of the block");
      if (shift > 28) throw new HpackError("integer too long");
      const byte = this.#block[this.#at++]!;
      value += (byte & 0x7f) * 2 ** shift;
      if (value > maxInteger) throw new HpackError("integer too large");
      if ((byte & 0x80) === 0) return value;
    }
  }

  /** RFC 7541, 5.2. */
  #readString(): string {
    if (this.#at >= this.#end) throw new HpackError("string past the end of the block");
    const isHuffman = (this.#block[this.#at]! & 0x80) !== 0;
    const length = this.#readInteger(0x7f);
    const start = this.#at;
    const end = start + length;
    if (end > this.#end) throw new HpackError("string past the end of the block");
    this.#at = end;
    return isHuffman ? decodeHuffman(this.#block, start, end) : this.#block.toString("latin1", start, end);
  }
}
