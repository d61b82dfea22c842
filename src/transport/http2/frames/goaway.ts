import type { Http2Connection } from "../connection.ts";
import { ConnectionError, ErrorCode } from "../protocol.ts";

/**
 * Handles a GOAWAY frame (RFC 9113, 6.8). It only affects pushed streams, which the server never opens, so
 * open calls continue.
 */
export function onGoaway(
  _connection: Http2Connection,
  _flags: number,
  streamId: number,
  _bytes: Buffer,
  start: number,
  end: number,
): void {
  if (streamId !== 0) throw new ConnectionError(ErrorCode.protocolError, "GOAWAY on a stream");
  if (end - start < 8) throw new ConnectionError(ErrorCode.frameSizeError, "invalid GOAWAY length");
}
