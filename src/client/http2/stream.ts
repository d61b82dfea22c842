/** One gRPC call on a connection: request messages, response messages and the final status. */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { parseReason } from "../../codec/errors/reasons.ts";
import { noBytes } from "../../lib/bytes.ts";
import { Deframer, messagePrefixBytes } from "../../transport/grpc-server/deframer.ts";
import type { FrameWriter } from "../../transport/http2/frame-writer.ts";
import { defaultMaxFrameBytes, ErrorCode } from "../../transport/http2/protocol.ts";
import type { StreamListener } from "../call-channel.ts";
import { ReceiveLimitError, StreamResetError } from "../client-error.ts";

/** A stream sends a WINDOW_UPDATE after this many bytes, a quarter of its window. */
const streamWindowUpdateBytes = 256 * 1024;

/** The memory that a message's declared length may reserve before its bytes have arrived. */
const reservedBytesMax = 64 * 1024 * 1024;

/** What a stream needs from its connection. */
export interface StreamConnection {
  readonly frames: FrameWriter;
  readonly isSocketFull: boolean;
  sendWindow: number;
  markBlocked(stream: ClientStream): void;
  writeData(id: number, data: Uint8Array, isLast: boolean): void;
  release(stream: ClientStream): void;
}

export class ClientStream {
  /** The encoded request headers. */
  readonly headerBlock: Uint8Array;
  readonly #connection: StreamConnection;
  readonly #listener: StreamListener;
  readonly #deframer = new Deframer();
  #output: Buffer[] = [];
  #isHalfClosed = false;
  #sentEnd = false;
  #isDone = false;
  /** Bytes received since the stream's last WINDOW_UPDATE. */
  #unackedBytes = 0;
  #isPaused = false;
  #httpStatus: string | undefined;
  /** 0 until the stream has started. */
  id = 0;
  sendWindow = 0;
  /** Whether a complete message has been written. Before that, the server has no request to process. */
  hasSentMessage = false;
  /** Larger response messages are rejected. */
  maxMessageBytes = 0x7fffffff;

  constructor(connection: StreamConnection, head: Uint8Array, listener: StreamListener) {
    this.#connection = connection;
    this.headerBlock = head;
    this.#listener = listener;
  }

  start(id: number, window: number): void {
    this.id = id;
    this.sendWindow = window;
    this.flush();
  }

