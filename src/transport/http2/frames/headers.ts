import type { HeaderList } from "../../hpack/decoder.ts";
import { HpackError } from "../../hpack/huffman.ts";
import {
  ErrorCode,
  flagEndHeaders,
  flagEndStream,
  flagPadded,
  flagPriority,
  Http2ConnectionError,
  readUint32,
  StreamError,
} from "../protocol.ts";
import { checkTrailers, type RequestHead, rememberedHeadBytesMax } from "../request-head.ts";
import type { FrameConnection } from "./frame-connection.ts";

/** Cost of one CONTINUATION frame, in control frames. */
const controlFramesPerContinuation = 4;
/** The buffer of the last assembled block, for reuse. Nothing keeps a view of a block after it is decoded. */
let spareBlock: Buffer | undefined;

/** Handles a HEADERS frame (RFC 9113, 6.2). */
export function onHeaders(
  connection: FrameConnection,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId === 0) throw new Http2ConnectionError(ErrorCode.protocolError, "HEADERS on stream 0");
  if (flags & flagPadded) {
    const padding = start < end ? bytes[start]! : 1;
    start++;
    end -= padding;
  }
  let dependsOnItself = false;
  if (flags & flagPriority) {
    if (end - start >= 5) dependsOnItself = (readUint32(bytes, start) & 0x7fffffff) === streamId;
    start += 5;
  }
  if (start > end) throw new Http2ConnectionError(ErrorCode.protocolError, "padding longer than its frame");
  const isEnd = (flags & flagEndStream) !== 0;
  if (flags & flagEndHeaders) {
    onBlock(connection, streamId, isEnd, dependsOnItself, bytes, start, end);
    return;
  }
  const capacity = Math.max(connection.limits.maxHeaderBlockBytes, end - start);
  const block = spareBlock?.length === capacity ? spareBlock : Buffer.allocUnsafeSlow(capacity);
  spareBlock = undefined;
  const length = bytes.copy(block, 0, start, end);
  connection.assembly = { streamId, isEnd, dependsOnItself, block, length, frames: 0 };
}

/**
 * Handles a CONTINUATION frame (RFC 9113, 6.10). `dispatchFrame` has checked that no other frame intervened.
 */
export function onContinuation(
  connection: FrameConnection,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  const { assembly, limits } = connection;
  if (assembly === undefined || assembly.streamId !== streamId) {
    throw new Http2ConnectionError(ErrorCode.protocolError, "CONTINUATION without HEADERS");
  }
  connection.guard.onControlFrame(controlFramesPerContinuation);
  if (++assembly.frames > limits.maxContinuations) {
    throw new Http2ConnectionError(ErrorCode.enhanceYourCalm, "too many CONTINUATION frames");
  }
  if (assembly.length + end - start > limits.maxHeaderBlockBytes) {
    throw new Http2ConnectionError(ErrorCode.enhanceYourCalm, "header block too large");
  }
  assembly.length += bytes.copy(assembly.block, assembly.length, start, end);
  if (!(flags & flagEndHeaders)) return;
  connection.assembly = undefined;
  const { block, length, isEnd, dependsOnItself } = assembly;
  spareBlock = block;
  onBlock(connection, streamId, isEnd, dependsOnItself, block, 0, length);
}

/** Handles a complete header block, which is either a new request or trailers. */
function onBlock(
  connection: FrameConnection,
  streamId: number,
  isEnd: boolean,
  dependsOnItself: boolean,
  block: Buffer,
  start: number,
  end: number,
): void {
  if (streamId > connection.lastStreamId && (streamId & 1) === 1) {
    connection.lastStreamId = streamId;
    const head = readHead(connection, streamId, block, start, end);
    if (dependsOnItself) throw new StreamError(streamId, ErrorCode.protocolError, "stream depends on itself");
    if (isEnd && head.contentLength > 0) {
      throw new StreamError(streamId, ErrorCode.protocolError, "nonzero content-length without DATA");
    }
    connection.openStream(streamId, head, isEnd);
    return;
  }
  const list = decode(connection, block, start, end);
  const stream = connection.streams.get(streamId);
  if (stream === undefined) {
    connection.onLateFrame(streamId, "HEADERS");
    return;
  }
  if (stream.remoteClosed)
    throw new StreamError(streamId, ErrorCode.streamClosed, "HEADERS after END_STREAM");
  if (!isEnd) throw new StreamError(streamId, ErrorCode.protocolError, "trailers without END_STREAM");
  if (list.truncated) throw tooLarge(streamId);
  checkTrailers(streamId, list.fields);
  const { contentLength } = stream.head;
  if (contentLength >= 0 && stream.receivedBytes !== contentLength) {
    throw new StreamError(streamId, ErrorCode.protocolError, "DATA length does not match content-length");
  }
  stream.remoteClosed = true;
  stream.onTrailers(list.fields);
  connection.onRemoteEnd(stream);
}

/** Returns the cached head for an identical block, or decodes and validates the block. */
function readHead(
  connection: FrameConnection,
  streamId: number,
  block: Buffer,
  start: number,
  end: number,
): RequestHead {
  const { cache } = connection;
  const { table } = connection.hpack;
  const generation = table.generation;
  const hasFieldsHook = connection.environment.onFields !== undefined;
  const known = hasFieldsHook ? undefined : cache.find(block, start, end, generation);
  if (known !== undefined) return known;
  const list = decode(connection, block, start, end);
  if (list.truncated) throw tooLarge(streamId);
  const head = connection.heads.read(streamId, list.fields);
  const isKept =
    !hasFieldsHook && !connection.account.isAnonymous && head.sizeBytes <= rememberedHeadBytesMax;
  if (isKept && table.generation === generation) cache.store(block, start, end, generation, head);
  return head;
}

function decode(connection: FrameConnection, block: Buffer, start: number, end: number): HeaderList {
  try {
    const list = connection.hpack.decode(block, start, end);
    connection.environment.onFields?.(list.fields);
    return list;
  } catch (cause) {
    if (!(cause instanceof HpackError)) throw cause;
    throw new Http2ConnectionError(ErrorCode.compressionError, cause.message);
  }
}

/** Returns the error that grpc-go uses for an oversized header list. */
function tooLarge(streamId: number): StreamError {
  return new StreamError(streamId, ErrorCode.frameSizeError, "header list too large");
}
