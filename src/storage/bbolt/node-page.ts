/**
 * A leaf or branch page, fully validated before use: every key and value is within the page, no key is empty,
 * and keys are in ascending order.
 */
import { compareRanges } from "../../lib/bytes.ts";
import { bucketRowFlag, elementBytes, PageFlag, pageHeaderBytes } from "./format.ts";

export interface PageHeader {
  readonly id: number;
  readonly flags: number;
  readonly count: number;
  readonly overflow: number;
}

export function readPageHeader(bytes: Uint8Array): PageHeader {
  return {
    id: uint64At(bytes, 0),
    flags: uint16At(bytes, 8),
    count: uint16At(bytes, 10),
    overflow: uint32At(bytes, 12),
  };
}

/** An invalid page. The caller adds the file name and page ID to the message. */
export class PageError extends Error {}

export class NodePage {
  /** The page ID. For an inline bucket, the ID of the page that contains it. */
  readonly id: number;
  readonly isLeaf: boolean;
  readonly count: number;
  /** Number of overflow pages. */
  readonly overflow: number;
  /** The page. A view costs more than decoding a row, so readers of large buckets use offsets into this. */
  readonly bytes: Uint8Array;

  /**
   * `bytes` is the complete page, including its overflow pages.
   * @throws PageError if the page is invalid.
   */
  constructor(id: number, bytes: Uint8Array) {
    const header = readPageHeader(bytes);
    const { flags, count } = header;
    if (flags !== PageFlag.leaf && flags !== PageFlag.branch) {
      throw new PageError(`is neither a leaf nor a branch (flags ${flags})`);
    }
    this.id = id;
    this.isLeaf = flags === PageFlag.leaf;
    this.count = count;
    this.overflow = header.overflow;
    this.bytes = bytes;
    if (!this.isLeaf && count === 0) throw new PageError("is a branch without children");
    this.#check();
  }

  /** Returns a new view of `bytes`. */
  view(): DataView {
    return new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length);
  }

  keyAt(i: number): number {
    const at = elementAt(i);
    return at + uint32At(this.bytes, this.isLeaf ? at + 4 : at);
  }

  /** In a leaf, the value starts here. */
  keyEnd(i: number): number {
    return this.keyAt(i) + uint32At(this.bytes, elementAt(i) + (this.isLeaf ? 8 : 4));
  }

  /** In a branch, which has no values, this is the end of the key. */
  valueEnd(i: number): number {
    return this.keyEnd(i) + (this.isLeaf ? uint32At(this.bytes, elementAt(i) + 12) : 0);
  }

  /** Returns a view into the page, not a copy. */
  key(i: number): Uint8Array {
    return this.bytes.subarray(this.keyAt(i), this.keyEnd(i));
  }

  /** Leaf only. Returns a view into the page, not a copy. */
  value(i: number): Uint8Array {
    return this.bytes.subarray(this.keyEnd(i), this.valueEnd(i));
  }

  /** Leaf only. Whether the value is a bucket. */
  isBucket(i: number): boolean {
    return (uint32At(this.bytes, elementAt(i)) & bucketRowFlag) !== 0;
  }

  /** Branch only. Returns the page ID of a child. */
  child(i: number): number {
    return uint64At(this.bytes, elementAt(i) + 8);
  }

  /** Compares key `i` with a key of `other`, like `compareBytes`. */
  compareKey(i: number, other: NodePage, otherIndex: number): number {
    return compareRanges(
      this.bytes,
      this.keyAt(i),
      this.keyEnd(i),
      other.bytes,
      other.keyAt(otherIndex),
      other.keyEnd(otherIndex),
    );
  }

  #check(): void {
    const { count } = this;
    const dataAt = elementAt(count);
    const end = this.bytes.length;
    if (dataAt > end) throw new PageError(`has ${count} elements, more than fit in ${end} bytes`);

    for (let i = 0; i < count; i++) {
      const keyAt = this.keyAt(i);
      if (this.keyEnd(i) === keyAt) throw new PageError(`element ${i} has an empty key`);
      if (keyAt < dataAt || this.valueEnd(i) > end)
        throw new PageError(`element ${i} extends beyond the page`);
      if (i > 0 && this.compareKey(i - 1, this, i) >= 0) throw new PageError(`element ${i} is out of order`);
    }
  }
}

const elementAt = (i: number): number => pageHeaderBytes + i * elementBytes;

// A DataView for each page would cost more than these reads.
const uint16At = (bytes: Uint8Array, at: number): number => bytes[at]! | (bytes[at + 1]! << 8);

const uint32At = (bytes: Uint8Array, at: number): number =>
  (uint16At(bytes, at) | (uint16At(bytes, at + 2) << 16)) >>> 0;

const uint64At = (bytes: Uint8Array, at: number): number =>
  uint32At(bytes, at) + uint32At(bytes, at + 4) * 2 ** 32;
