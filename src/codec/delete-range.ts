/** DeleteRangeRequest and DeleteRangeResponse. */

import { noBytes } from "../lib/bytes.ts";
import type { Steps } from "../lib/steps.ts";
import { ChunkWriter, estimateRowsSize, singlePassBytesMax } from "./chunk-writer.ts";
import { type HeaderFields, headerSize, writeHeader } from "./header.ts";
import { rowsSize, writeRows } from "./key-value.ts";
import type { DeleteRangeRequest, DeleteRangeResponse, KeyValue, OmittedRows } from "./kv.ts";
import { type Mutable, Reader } from "./protowire-read.ts";
import { checkFilled, lengthFieldSize, numberFieldSize, writeNumberField } from "./protowire-write.ts";

const prevKvsTag = 0x1a;

export type ResponseChunk = Uint8Array | OmittedRows;

export function decodeDeleteRangeRequest(bytes: Uint8Array): DeleteRangeRequest {
  return readDeleteRangeRequest(new Reader(bytes), emptyDeleteRangeRequest());
}

export function emptyDeleteRangeRequest(): DeleteRangeRequest {
  return { key: noBytes, rangeEnd: noBytes, prevKv: false };
}

export function readDeleteRangeRequest(reader: Reader, into: DeleteRangeRequest): DeleteRangeRequest {
  const request: Mutable<DeleteRangeRequest> = into;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) request.key = reader.bytesField();
    else if (tag === 0x12) request.rangeEnd = reader.bytesField();
    else if (tag === 0x18) request.prevKv = reader.bool();
    else reader.skip(tag);
  }
  return request;
}

export function encodeDeleteRangeResponse(header: HeaderFields, response: DeleteRangeResponse): Uint8Array {
  const buffer = new Uint8Array(deleteRangeResponseSize(header, response));
  return checkFilled(buffer, writeDeleteRangeResponse(buffer, 0, header, response));
}

export function deleteRangeResponseSize(header: HeaderFields, response: DeleteRangeResponse): number {
  return (
    headerSize(header) +
    numberFieldSize(response.deleted) +
    encodedSize(response) +
    rowsSize(response.prevKvs)
  );
}

export function writeDeleteRangeResponse(
  buffer: Uint8Array,
  at: number,
  header: HeaderFields,
  response: DeleteRangeResponse,
): number {
  at = writeHeader(buffer, at, header);
  at = writeNumberField(buffer, at, 0x10, response.deleted);
  for (const chunk of response.encodedPrevKvs ?? []) {
    buffer.set(chunk, at);
    at += chunk.length;
  }
  return writeRows(buffer, at, prevKvsTag, response.prevKvs);
}

/**
 * Encodes a large response in chunks, yielding between them. Returns a small response as one chunk without
 * yielding.
 */
export function* encodeDeleteRangeResponseChunks(
  header: HeaderFields,
  response: DeleteRangeResponse,
): Steps<ResponseChunk[]> {
  if (estimateDeleteRangeSize(response) <= singlePassBytesMax)
    return [encodeDeleteRangeResponse(header, response)];
  const chunks = new ChunkWriter<OmittedRows>();
  yield* writeDeleteRangeChunks(chunks, header, response);
  return chunks.buffers;
}

export function* writeDeleteRangeChunks(
  chunks: ChunkWriter<OmittedRows>,
  header: HeaderFields,
  response: DeleteRangeResponse,
): Steps<void> {
  // The fields that precede the rows are encoded exactly like a response with no rows.
  chunks.push(encodeDeleteRangeResponse(header, { deleted: response.deleted, prevKvs: [] }));
  if (response.omittedPrevKvs !== undefined) chunks.push(response.omittedPrevKvs);
  for (const chunk of response.encodedPrevKvs ?? []) chunks.push(chunk);
  yield* chunks.rows(prevKvsTag, response.prevKvs);
}

/** Estimates the encoded size in bytes, for comparison with `singlePassBytesMax`. */
export function estimateDeleteRangeSize(response: DeleteRangeResponse): number {
  if (response.omittedPrevKvs !== undefined) return Number.POSITIVE_INFINITY;
  return encodedSize(response) + estimateRowsSize(response.prevKvs);
}

function encodedSize({ encodedPrevKvs }: DeleteRangeResponse): number {
  return encodedPrevKvs?.reduce((bytes, chunk) => bytes + chunk.length, 0) ?? 0;
}

/**
 * Returns a copy of the rows of a RangeResponse as the rows of a DeleteRangeResponse, which differ only in
 * their tags.
 */
export function asPrevKvs(rangeRows: Uint8Array): Uint8Array {
  const rows = new Uint8Array(rangeRows);
  const reader = new Reader(rangeRows);
  for (let at = 0; reader.more();) {
    reader.tag();
    rows[at] = prevKvsTag;
    at += lengthFieldSize(reader.bytesField().length);
  }
  return rows;
}

/**
 * Encodes the previous values of a large deletion as they are read. As objects, they would take several times
 * the memory.
 */
export class PrevKvCollector {
  #chunks = new ChunkWriter();
  #rows: KeyValue[] = [];
  #omitted: Mutable<OmittedRows> | undefined;

  /** The size of the rows that are encoded and kept. The last few rows do not count. */
  get encodedBytes(): number {
    return this.#chunks.length;
  }

  *add(rows: readonly KeyValue[]): Steps<void> {
    if (this.#omitted !== undefined) {
      this.#omitted.length += rowsSize(rows);
      return;
    }

    this.#rows.push(...rows);
    if (estimateRowsSize(this.#rows) <= singlePassBytesMax) return;

    yield* this.#chunks.rows(prevKvsTag, this.#rows);
    this.#rows = [];
  }

  /** Drops the rows, and only measures further ones. Call it at most once. */
  omit({ key, rangeEnd }: DeleteRangeRequest): void {
    this.#omitted = { key, rangeEnd, length: this.#chunks.length + rowsSize(this.#rows) };
    this.#chunks = new ChunkWriter();
    this.#rows = [];
  }

  toResponse(deleted: number): DeleteRangeResponse {
    const response = { deleted, prevKvs: this.#rows };
    if (this.#omitted !== undefined) return { ...response, omittedPrevKvs: this.#omitted };
    return this.#chunks.length === 0 ? response : { ...response, encodedPrevKvs: this.#chunks.buffers };
  }
}
