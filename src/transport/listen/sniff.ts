import type { Socket } from "node:net";
import type { CoarseTimers } from "../timers/coarse-timers.ts";

/** The protocol of a connection, detected from its first bytes. */
export type Protocol = "tls" | "http2" | "http1";

const tlsHandshakeRecord = 0x16;
/** No HTTP/1.1 method starts like the HTTP/2 preface, "PRI * HTTP/2.0". */
const http2Start = "PRI";
/** Longest HTTP/1.1 request line that is accepted. */
const maxRequestLineBytes = 8 * 1024;

/**
 * Returns undefined if more bytes are needed, and "unknown" if no protocol matches. etcd's multiplexer
 * silently closes such connections.
 */
export function recognize(first: Buffer): Protocol | "unknown" | undefined {
  if (first[0] === tlsHandshakeRecord) return "tls";
  const start = first.toString("latin1", 0, http2Start.length);
  if (start === http2Start) return "http2";
  if (http2Start.startsWith(start)) return undefined;
  const end = first.indexOf(0x0a);
  if (end < 0) return first.length > maxRequestLineBytes ? "unknown" : undefined;
  return /^[A-Z]+ \S+ HTTP\/1\.[01]\r?$/.test(first.toString("latin1", 0, end)) ? "http1" : "unknown";
}

/**
 * Detects a connection's protocol from its first bytes, then pauses the socket and calls `onDetected` with
 * everything read. If `timeoutMs` is set and expires first, the connection is closed.
 */
export function sniff(
  socket: Socket,
  options: {
    readonly timers: CoarseTimers;
    readonly timeoutMs: number | undefined;
    /** What has been read from the socket, if it was paused afterwards. */
    readonly read?: Buffer | undefined;
  },
  onDetected: (protocol: Protocol | "unknown", first: Buffer) => void,
): void {
  let seen: Buffer | undefined;
  const { timers, timeoutMs, read } = options;
  const timer =
    timeoutMs === undefined ? undefined : timers.arm(timeoutMs, { onTimer: () => socket.destroy() });
  const onData = (chunk: Buffer): void => {
    seen = seen === undefined ? chunk : Buffer.concat([seen, chunk]);
    const protocol = recognize(seen);
    if (protocol === undefined) return;
    stop();
    socket.pause();
    onDetected(protocol, seen);
  };
  const stop = (): void => {
    timer?.cancel();
    socket.removeListener("data", onData);
    socket.removeListener("close", stop);
    socket.removeListener("error", ignore);
  };
  socket.on("data", onData);
  socket.on("close", stop);
  socket.on("error", ignore);
  if (read === undefined) return;

  socket.resume();
  onData(read);
}

/** Errors before protocol detection need no handling, because "close" follows. */
function ignore(): void {}
