import type { Http2Connection } from "../connection.ts";
import { ConnectionError, ErrorCode } from "../protocol.ts";
import { readUint32 } from "./read-uint32.ts";

/** Handles a RST_STREAM frame (RFC 9113, 6.4). */
export function onRstStream(
  connection: Http2Connection,
  _flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId === 0) throw new ConnectionError(ErrorCode.protocolError, "RST_STREAM on stream 0");
  if (end - start !== 4) throw new ConnectionError(ErrorCode.frameSizeError, "invalid RST_STREAM length");
  const stream = connection.streams.get(streamId);
  if (stream === undefined) {
    connection.checkNotIdle(streamId, "RST_STREAM");
    connection.guard.onControlFrame();
    return;
  }
  connection.onPeerReset(stream, readUint32(bytes, start) as ErrorCode);
}
