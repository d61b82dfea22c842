import {
  defaultMaxFrameBytes,
  ErrorCode,
  flagAck,
  Http2ConnectionError,
  largestMaxFrameBytes,
  maxWindow,
  readUint32,
  settingEnablePush,
  settingHeaderTableSize,
  settingInitialWindowSize,
  settingMaxFrameSize,
} from "../protocol.ts";
import type { FrameConnection } from "./frame-connection.ts";

/** Handles a SETTINGS frame (RFC 9113, 6.5). */
export function onSettings(
  connection: FrameConnection,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId !== 0) throw new Http2ConnectionError(ErrorCode.protocolError, "SETTINGS on a stream");
  if (flags & flagAck) {
    if (end !== start)
      throw new Http2ConnectionError(ErrorCode.frameSizeError, "SETTINGS acknowledgement with a payload");
    connection.receiving.onSettingsAck();
    return;
  }
  if ((end - start) % 6 !== 0)
    throw new Http2ConnectionError(ErrorCode.frameSizeError, "invalid SETTINGS length");
  // Apply only the last initial window size. A frame can hold thousands, and each would update every open
  // stream.
  let initialWindow = connection.peerInitialWindow;
  for (let at = start; at < end; at += 6) {
    const id = (bytes[at]! << 8) | bytes[at + 1]!;
    const value = readUint32(bytes, at + 2);
    if (id === settingInitialWindowSize) initialWindow = checkedWindow(value);
    else apply(connection, id, value);
  }
  setInitialWindow(connection, initialWindow);
  connection.guard.onAck();
  connection.frames.settingsAck();
}

function apply(connection: FrameConnection, id: number, value: number): void {
  switch (id) {
    case settingHeaderTableSize:
      connection.onPeerHeaderTable(value);
      return;
    case settingEnablePush:
      if (value > 1)
        throw new Http2ConnectionError(ErrorCode.protocolError, "ENABLE_PUSH is neither 0 nor 1");
      return;
    case settingMaxFrameSize:
      // The server never sends frames larger than the default maximum, so the value is only validated.
      if (value < defaultMaxFrameBytes || value > largestMaxFrameBytes) {
        throw new Http2ConnectionError(ErrorCode.protocolError, "MAX_FRAME_SIZE out of range");
      }
      return;
    default:
      return;
  }
}

function checkedWindow(value: number): number {
  if (value <= maxWindow) return value;
  throw new Http2ConnectionError(ErrorCode.flowControlError, "INITIAL_WINDOW_SIZE too large");
}

/** Number of stream windows that can be adjusted for the cost of handling one frame. */
const streamsPerControlFrame = 8;

/** Adjusts the windows of all open streams, possibly below zero (RFC 9113, 6.9.2). */
function setInitialWindow(connection: FrameConnection, value: number): void {
  const change = value - connection.peerInitialWindow;
  connection.peerInitialWindow = value;
  if (change === 0) return;
  connection.guard.onControlFrame(connection.streams.size / streamsPerControlFrame);
  for (const stream of connection.streams.values()) {
    stream.sendWindow += change;
    if (stream.sendWindow > maxWindow) {
      throw new Http2ConnectionError(
        ErrorCode.flowControlError,
        "INITIAL_WINDOW_SIZE makes a window too large",
      );
    }
    connection.schedule(stream);
  }
}
