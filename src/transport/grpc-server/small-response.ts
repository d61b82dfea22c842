import { putFrameHeader, putUint32 } from "../http2/frame-writer.ts";
import {
  flagEndHeaders,
  flagEndStream,
  frameData,
  frameHeaderBytes,
  frameHeaders,
} from "../http2/protocol.ts";
import { messagePrefixBytes } from "./deframer.ts";
import type { ResponseBlocks } from "./response-blocks.ts";

/**
 * Size of a small response excluding its message: three frame headers, two header blocks of 2 bytes,
 * and the message prefix.
 */
export const smallResponseOverhead = 3 * frameHeaderBytes + 4 + messagePrefixBytes;

/**
 * Writes the prefix of a message of `length` bytes, followed by its first part, `head`. Returns the end
 * offset.
 */
export function putMessage(bytes: Uint8Array, at: number, head: Uint8Array, length = head.length): number {
  bytes[at] = 0;
  const start = putUint32(bytes, at + 1, length);
  bytes.set(head, start);
  return start + head.length;
}

/**
 * Writes a complete response (HEADERS, DATA and trailers) and returns the end offset. Requires
 * `blocks.isSteady` and a message that fits in one frame. Nearly every call takes this path.
 */
export function putSmallResponse(
  bytes: Uint8Array,
  at: number,
  streamId: number,
  message: Uint8Array,
  blocks: ResponseBlocks,
): number {
  at = putFrameHeader(bytes, at, 2, frameHeaders, flagEndHeaders, streamId);
  bytes[at] = 0x88;
  bytes[at + 1] = 0x80 | blocks.headersIndex;
  at = putFrameHeader(bytes, at + 2, message.length + messagePrefixBytes, frameData, 0, streamId);
  at = putMessage(bytes, at, message);
  at = putFrameHeader(bytes, at, 2, frameHeaders, flagEndHeaders | flagEndStream, streamId);
  bytes[at] = 0x80 | blocks.trailersIndex;
  bytes[at + 1] = 0x80 | (blocks.trailersIndex - 1);
  return at + 2;
}
