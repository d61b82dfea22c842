/** DeleteRangeRequest and DeleteRangeResponse. */

import { noBytes } from "../lib/bytes.ts";
import type { Steps } from "../lib/steps.ts";
import { ChunkWriter, estimateRowsSize, singlePassBytesMax } from "./chunk-writer.ts";
import { type HeaderFields, headerSize, writeHeader } from "./header.ts";
import { rowsSize, writeRows } from "./key-value.ts";
import type { DeleteRangeRequest, DeleteRangeResponse } from "./kv.ts";
import { type Mutable, Reader } from "./protowire-read.ts";
import { checkFilled, numberFieldSize, writeNumberField } from "./protowire-write.ts";

const prevKvsTag = 0x1a;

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
  return headerSize(header) + numberFieldSize(response.deleted) + rowsSize(response.prevKvs);
}

export function writeDeleteRangeResponse(
  buffer: Uint8Array,
  at: number,
  header: HeaderFields,
  response: DeleteRangeResponse,
): number {
  at = writeHeader(buffer, at, header);
  at = writeNumberField(buffer, at, 0x10, response.deleted);
  return writeRows(buffer, at, prevKvsTag, response.prevKvs);
}

/**
 * Encodes a large response in chunks, yielding between them. Returns a small response as one chunk without
 * yielding.
 */
export function* encodeDeleteRangeResponseChunks(
  header: HeaderFields,
  response: DeleteRangeResponse,
): Steps<Uint8Array[]> {
  if (estimateRowsSize(response.prevKvs) <= singlePassBytesMax)
    return [encodeDeleteRangeResponse(header, response)];
  const chunks = new ChunkWriter();
  yield* writeDeleteRangeChunks(chunks, header, response);
  return chunks.buffers;
}

export function* writeDeleteRangeChunks(
  chunks: ChunkWriter,
  header: HeaderFields,
  response: DeleteRangeResponse,
): Steps<void> {
  // The fields that precede the rows are encoded exactly like a response with no rows.
  chunks.push(encodeDeleteRangeResponse(header, { deleted: response.deleted, prevKvs: [] }));
  yield* chunks.rows(prevKvsTag, response.prevKvs);
}
