/** Handlers of the small control frames: PING, GOAWAY, PRIORITY, RST_STREAM and WINDOW_UPDATE. */

import { ErrorCode, flagAck, Http2ConnectionError, maxWindow, readUint32, StreamError } from "../protocol.ts";
import type { FrameConnection } from "./frame-connection.ts";

/** Handles a PING frame (RFC 9113, 6.7). */
export function onPing(
  connection: FrameConnection,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId !== 0) throw new Http2ConnectionError(ErrorCode.protocolError, "PING on a stream");
  if (end - start !== 8) throw new Http2ConnectionError(ErrorCode.frameSizeError, "invalid PING length");
  if (flags & flagAck) {
    connection.onPingAck(bytes, start);
    return;
  }
  connection.guard.onAck();
  if (!connection.bdpPing.accept(bytes, start)) connection.frames.ping(bytes, start, true);
  connection.keepalive.onPing(connection.input.lastReadMs);
}

/**
 * Handles a GOAWAY frame (RFC 9113, 6.8). It only affects pushed streams, which the server never opens, so
 * open calls continue.
 */
export function onGoaway(
  _connection: FrameConnection,
  _flags: number,
  streamId: number,
  _bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId !== 0) throw new Http2ConnectionError(ErrorCode.protocolError, "GOAWAY on a stream");
  if (end - start < 8) throw new Http2ConnectionError(ErrorCode.frameSizeError, "invalid GOAWAY length");
}

/** Validates a PRIORITY frame (RFC 9113, 6.3), which is deprecated and otherwise ignored. */
export function onPriority(
  _connection: FrameConnection,
  _flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId === 0) throw new Http2ConnectionError(ErrorCode.protocolError, "PRIORITY on stream 0");
  if (end - start !== 5) throw new StreamError(streamId, ErrorCode.frameSizeError, "invalid PRIORITY length");
  if ((readUint32(bytes, start) & 0x7fffffff) === streamId) {
    throw new StreamError(streamId, ErrorCode.protocolError, "stream depends on itself");
  }
}

/** Handles a RST_STREAM frame (RFC 9113, 6.4). */
export function onRstStream(
  connection: FrameConnection,
  _flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId === 0) throw new Http2ConnectionError(ErrorCode.protocolError, "RST_STREAM on stream 0");
  if (end - start !== 4)
    throw new Http2ConnectionError(ErrorCode.frameSizeError, "invalid RST_STREAM length");
  const stream = connection.streams.get(streamId);
  if (stream === undefined) {
    connection.checkNotIdle(streamId, "RST_STREAM");
    connection.guard.onControlFrame();
    return;
  }
  connection.onPeerReset(stream, readUint32(bytes, start) as ErrorCode);
}

/** Handles a WINDOW_UPDATE frame (RFC 9113, 6.9). */
export function onWindowUpdate(
  connection: FrameConnection,
  _flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (end - start !== 4)
    throw new Http2ConnectionError(ErrorCode.frameSizeError, "invalid WINDOW_UPDATE length");
  const increment = readUint32(bytes, start) & 0x7fffffff;
  if (streamId === 0) {
    if (increment === 0) throw new Http2ConnectionError(ErrorCode.protocolError, "WINDOW_UPDATE of 0");
    connection.sending.window += increment;
    if (connection.sending.window > maxWindow) {
      throw new Http2ConnectionError(ErrorCode.flowControlError, "connection window too large");
    }
    if (connection.sending.canPump) connection.requestFlush();
    return;
  }
  const stream = connection.streams.get(streamId);
  if (stream === undefined) {
    connection.checkNotIdle(streamId, "WINDOW_UPDATE");
    return;
  }
  if (increment === 0) throw new StreamError(streamId, ErrorCode.protocolError, "WINDOW_UPDATE of 0");
  stream.sendWindow += increment;
  if (stream.sendWindow > maxWindow) {
    throw new StreamError(streamId, ErrorCode.flowControlError, "stream window too large");
  }
  connection.schedule(stream);
}
