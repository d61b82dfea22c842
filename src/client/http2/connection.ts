/**
 * The client side of an HTTP/2 connection for gRPC. It sends headers as HPACK literals, replenishes
 * flow-control windows as data is consumed, acknowledges pings, and sends keepalive pings when the connection
 * is idle while calls are open. As in the server, output is buffered and written once per event-loop
 * iteration.
 */

import type { Socket } from "node:net";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { IoAwareTimer } from "../../lib/io-aware-timer.ts";
import { limitDelay } from "../../lib/sleep.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { HpackDecoder } from "../../transport/hpack/decoder.ts";
import { FrameReader } from "../../transport/http2/frame-reader.ts";
import { FrameWriter } from "../../transport/http2/frame-writer.ts";
import { BufferPool, FlushQueue, Output } from "../../transport/http2/output.ts";
import {
  clientPreface,
  defaultHeaderTableBytes,
  defaultInitialWindow,
  defaultMaxFrameBytes,
  ErrorCode,
  flagAck,
  flagEndHeaders,
  flagEndStream,
  flagPadded,
  flagPriority,
  frameContinuation,
  frameData,
  frameGoaway,
  frameHeaders,
  framePing,
  frameRstStream,
  frameSettings,
  frameWindowUpdate,
  settingEnablePush,
  settingInitialWindowSize,
  settingMaxConcurrentStreams,
} from "../../transport/http2/protocol.ts";
import { operatorFrame } from "../../transport/listen/operator-mark.ts";
import type { StreamListener } from "../call-channel.ts";
import { ConnectionClosingError } from "../client-error.ts";
import { ClientStream } from "./stream.ts";

/** The receive window of a stream: the number of bytes that a server may send ahead of the reader. */
const streamWindowBytes = 1024 * 1024;
/**
 * The receive window of the connection. It is replenished on receipt, because the stream windows provide the
 * backpressure.
 */
const connectionWindowBytes = 64 * 1024 * 1024;
/** The connection sends a WINDOW_UPDATE after receiving this many bytes. */
const connectionWindowUpdateBytes = 1024 * 1024;
const maxHeaderListBytes = 64 * 1024;
/** Maximum size of a header block, across its HEADERS and CONTINUATION frames. */
const maxHeaderBlockBytes = 64 * 1024;
const maxHeaderFragments = 33;
/** Streams stop writing while the socket has this many bytes buffered. */
const socketHighWaterBytes = 256 * 1024;
/**
 * The connection accepts no new calls once its stream IDs reach this value, just below the protocol's limit.
 */
const lastUsableStreamId = 0x7ffffff0;
/** grpc-go closes a connection after three early pings, unless it has sent a response in between. */
const probesMax = 2;

export interface KeepAlive {
  /** Idle time after which the client pings the server; 0 disables pings. */
  readonly timeMs: number;
  /** How long to wait for the acknowledgement. */
  readonly timeoutMs: number;
  /** Send pings even when no call is open. */
  readonly withoutCalls?: boolean;
  /** Also ping when the server has sent nothing for this long after a request. Default: never. */
  readonly probeAfterMs?: number;
}

/** The `probeAfterMs` of a client that has other endpoints to turn to. */
export const failoverProbeMs = 1_000;

/** Shared by all connections of the process. */
const pool = new BufferPool();
const flushQueue = new FlushQueue(systemClock);

