/**
 * A leaf or branch page, fully validated before use: every key and value is within the page, no key is empty,
 * and keys are in ascending order.
 */
import { compareBytes } from "../../lib/bytes.ts";
import { bucketRowFlag, elementBytes, PageFlag, pageHeaderBytes } from "./format.ts";

export interface PageHeader {
  readonly id: number;
  readonly flags: number;
  readonly count: number;
  readonly overflow: number;
}

export function readPageHeader(bytes: Uint8Array): PageHeader {
  const view = viewOf(bytes);
  return {
    id: Number(view.getBigUint64(0, true)),
    flags: view.getUint16(8, true),
    count: view.getUint16(10, true),
    overflow: view.getUint32(12, true),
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
  readonly #bytes: Uint8Array;
  readonly #view: DataView;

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
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
    if (!this.isLeaf && count === 0) throw new PageError("is a branch without children");
    this.#check();
  }

  /** Returns a view into the page, not a copy. */
  key(i: number): Uint8Array {
    const { offset, keyBytes } = this.#element(i);
    return this.#bytes.subarray(offset, offset + keyBytes);
  }

  /** Leaf only. Returns a view into the page, not a copy. */
  value(i: number): Uint8Array {
    const { offset, keyBytes, valueBytes } = this.#element(i);
    return this.#bytes.subarray(offset + keyBytes, offset + keyBytes + valueBytes);
  }

  /** Leaf only. Whether the value is a bucket. */
  isBucket(i: number): boolean {
    return (this.#view.getUint32(pageHeaderBytes + i * elementBytes, true) & bucketRowFlag) !== 0;
  }

  /** Branch only. Returns the page ID of a child. */
  child(i: number): number {
    return Number(this.#view.getBigUint64(pageHeaderBytes + i * elementBytes + 8, true));
  }

  #element(i: number): { offset: number; keyBytes: number; valueBytes: number } {
    const at = pageHeaderBytes + i * elementBytes;
    const view = this.#view;
    if (this.isLeaf) {
      return {
        offset: at + view.getUint32(at + 4, true),
        keyBytes: view.getUint32(at + 8, true),
        valueBytes: view.getUint32(at + 12, true),
      };
    }
    return { offset: at + view.getUint32(at, true), keyBytes: view.getUint32(at + 4, true), valueBytes: 0 };
  }

  #check(): void {
    const { count } = this;
    const dataAt = pageHeaderBytes + count * elementBytes;
    const end = this.#bytes.length;
    if (dataAt > end) throw new PageError(`has ${count} elements, more than fit in ${end} bytes`);
    let before: Uint8Array | undefined;
    for (let i = 0; i < count; i++) {
      const { offset, keyBytes, valueBytes } = this.#element(i);
      if (keyBytes === 0) throw new PageError(`element ${i} has an empty key`);
      if (offset < dataAt || offset + keyBytes + valueBytes > end) {
        throw new PageError(`element ${i} extends beyond the page`);
      }
      const key = this.#bytes.subarray(offset, offset + keyBytes);
      if (before !== undefined && compareBytes(before, key) >= 0) {
        throw new PageError(`element ${i} is out of order`);
      }
      before = key;
    }
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
