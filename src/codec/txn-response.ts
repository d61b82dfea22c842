/**
 * TxnResponse. Each nested response is preceded by its length. For a small response, a first pass records all
 * sizes in the order in which the writer needs them, so each size is computed once regardless of nesting
 * depth. A large response is encoded in chunks.
 */

import { assert } from "../lib/assert.ts";
import { noBytes } from "../lib/bytes.ts";
import type { Steps } from "../lib/steps.ts";
import { ChunkWriter, estimateRowsSize, singlePassBytesMax } from "./chunk-writer.ts";
import {
  deleteRangeResponseSize,
  estimateDeleteRangeSize,
  type ResponseChunk,
  writeDeleteRangeChunks,
  writeDeleteRangeResponse,
} from "./delete-range.ts";
import { encodeHeader, type HeaderFields, headerSize, writeHeader } from "./header.ts";
import type { OmittedRows, ResponseOp, TxnResponse } from "./kv.ts";
import {
  boolFieldSize,
  checkFilled,
  lengthFieldSize,
  writeBoolField,
  writeLength,
} from "./protowire-write.ts";
import { encodePutResponse, putResponseSize, writePutResponse } from "./put.ts";
import { encodeRangeEnd, rangeResponseSize, writeRangeResponse } from "./range.ts";

/**
 * The cost of encoding an operation, excluding its rows, expressed in bytes for comparison with
 * `singlePassBytesMax`.
 */
const opOverheadBytes = 256;
/** Encoded rows are copied into a single buffer only if they are few, because chunks need no copy. */
const rangeCopyWeight = 16;
const succeededTag = 0x10;
const responsesTag = 0x1a;
const opTags = { range: 0x0a, put: 0x12, deleteRange: 0x1a, txn: 0x22 } as const;

/** Encodes the response into one buffer. */
export function encodeTxnResponse(header: HeaderFields, response: TxnResponse): Uint8Array {
  const sizes: number[] = [];
  const buffer = new Uint8Array(txnSize(header, response, sizes));
  return checkFilled(buffer, writeTxn(buffer, 0, header, response, { sizes, next: 0 }));
}

/** Returns the length of the result of `encodeTxnResponse`. */
export const txnResponseSize = (header: HeaderFields, response: TxnResponse): number =>
  txnSize(header, response, []);

/** Whether the response can be encoded in well under a millisecond. */
export function isSmallTxnResponse(response: TxnResponse): boolean {
  return estimateTxnSize(response) <= singlePassBytesMax;
}

/** Whether any deletion has `omittedPrevKvs`. */
export function hasOmittedRows({ responses, encoded }: TxnResponse): boolean {
  if (encoded?.chunks.some((chunk) => !(chunk instanceof Uint8Array))) return true;

  return responses.some((op) => {
    if (op.kind === "txn") return hasOmittedRows(op.txn);
    return op.kind === "deleteRange" && op.deleteRange.omittedPrevKvs !== undefined;
  });
}

/**
 * Encodes a large response in chunks, yielding between them. Returns a small response as one chunk without
 * yielding.
 */
export function* encodeTxnResponseChunks(
  header: HeaderFields,
  response: TxnResponse,
): Steps<ResponseChunk[]> {
  if (isSmallTxnResponse(response)) return [encodeTxnResponse(header, response)];
  const chunks = new ChunkWriter<OmittedRows>();
  yield* writeTxnChunks(chunks, header, response);
  return chunks.buffers;
}

/**
 * The header of an operation's response contains only the revision. The header of a nested transaction is
 * empty.
 */
function opHeader(revision: number): HeaderFields {
  return { prefix: noBytes, revision, raftTerm: 0 };
}
const nestedTxnHeader = opHeader(0);

function txnSize(header: HeaderFields, response: TxnResponse, sizes: number[]): number {
  const { succeeded, responses, encoded } = response;
  let size = headerSize(header) + boolFieldSize(succeeded);
  if (encoded !== undefined) size += encoded.chunks.reduce((bytes, { length }) => bytes + length, 0);
  return size + responsesSize(responses, encoded?.count ?? 0, responses.length, sizes);
}

function responsesSize(responses: readonly ResponseOp[], from: number, to: number, sizes: number[]): number {
  let size = 0;
  for (let index = from; index < to; index++) {
    const slot = sizes.push(0) - 1;
    const opSize = responseSize(responses[index]!, sizes);
    sizes[slot] = opSize;
    size += lengthFieldSize(lengthFieldSize(opSize));
  }
  return size;
}

function responseSize(op: ResponseOp, sizes: number[]): number {
  switch (op.kind) {
    case "range":
      return rangeResponseSize(opHeader(op.revision), op.range);
    case "put":
      return putResponseSize(opHeader(op.revision), op.put);
    case "deleteRange":
      return deleteRangeResponseSize(opHeader(op.revision), op.deleteRange);
    case "txn":
      return txnSize(nestedTxnHeader, op.txn, sizes);
  }
}

interface WriteState {
  /** The sizes recorded by `txnSize`. `next` is the index of the next size to use. */
  readonly sizes: readonly number[];
  next: number;
}