  /** Queues one message. `isLast` also half-closes the stream, in the same frame. */
  send(message: Uint8Array, isLast = false): void {
    if (this.#isDone || this.#isHalfClosed) return;
    const framed = Buffer.allocUnsafe(messagePrefixBytes + message.length);
    framed[0] = 0;
    framed.writeUInt32BE(message.length, 1);
    framed.set(message, messagePrefixBytes);
    this.#output.push(framed);
    this.#isHalfClosed = isLast;
    this.flush();
  }

  /** Signals that no more request messages follow. */
  halfClose(): void {
    this.#isHalfClosed = true;
    this.flush();
  }

  /** Sends as much queued data as the windows and the socket allow. */
  flush(): void {
    const connection = this.#connection;
    if (this.id === 0 || this.#isDone || this.#sentEnd) return;

    while (this.#output.length > 0) {
      const head = this.#output[0]!;
      const size = Math.min(defaultMaxFrameBytes, this.sendWindow, connection.sendWindow, head.length);
      if (size <= 0 || connection.isSocketFull) {
        // A stream whose own window is empty continues at its next WINDOW_UPDATE instead.
        if (this.sendWindow > 0) connection.markBlocked(this);
        return;
      }
      this.#sendData(head, size);
    }

    if (this.#isHalfClosed && !this.#sentEnd) {
      this.#sentEnd = true;
      connection.writeData(this.id, noBytes, true);
    }
  }

  /** Sends one DATA frame with the first `size` bytes of `head`, the first queued message. */
  #sendData(head: Buffer, size: number): void {
    const completesMessage = size === head.length;
    if (completesMessage) {
      this.hasSentMessage = true;
      this.#output.shift();
    } else {
      this.#output[0] = head.subarray(size);
    }

    this.sendWindow -= size;
    this.#connection.sendWindow -= size;

    const isLast = this.#isHalfClosed && this.#output.length === 0;
    if (isLast) this.#sentEnd = true;
    this.#connection.writeData(this.id, completesMessage ? head : head.subarray(0, size), isLast);
  }

  /** Cancels the call. The listener receives no further callbacks. */
  cancel(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    if (this.id > 0) this.#connection.frames.rstStream(this.id, ErrorCode.cancel);
    this.#connection.release(this);
  }

  /** Resumes delivery after `onMessage` returned false. */
  resume(): void {
    this.#isPaused = false;
    this.#deliver();
    this.#updateWindow();
  }

  onHeaders(fields: readonly string[], isEnd: boolean): void {
    const get = (name: string): string | undefined => {
      for (let at = 0; at < fields.length; at += 2) if (fields[at] === name) return fields[at + 1];
      return undefined;
    };
    this.#httpStatus ??= get(":status");
    if (!isEnd) return;
    const status = get("grpc-status");
    if (status === undefined) this.#finish(nonGrpcError(this.#httpStatus, get("content-type")));
    else if (status === "0") this.#finish(undefined);
    else {
      const text = decodeText(get("grpc-message") ?? "");
      this.#finish(new EtcdError(codeFrom(status), text, { reason: parseReason(text) }));
    }
  }

  onData(bytes: Buffer, flowBytes: number, isEnd: boolean): void {
    this.#unackedBytes += flowBytes;
    if (!this.#deliverSingleMessage(bytes)) this.#buffer(bytes);
    if (isEnd) {
      this.#finish(new EtcdError(GrpcCode.internal, "server closed the stream without sending trailers"));
      return;
    }
    this.#updateWindow();
  }

  /** Gives a partial message a buffer of its full size, and nothing else, so that it is copied only once. */
  #buffer(bytes: Buffer): void {
    const deframer = this.#deframer;
    const isPartial = deframer.hasPrefix && !deframer.hasMessage;
    const continuedBytes = isPartial ? Math.min(deframer.missingBytes, bytes.length) : 0;
    if (continuedBytes > 0) {
      deframer.append(bytes, 0, continuedBytes, reservedBytesMax);
      this.#deliver();
    }
    if (continuedBytes === bytes.length) return;

    deframer.append(bytes, continuedBytes, bytes.length);
    this.#deliver();
  }

  /**
   * A paused stream still replenishes its window while it holds only a partial message, so that the message
   * can complete.
   */
  #updateWindow(): void {
    if (this.#status !== undefined || this.#unackedBytes < streamWindowUpdateBytes || this.#isDone) return;
    if (this.#isPaused && this.#deframer.hasMessage) return;
    this.#connection.frames.windowUpdate(this.id, this.#unackedBytes);
    this.#unackedBytes = 0;
  }

  /**
   * Fast path for a frame with exactly one message. The message is copied so that it does not retain the
   * socket's buffer.
   */
  #deliverSingleMessage(bytes: Buffer): boolean {
    if (this.#isPaused || this.#isDone || this.#deframer.heldBytes > 0) return false;
    const length = bytes.length - messagePrefixBytes;
    if (length < 0 || bytes[0] !== 0 || bytes.readUInt32BE(1) !== length) return false;
    if (length > this.maxMessageBytes) return false;
    this.#isPaused = !this.#listener.onMessage(new Uint8Array(bytes.subarray(messagePrefixBytes)));
    return true;
  }

  #deliver(): void {
    const deframer = this.#deframer;
    while (!this.#isDone && !this.#isPaused && deframer.hasPrefix) {
      if (deframer.messageLength > this.maxMessageBytes) {
        const cause = new ReceiveLimitError(deframer.messageLength, this.maxMessageBytes);
        this.#abandon(new EtcdError(GrpcCode.resourceExhausted, cause.message, { cause }));
        return;
      }
      if (!deframer.hasMessage) break;
      if (deframer.messageFlag !== 0) {
        this.#abandon(
          new EtcdError(
            GrpcCode.internal,
            "grpc: received a compressed response, but compression was not requested",
          ),
        );
        return;
      }
      // Applications receive views of the message, which must be plain arrays whatever its size.
      const { buffer, byteOffset, length } = deframer.take();
      this.#isPaused = !this.#listener.onMessage(new Uint8Array(buffer, byteOffset, length));
    }
    if (this.#status === undefined || this.#isPaused) return;
    // The rest of a partial message will never arrive, so the call cannot have succeeded.
    const { error = deframer.heldBytes > 0 ? truncatedError() : undefined, isUnprocessed } = this.#status;
    this.#notifyEnd({ error, isUnprocessed });
  }

  #status: { readonly error: EtcdError | undefined; readonly isUnprocessed: boolean } | undefined;

  onReset(code: number): void {
    const name = Object.entries(ErrorCode).find(([, value]) => value === code)?.[0] ?? String(code);
    const codeName = name.replaceAll(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase();
    const message = `stream terminated by RST_STREAM with error code: ${codeName}`;

    const isUnprocessed = code === ErrorCode.refusedStream;
    this.fail(new StreamResetError(grpcCodeOfReset(code), message), { isUnprocessed });
  }

  #abandon(error: EtcdError): void {
    if (this.id > 0) this.#connection.frames.rstStream(this.id, ErrorCode.cancel);
    this.#notifyEnd({ error, isUnprocessed: false });
  }

  #finish(error: EtcdError | undefined): void {
    // The server has finished the call, so reset the stream instead of sending the rest of the request.
    if (!this.#sentEnd && this.id > 0) {
      this.#connection.frames.rstStream(this.id, ErrorCode.noError);
    }
    this.#end({ error, isUnprocessed: false });
  }

