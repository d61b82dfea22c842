import {
  ErrorCode,
  frameContinuation,
  frameData,
  frameGoaway,
  frameHeaders,
  framePing,
  framePriority,
  framePushPromise,
  frameRstStream,
  frameSettings,
  frameWindowUpdate,
  Http2ConnectionError,
} from "../protocol.ts";
import { onGoaway, onPing, onPriority, onRstStream, onWindowUpdate } from "./control.ts";
import { onData } from "./data.ts";
import type { FrameConnection } from "./frame-connection.ts";
import { onContinuation, onHeaders } from "./headers.ts";
import { onSettings } from "./settings.ts";

/** Applies the checks common to all frames, then calls the handler for the frame type. */
export function dispatchFrame(
  connection: FrameConnection,
  type: number,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (connection.assembly !== undefined && type !== frameContinuation) {
    throw new Http2ConnectionError(ErrorCode.protocolError, "unexpected frame inside a header block");
  }
  if (!connection.input.preface.isDone) connection.input.preface.onFirstFrame(type, flags);
  switch (type) {
    case frameData:
      onData(connection, flags, streamId, bytes, start, end);
      return;
    case frameHeaders:
      onHeaders(connection, flags, streamId, bytes, start, end);
      return;
    case frameContinuation:
      onContinuation(connection, flags, streamId, bytes, start, end);
      return;
    case frameRstStream:
      onRstStream(connection, flags, streamId, bytes, start, end);
      return;
    case framePushPromise:
      throw new Http2ConnectionError(ErrorCode.protocolError, "PUSH_PROMISE from a client");
    case frameGoaway:
      onGoaway(connection, flags, streamId, bytes, start, end);
      return;
    default:
      break;
  }
  // The remaining frame types are not tied to a request and cost a client nothing, so they are rate-limited.
  connection.guard.onControlFrame();
  switch (type) {
    case frameWindowUpdate:
      onWindowUpdate(connection, flags, streamId, bytes, start, end);
      return;
    case frameSettings:
      onSettings(connection, flags, streamId, bytes, start, end);
      return;
    case framePing:
      onPing(connection, flags, streamId, bytes, start, end);
      return;
    case framePriority:
      onPriority(connection, flags, streamId, bytes, start, end);
      return;
    default:
      // Unknown frame types are ignored (RFC 9113, 5.5).
      return;
  }
}
