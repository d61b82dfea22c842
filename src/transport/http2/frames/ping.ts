import type { Http2Connection } from "../connection.ts";
import { ConnectionError, ErrorCode, flagAck } from "../protocol.ts";

/** Handles a PING frame (RFC 9113, 6.7). */
export function onPing(
  connection: Http2Connection,
  flags: number,
  streamId: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId !== 0) throw new ConnectionError(ErrorCode.protocolError, "PING on a stream");
  if (end - start !== 8) throw new ConnectionError(ErrorCode.frameSizeError, "invalid PING length");
  if (flags & flagAck) {
    connection.onPingAck(bytes, start);
    return;
  }
  connection.guard.onAck();
  connection.frames.ping(bytes, start, true);
  connection.keepalive.onPing(connection.input.lastReadMs);
}