  /** Messages that were already received are delivered before the status. */
  #end(status: { error: EtcdError | undefined; isUnprocessed: boolean }): void {
    if (this.#isDone || this.#status !== undefined) return;
    this.#sentEnd = true;
    this.#status = status;
    this.#connection.release(this);
    this.#deliver();
  }

  #notifyEnd({
    error,
    isUnprocessed,
  }: {
    readonly error: EtcdError | undefined;
    readonly isUnprocessed: boolean;
  }): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#connection.release(this);
    this.#listener.onEnd(error, isUnprocessed);
  }

  fail(error: EtcdError, { isUnprocessed }: { readonly isUnprocessed: boolean }): void {
    this.#end({ error, isUnprocessed });
  }
}

const truncatedError = () => new EtcdError(GrpcCode.internal, "unexpected EOF");

function codeFrom(text: string): GrpcCode {
  const number = Number(text);
  return number >= 0 && number <= 16 ? (number as GrpcCode) : GrpcCode.unknown;
}

/**
 * Maps a non-gRPC response to an error.
 * @see doc/http-grpc-status-mapping.md in the gRPC repository.
 */
function nonGrpcError(httpStatus: string | undefined, contentType: string | undefined): EtcdError {
  const codes: Readonly<Record<string, GrpcCode>> = {
    "400": GrpcCode.internal,
    "401": GrpcCode.unauthenticated,
    "403": GrpcCode.permissionDenied,
    "404": GrpcCode.unimplemented,
    "429": GrpcCode.unavailable,
    "502": GrpcCode.unavailable,
    "503": GrpcCode.unavailable,
    "504": GrpcCode.unavailable,
  };
  const code = codes[httpStatus ?? ""] ?? GrpcCode.unknown;
  return new EtcdError(
    code,
    `unexpected HTTP status code received from server: ${httpStatus}; content-type ${contentType ?? "none"}`,
  );
}

/** `grpc-message` is percent-encoded UTF-8. */
function decodeText(text: string): string {
  const bytes = Buffer.from(text, "latin1");
  if (!bytes.includes(0x25)) return bytes.toString("utf8");
  const out: number[] = [];
  for (let at = 0; at < bytes.length; at++) {
    const hex = bytes[at] === 0x25 ? bytes.toString("latin1", at + 1, at + 3) : "";
    if (/^[0-9a-f]{2}$/i.test(hex)) {
      out.push(Number.parseInt(hex, 16));
      at += 2;
    } else out.push(bytes[at]!);
  }
  return Buffer.from(out).toString("utf8");
}

/** Maps the error code of RST_STREAM to a gRPC status code. */
function grpcCodeOfReset(code: number): GrpcCode {
  if (code === ErrorCode.cancel) return GrpcCode.canceled;
  if (code === ErrorCode.enhanceYourCalm) return GrpcCode.resourceExhausted;
  if (code === ErrorCode.refusedStream) return GrpcCode.unavailable;
  return GrpcCode.internal;
}
