import { ErrorCode, flagEndStream, flagPadded, Http2ConnectionError, StreamError } from "../protocol.ts";
import type { FrameConnection } from "./frame-connection.ts";

/** Handles a DATA frame (RFC 9113, 6.1). */
export function onData(
  connection: FrameConnection,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId === 0) throw new Http2ConnectionError(ErrorCode.protocolError, "DATA on stream 0");
  const frameBytes = end - start;
  connection.receiving.onData(frameBytes);
  if (flags & flagPadded) {
    const padding = start < end ? bytes[start]! + 1 : 1;
    if (padding > frameBytes)
      throw new Http2ConnectionError(ErrorCode.protocolError, "padding longer than its frame");
    start++;
    end -= padding - 1;
  }
  const stream = connection.streams.get(streamId);
  if (stream === undefined) {
    connection.onLateFrame(streamId, "DATA");
    return;
  }
  if (stream.remoteClosed) throw new StreamError(streamId, ErrorCode.streamClosed, "DATA after END_STREAM");
  if (frameBytes > Math.max(0, stream.receiveWindow + connection.receiving.toleranceBytes)) {
    throw new StreamError(streamId, ErrorCode.flowControlError, "DATA exceeds the stream window");
  }
  stream.receiveWindow -= frameBytes;
  const isEnd = (flags & flagEndStream) !== 0;
  const bodyBytes = end - start;
  if (!isEnd) connection.guard.onControlFrame();
  stream.receivedBytes += bodyBytes;
  const { contentLength } = stream.head;
  if (
    contentLength >= 0 &&
    (isEnd ? stream.receivedBytes !== contentLength : stream.receivedBytes > contentLength)
  ) {
    throw new StreamError(streamId, ErrorCode.protocolError, "DATA length does not match content-length");
  }
  if (isEnd) stream.remoteClosed = true;
  if (bodyBytes > 0) stream.onData(bytes, start, end);
  if (isEnd) connection.onRemoteEnd(stream);
  else stream.refillWindow();
}