export class ClientConnection {
  readonly #socket: Socket;
  readonly #output: Output;
  /** Encodes frames into the output buffer, which is flushed at the end of the event-loop iteration. */
  readonly frames: FrameWriter;
  readonly #reader: FrameReader;
  readonly #decoder = new HpackDecoder({
    tableBytes: defaultHeaderTableBytes,
    maxListBytes: maxHeaderListBytes,
  });
  readonly #streams = new Map<number, ClientStream>();
  readonly #waiting: ClientStream[] = [];
  /** Streams with pending data that are blocked by the connection's window or a full socket. */
  readonly #blocked = new Set<ClientStream>();
  /** Bytes received since the connection's last WINDOW_UPDATE. */
  #unackedBytes = 0;
  #nextId = 1;
  #maxStreams = 100;
  #isDraining = false;
  #ended: EtcdError | undefined;
  #headerBlock: { id: number; isEnd: boolean; fragments: Buffer[]; bytes: number } | undefined;
  #keepAlive: KeepAlive;
  #lastReadAt = performance.now();
  #timer: ReturnType<typeof setInterval> | undefined;
  #pingedAt: number | undefined;
  /** When the first request since the last read was written. */
  #unansweredSince: number | undefined;
  /** Early pings since the last response frame. */
  #probes = 0;
  readonly #retired = Promise.withResolvers<void>();
  /** Resolves when the connection accepts no more calls: it is closed or draining. */
  readonly retired: Promise<void> = this.#retired.promise;
  #onClosed: (() => void) | undefined;
  readonly #prefaceReceived = Promise.withResolvers<void>();
  /**
   * Resolves when the server's SETTINGS frame arrives, and rejects if the connection closes first. A
   * completed TLS handshake is not enough, because the server may still reject the client certificate.
   */
  readonly ready: Promise<void> = this.#prefaceReceived.promise;
  /** The connection-level send window, in bytes. */
  sendWindow = defaultInitialWindow;
  initialSendWindow = defaultInitialWindow;

  constructor(socket: Socket, keepAlive: KeepAlive, onClosed: () => void) {
    this.#socket = socket;
    this.#keepAlive = keepAlive;
    this.#onClosed = onClosed;
    this.ready.catch(() => {});
    this.#reader = new FrameReader(
      {
        onFrame: (type, flags, id, bytes, start, end) => this.#onFrame(type, flags, id, bytes, start, end),
        shouldYield: () => false,
      },
      defaultMaxFrameBytes,
    );
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("error", (error) => this.#end(readError(error)));
    const onClose = (): void => this.#end(readError(socket.errored ?? new Error("EOF")));
    socket.on("close", onClose);
    // On Deno, a TLS alert that arrives with the end of the handshake has already destroyed the socket.
    if (socket.destroyed) queueMicrotask(onClose);
    socket.on("drain", () => {
      this.#output.onDrain();
      this.#resumeSending();
    });
    this.#output = new Output({
      socket,
      pool,
      highWaterBytes: socketHighWaterBytes,
      onFirstByte: () => flushQueue.add(this),
    });
    this.frames = new FrameWriter(this.#output, defaultMaxFrameBytes);
    this.#output.append(clientPreface);
    this.frames.settings([
      [settingEnablePush, 0],
      [settingInitialWindowSize, streamWindowBytes],
    ]);
    this.frames.windowUpdate(0, connectionWindowBytes - defaultInitialWindow);
    if (keepAlive.timeMs > 0) {
      const { timeMs, probeAfterMs = timeMs } = keepAlive;
      this.#timer = setInterval(() => this.#checkKeepAlive(), limitDelay(Math.max(100, probeAfterMs / 2)));
      this.#timer.unref?.();
    }
  }

  /** Call before the first call starts. See operator-mark.ts. */
  markAsOperator(): void {
    this.#output.append(operatorFrame());
  }

  /** Whether new calls may start on this connection. */
  get isUsable(): boolean {
    return this.#ended === undefined && !this.#isDraining;
  }

  /** Whether the server has left a call, and the ping that followed it, without a response so far. */
  get isSuspect(): boolean {
    return this.#probes > 0 && this.#pingedAt !== undefined;
  }

  /** The `ip:port` of both ends; empty if the socket does not know it. */
  get addresses(): { remote: string; local: string } {
    const { remoteAddress, remotePort, localAddress, localPort } = this.#socket;
    const join = (address: string | undefined, port: number | undefined): string => {
      if (address === undefined) return "";
      return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
    };
    return { remote: join(remoteAddress, remotePort), local: join(localAddress, localPort) };
  }

  get isSecure(): boolean {
    return "encrypted" in this.#socket && this.#socket.encrypted === true;
  }

  /**
   * Starts a call with an encoded header block. The call is queued while the server's concurrent stream limit
   * is reached.
   */
  open(headerBlock: Uint8Array, listener: StreamListener): ClientStream {
    const stream = new ClientStream(this, headerBlock, listener);
    if (this.#streams.size >= this.#maxStreams) this.#waiting.push(stream);
    else this.#start(stream);
    return stream;
  }

  #start(stream: ClientStream): void {
    const id = this.#nextId;
    this.#nextId += 2;
    this.#streams.set(id, stream);
    this.frames.headers(id, stream.headerBlock, false);
    stream.start(id, this.initialSendWindow);
    if (this.#nextId >= lastUsableStreamId) this.drain();
  }

  /** Writes the buffered output to the socket. */
  flush(): void {
    this.#output.send();
  }

  get isSocketFull(): boolean {
    return this.#output.blocked;
  }

  /** Writes one DATA frame. The caller must have checked the send windows. */
  writeData(streamId: number, bytes: Uint8Array, isEnd: boolean): void {
    this.#unansweredSince ??= performance.now();
    const at = this.frames.data(streamId, bytes.length, isEnd);
    this.#output.bytes.set(bytes, at);
  }

  /** Registers a blocked stream, to be flushed when the connection can send again. */
  markBlocked(stream: ClientStream): void {
    this.#blocked.add(stream);
  }

  /** Removes a finished stream and starts queued streams as the limit allows. */
  release(stream: ClientStream): void {
    if (stream.id === 0) {
      const at = this.#waiting.indexOf(stream);
      if (at >= 0) this.#waiting.splice(at, 1);
      return;
    }
    this.#streams.delete(stream.id);
    this.#blocked.delete(stream);
    if (this.#isDraining && this.#streams.size === 0) {
      this.close();
      return;
    }
    this.#startWaiting();
  }

  /** Accepts no more calls, and closes once the started ones have ended. Queued calls fail as unprocessed. */
  drain(error = new EtcdError(GrpcCode.unavailable, "the connection is draining")): void {
    this.#isDraining = true;
    this.#retired.resolve();
    for (const stream of this.#waiting.splice(0)) stream.fail(error, { isUnprocessed: true });
    if (this.#streams.size === 0) this.close();
  }

  #startWaiting(): void {
    while (!this.#isDraining && this.#waiting.length > 0 && this.#streams.size < this.#maxStreams) {
      this.#start(this.#waiting.shift()!);
    }
  }

  /** Closes the connection immediately and fails all its calls. */
  close(error: EtcdError = new ConnectionClosingError()): void {
    this.#end(error);
  }

  #end(error: EtcdError): void {
    if (this.#ended !== undefined) return;
    this.#ended = error;
    this.#retired.resolve();
    this.#prefaceReceived.reject(new Error(error.message.replace("from server", "server preface")));
    clearInterval(this.#timer);
    // Make a best effort to send the remaining frames, such as a cancellation.
    if (!this.#socket.destroyed) this.#output.send();
    this.#output.close();
    this.#socket.destroy();
    const streams = [...this.#streams.values(), ...this.#waiting];
    this.#streams.clear();
    this.#blocked.clear();
    this.#waiting.length = 0;
    for (const stream of streams) stream.fail(error, { isUnprocessed: stream.id === 0 });
    this.#onClosed?.();
  }

  #read(chunk: Buffer): void {
    this.#lastReadAt = performance.now();
    this.#pingedAt = undefined;
    this.#unansweredSince = undefined;
    try {
      this.#reader.read(chunk, 0);
    } catch (error) {
      this.#end(new EtcdError(GrpcCode.unavailable, `connection error: ${(error as Error).message}`));
    }
  }

  #checkKeepAlive(): void {
    const now = performance.now();
    const pingedAt = this.#pingedAt;
    if (pingedAt !== undefined) {
      if (now - pingedAt < this.#keepAlive.timeoutMs) return;
      const timeoutError = new EtcdError(
        GrpcCode.unavailable,
        "keepalive ping failed to receive ACK within timeout",
      );
      // The ACK may have arrived while this process was paused, so process pending I/O first.
      new IoAwareTimer(0, () => {
        if (this.#pingedAt === pingedAt) this.#end(timeoutError);
      });
      return;
    }
    const { timeMs, withoutCalls = false, probeAfterMs = Number.POSITIVE_INFINITY } = this.#keepAlive;
    if (this.#probes < probesMax && now - (this.#unansweredSince ?? now) >= probeAfterMs) this.#probes++;
    else if ((this.#streams.size === 0 && !withoutCalls) || now - this.#lastReadAt < timeMs) return;
    this.#pingedAt = now;
    this.frames.ping(Buffer.alloc(8), 0, false);
  }

  #onFrame(type: number, flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if (type === frameData || type === frameHeaders) this.#probes = 0;
    if (type === frameData) this.#onData(flags, id, bytes, start, end);
    else if (type === frameHeaders || type === frameContinuation) {
      this.#onHeaders(type, flags, id, bytes, start, end);
    } else if (type === frameSettings) this.#onSettings(flags, bytes, start, end);
    else if (type === frameWindowUpdate) this.#onWindowUpdate(id, bytes.readUInt32BE(start) & 0x7fffffff);
    else if (type === frameRstStream) this.#onReset(id, bytes.readUInt32BE(start));
    else if (type === frameGoaway) {
      this.#onGoaway(bytes.readUInt32BE(start) & 0x7fffffff, bytes, start, end);
    } else if (type === framePing && (flags & flagAck) === 0) {
      this.#onPing(bytes, start);
    }
  }

  #onPing(bytes: Buffer, start: number): void {
    // Skip the ACK while the socket is full, so that a server that pings without reading cannot grow the
    // output buffer.
    if (!this.#output.blocked) this.frames.ping(bytes, start, true);
  }

  #onData(flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    const size = end - start;
    this.#unackedBytes += size;
    if (this.#unackedBytes >= connectionWindowUpdateBytes) {
      this.frames.windowUpdate(0, this.#unackedBytes);
      this.#unackedBytes = 0;
    }
    if ((flags & flagPadded) !== 0) end -= bytes[start++]!;
    this.#streams.get(id)?.onData(bytes.subarray(start, end), size, (flags & flagEndStream) !== 0);
  }

  #onHeaders(type: number, flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if (type === frameHeaders) {
      if ((flags & flagPadded) !== 0) end -= bytes[start++]!;
      if ((flags & flagPriority) !== 0) start += 5;
      this.#headerBlock = { id, isEnd: (flags & flagEndStream) !== 0, fragments: [], bytes: 0 };
    }
    const block = this.#headerBlock;
    if (block === undefined) throw new Error("CONTINUATION without HEADERS");
    block.fragments.push(bytes.subarray(start, end));
    block.bytes += end - start;
    if (block.bytes > maxHeaderBlockBytes || block.fragments.length > maxHeaderFragments) {
      throw new Error("header block is too large");
    }
    if ((flags & flagEndHeaders) === 0) return;
    this.#headerBlock = undefined;
    const encoded = block.fragments.length === 1 ? block.fragments[0]! : Buffer.concat(block.fragments);
    const { fields } = this.#decoder.decode(encoded, 0, encoded.length);
    this.#streams.get(block.id)?.onHeaders(fields, block.isEnd);
  }

  #onSettings(flags: number, bytes: Buffer, start: number, end: number): void {
    if ((flags & flagAck) !== 0) return;
    for (let at = start; at + 6 <= end; at += 6) {
      const value = bytes.readUInt32BE(at + 2);
      const id = bytes.readUInt16BE(at);
      if (id === settingMaxConcurrentStreams) this.#maxStreams = value;
      else if (id === settingInitialWindowSize) {
        for (const stream of this.#streams.values()) stream.sendWindow += value - this.initialSendWindow;
        this.initialSendWindow = value;
      }
    }
    this.frames.settingsAck();
    this.#prefaceReceived.resolve();
    for (const stream of this.#streams.values()) stream.flush();
    this.#startWaiting();
  }

  #onWindowUpdate(id: number, increment: number): void {
    if (id === 0) {
      this.sendWindow += increment;
      this.#resumeSending();
      return;
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    stream.sendWindow += increment;
    stream.flush();
  }

  #resumeSending(): void {
    const blocked = [...this.#blocked];
    this.#blocked.clear();
    for (const stream of blocked) stream.flush();
  }

  #onReset(id: number, code: number): void {
    this.#streams.get(id)?.onReset(code);
  }

  #onGoaway(lastId: number, bytes: Buffer, start: number, end: number): void {
    const code = bytes.readUInt32BE(start + 4);
    const text = bytes.toString("latin1", start + 8, end);
    const error = new EtcdError(
      GrpcCode.unavailable,
      `closing transport due to: connection error: desc = "error reading from server: EOF", received prior goaway: code: ${goawayName(code)}, debug data: ${JSON.stringify(text)}`,
    );
    this.drain(error);
    for (const stream of [...this.#streams.values()])
      if (stream.id > lastId) stream.fail(error, { isUnprocessed: true });
  }
}

function goawayName(code: number): string {
  const name = Object.entries(ErrorCode).find(([, value]) => value === code)?.[0] ?? String(code);
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase();
}

function readError(error: Error): EtcdError {
  return new EtcdError(GrpcCode.unavailable, `error reading from server: ${goTextOf(error)}`);
}

function goTextOf(error: Error): string {
  const { code } = error as { code?: string };
  if (code === "ECONNRESET") return "read: connection reset by peer";

  // The formats of BoringSSL (Bun), OpenSSL (Node) and rustls (Deno).
  const alert = /(?:ALERT_|(?:tls|ssl)\w* alert |fatal alert: )([A-Za-z_ ]+)/.exec(error.message)?.[1];
  if (alert === undefined) return error.message;

  // The name of the alert may be in camel case, or have underscores.
  const words = alert.replaceAll(/(?<=[a-z])(?=[A-Z])/g, " ").replaceAll("_", " ");
  return `remote error: tls: ${words.toLowerCase()}`;
}
