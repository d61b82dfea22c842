/**
 * Chunked encoding for responses that are too large to encode in one pass. The concatenated chunks form the
 * message. The encoder yields about every 64 KiB so that it does not block the event loop.
 */

import { noBytes } from "../lib/bytes.ts";
import type { Steps } from "../lib/steps.ts";
import { keyValueFieldSize, writeKeyValueField } from "./key-value.ts";
import type { KeyValue } from "./kv.ts";
import { checkFilled, varintSize, writeLength } from "./protowire-write.ts";

const chunkBytes = 64 * 1024;
/** Responses up to this estimated size are encoded in one pass, which takes well under a millisecond. */
export const singlePassBytesMax = 256 * 1024;
const rowOverheadBytes = 256;

/**
 * Estimates the encoded size of the rows in bytes. Stops counting once the estimate exceeds
 * `singlePassBytesMax`.
 */
export function estimateRowsSize(kvs: readonly KeyValue[]): number {
  let size = kvs.length * rowOverheadBytes;
  for (let i = 0; i < kvs.length && size <= singlePassBytesMax; i++)
    size += kvs[i]!.key.length + kvs[i]!.value.length;
  return size;
}

/** A `Gap` stands for `length` bytes that the sender of the message supplies. */
export class ChunkWriter<Gap extends { readonly length: number } = never> {
  readonly buffers: (Uint8Array | Gap)[] = [];
  /** Total size of `buffers` in bytes. */
  length = 0;

  push(buffer: Uint8Array | Gap): void {
    this.buffers.push(buffer);
    this.length += buffer.length;
  }

  /**
   * Starts a message field whose length is not yet known. Pass the result to `close` after pushing the body.
   */
  open(): { readonly index: number; readonly start: number } {
    return { index: this.buffers.push(noBytes) - 1, start: this.length };
  }

  close(tag: number, field: { readonly index: number; readonly start: number }): void {
    const bodyLength = this.length - field.start;
    const head = new Uint8Array(1 + varintSize(bodyLength));
    this.buffers[field.index] = checkFilled(head, writeLength(head, 0, tag, bodyLength));
    this.length += head.length;
  }

  /** Encodes a repeated KeyValue field, yielding after each chunk. */
  *rows(tag: number, kvs: readonly KeyValue[]): Steps<void> {
    let first = 0;
    while (first < kvs.length) {
      let size = 0;
      let next = first;
      while (next < kvs.length && size < chunkBytes) size += keyValueFieldSize(kvs[next++]!);
      const buffer = new Uint8Array(size);
      let at = 0;
      for (; first < next; first++) at = writeKeyValueField(buffer, at, tag, kvs[first]!);
      this.push(checkFilled(buffer, at));
      yield;
    }
  }
}