function writeTxn(
  buffer: Uint8Array,
  at: number,
  header: HeaderFields,
  response: TxnResponse,
  state: WriteState,
): number {
  const { succeeded, responses, encoded } = response;
  at = writeHeader(buffer, at, header);
  at = writeBoolField(buffer, at, succeededTag, succeeded);
  if (encoded === undefined) return writeResponses(buffer, at, responses, 0, responses.length, state);

  for (const chunk of encoded.chunks) {
    assert(chunk instanceof Uint8Array, "a response with omitted rows can only be encoded in chunks");
    buffer.set(chunk, at);
    at += chunk.length;
  }
  return writeResponses(buffer, at, responses, encoded.count, responses.length, state);
}

function writeResponses(
  buffer: Uint8Array,
  at: number,
  responses: readonly ResponseOp[],
  from: number,
  to: number,
  state: WriteState,
): number {
  for (let index = from; index < to; index++) {
    const op = responses[index]!;
    const size = state.sizes[state.next++]!;
    at = writeLength(buffer, at, responsesTag, lengthFieldSize(size));
    at = writeLength(buffer, at, opTags[op.kind], size);
    at = writeResponse(buffer, at, op, state);
  }
  return at;
}

function writeResponse(buffer: Uint8Array, at: number, op: ResponseOp, state: WriteState): number {
  switch (op.kind) {
    case "range":
      return writeRangeResponse(buffer, at, opHeader(op.revision), op.range);
    case "put":
      return writePutResponse(buffer, at, opHeader(op.revision), op.put);
    case "deleteRange":
      return writeDeleteRangeResponse(buffer, at, opHeader(op.revision), op.deleteRange);
    case "txn":
      return writeTxn(buffer, at, nestedTxnHeader, op.txn, state);
  }
}

function estimateTxnSize(response: TxnResponse): number {
  if (response.encoded !== undefined) return Number.POSITIVE_INFINITY;

  let size = 0;
  for (const op of response.responses) {
    if (size > singlePassBytesMax) break;
    size += estimateOpSize(op);
  }
  return size;
}

function estimateOpSize(op: ResponseOp): number {
  switch (op.kind) {
    case "range":
      return opOverheadBytes + op.range.bytes * rangeCopyWeight;
    case "put":
      return opOverheadBytes + (op.put.prevKv === undefined ? 0 : estimateRowsSize([op.put.prevKv]));
    case "deleteRange":
      return opOverheadBytes + estimateDeleteRangeSize(op.deleteRange);
    case "txn":
      return opOverheadBytes + estimateTxnSize(op.txn);
  }
}

function* writeTxnChunks(
  chunks: ChunkWriter<OmittedRows>,
  header: HeaderFields,
  response: TxnResponse,
): Steps<void> {
  chunks.push(encodeHeader(header));
  const succeeded = new Uint8Array(boolFieldSize(response.succeeded));
  chunks.push(checkFilled(succeeded, writeBoolField(succeeded, 0, succeededTag, response.succeeded)));
  for (const chunk of response.encoded?.chunks ?? []) chunks.push(chunk);
  yield* writeResponsesChunks(chunks, response.responses, response.encoded?.count ?? 0);
}

/** Writes the responses from index `from` on. Adjacent small ones share a chunk. */
export function* writeResponsesChunks(
  chunks: ChunkWriter<OmittedRows>,
  responses: readonly ResponseOp[],
  from: number,
): Steps<void> {
  while (from < responses.length) {
    const to = endOfSinglePass(responses, from);
    if (to > from) {
      const sizes: number[] = [];
      const buffer = new Uint8Array(responsesSize(responses, from, to, sizes));
      chunks.push(checkFilled(buffer, writeResponses(buffer, 0, responses, from, to, { sizes, next: 0 })));
      from = to;
    } else {
      const op = responses[from++]!;
      const opField = chunks.open();
      const responseField = chunks.open();
      yield* writeResponseChunks(chunks, op);
      chunks.close(opTags[op.kind], responseField);
      chunks.close(responsesTag, opField);
    }
    yield;
  }
}

/** Returns the index after the responses from `from` on that can be encoded in one pass. */
function endOfSinglePass(responses: readonly ResponseOp[], from: number): number {
  let size = 0;
  for (let index = from; index < responses.length; index++) {
    size += estimateOpSize(responses[index]!);
    if (size > singlePassBytesMax) return index;
  }
  return responses.length;
}

function* writeResponseChunks(chunks: ChunkWriter<OmittedRows>, op: ResponseOp): Steps<void> {
  if (op.kind === "txn") return yield* writeTxnChunks(chunks, nestedTxnHeader, op.txn);

  const header = opHeader(op.revision);
  if (op.kind === "range") {
    for (const chunk of [encodeHeader(header), ...op.range.batches, encodeRangeEnd(op.range)])
      chunks.push(chunk);
  } else if (op.kind === "deleteRange") {
    yield* writeDeleteRangeChunks(chunks, header, op.deleteRange);
  } else {
    chunks.push(encodePutResponse(header, op.put));
  }
}
