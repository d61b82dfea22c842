import { assert } from "../../../lib/assert.ts";
import type { ResponseSink } from "../../http/respond.ts";
import { type CompleteResponse, messageLengths } from "../../http.ts";
import { reasonOf } from "../head.ts";

/** The connection on which a response is sent. */
export interface ResponseConnection {
  readonly isClosed: boolean;
  /** Whether the socket is at its high-water mark, so that the producer must wait. */
  readonly isFull: boolean;
  /** True during shutdown, for example. */
  readonly closesAfterResponse: boolean;
  /** Bytes that the kernel has not accepted yet. While there are any, the socket may retain what was sent. */
  readonly unsentBytes: number;
  send(bytes: Uint8Array): void;
  onResponseEnd(): void;
  destroy(): void;
}

/** The properties of a request that determine the framing of its response. */
export interface ResponseFraming {
  readonly isHead: boolean;
  readonly isHttp10: boolean;
  readonly keepAlive: boolean;
}

/** A larger body or chunk is written separately from its framing, instead of being copied. */
const copiedBytesMax = 128 * 1024;
const sharedBytes = 16 * 1024;

/** Small output of all connections is assembled here. The buffer is replaced when a socket retains it. */
let shared: Buffer | undefined;

/** Sends one response over HTTP/1.1. */
export class Http1Response implements ResponseSink {
  /** Whether the connection closes after this response. */
  isLast: boolean;
  isHeadSent = false;
  isEnded = false;
  readonly #connection: ResponseConnection;
  readonly #framing: ResponseFraming;
  /** The head, while it waits for the first chunk. */
  #head = "";
  #isChunked = false;
  /** What later writes must add to the current chunk. */
  #chunkBytesLeft = 0;
  #writable: (() => void) | undefined = undefined;

  constructor(connection: ResponseConnection, framing: ResponseFraming) {
    this.#connection = connection;
    this.#framing = framing;
    this.isLast = !framing.keepAlive;
  }

  get isClosed(): boolean {
    return this.isEnded || this.#connection.isClosed;
  }

  sendComplete({ head, parts, bodyBytes, isChunked }: CompleteResponse): void {
    head.http1 ??= headText(head.status, head.fields);
    if (isChunked && !this.#framing.isHttp10 && !this.#framing.isHead) {
      this.#head = `${head.http1}Transfer-Encoding: chunked\r\n${this.#headEnd()}`;
      this.#send(`${bodyBytes.toString(16)}\r\n`, parts, bodyBytes, "\r\n0\r\n\r\n");
      this.#finish();
      return;
    }
    const length = head.status === 204 ? "" : `content-length: ${bodyBytes}\r\n`;
    this.#head = `${head.http1}${length}${this.#headEnd()}`;
    if (this.#framing.isHead) this.#send("", [], 0, "");
    else this.#send("", parts, bodyBytes, "");
    this.#finish();
  }

  writeHead(status: number, headers: Headers, hasBody: boolean): void {
    let text = headText(status, headers);
    if (!headers.has("content-length")) text += this.#chooseFraming(status, hasBody);
    this.#head = text + this.#headEnd();
    if (!hasBody) this.end();
  }

  /**
   * Decides how a response without a Content-Length ends. Returns the header line that declares it, if any.
   */
  #chooseFraming(status: number, hasBody: boolean): string {
    if (!hasBody) {
      const isNeverFollowedByBody = this.#framing.isHead || status === 204 || status === 304;
      return isNeverFollowedByBody ? "" : "content-length: 0\r\n";
    }

    // HTTP/1.0 has no chunks: the body ends with the connection.
    if (this.#framing.isHttp10) {
      this.isLast = true;
      return "";
    }

    // As in etcd, the response is chunked even if the entire body is available.
    this.#isChunked = true;
    return "Transfer-Encoding: chunked\r\n";
  }

  #headEnd(): string {
    this.isLast ||= this.#connection.closesAfterResponse;
    if (this.isLast) return `connection: close\r\n${dateAndEmptyLine()}`;
    return this.#framing.isHttp10 ? `connection: keep-alive\r\n${dateAndEmptyLine()}` : dateAndEmptyLine();
  }

  flush(): void {
    this.#send("", [], 0, "");
  }

  write(bytes: Uint8Array): Promise<void> | undefined {
    this.#sendChunk(bytes, "");
    if (this.isClosed || !this.#connection.isFull) return undefined;
    return new Promise((resolve) => {
      this.#writable = resolve;
    });
  }

  /** Resumes a producer that waits in `write`, because the socket has drained or closed. */
  wake(): void {
    const writable = this.#writable;
    this.#writable = undefined;
    writable?.();
  }

  end(last?: Uint8Array): void {
    this.#sendChunk(last, this.#isChunked ? "0\r\n\r\n" : "");
    assert(this.#chunkBytesLeft === 0, "the body ends inside a message");
    this.#finish();
  }

  abort(): void {
    this.#connection.destroy();
  }

  #finish(): void {
    if (this.isClosed) return;
    this.isEnded = true;
    this.#connection.onResponseEnd();
  }

  #sendChunk(bytes: Uint8Array | undefined, suffix: string): void {
    // An empty chunk would end the body.
    if (bytes === undefined || bytes.length === 0) {
      this.#send("", [], 0, suffix);
      return;
    }
    if (!this.#isChunked) {
      this.#send("", [bytes], bytes.length, suffix);
      return;
    }

    // The parts of one message form one HTTP chunk, whose length the first part declares.
    const isStart = this.#chunkBytesLeft === 0;
    const length = isStart ? (messageLengths.get(bytes) ?? bytes.length) : this.#chunkBytesLeft;
    this.#chunkBytesLeft = length - bytes.length;
    assert(this.#chunkBytesLeft >= 0, "a message exceeds its declared length");

    const prefix = isStart ? `${length.toString(16)}\r\n` : "";
    const ending = this.#chunkBytesLeft === 0 ? `\r\n${suffix}` : "";
    this.#send(prefix, [bytes], bytes.length, ending);
  }

  /** Sends the head if it is still unsent, then `prefix`, the `length` bytes of `parts`, and `suffix`. */
  #send(prefix: string, parts: readonly Uint8Array[], length: number, suffix: string): void {
    const before = this.#head + prefix;
    const totalBytes = before.length + length + suffix.length;
    if (this.isClosed || totalBytes === 0) return;
    this.#head = "";
    this.isHeadSent = true;

    // The inner parts of a message need no framing, and other responses may share them.
    const isInnerPart = totalBytes === length && this.#chunkBytesLeft > 0;
    if (!isInnerPart && length <= copiedBytesMax) {
      this.#sendJoined(before, parts, suffix, totalBytes);
      return;
    }

    for (const part of [Buffer.from(before, "latin1"), ...parts, Buffer.from(suffix, "latin1")]) {
      if (part.length > 0) this.#connection.send(part);
    }
  }

  /**
   * Copies `before`, `parts` and `suffix`, which have `totalBytes` together, into one buffer, and sends it.
   */
  #sendJoined(before: string, parts: readonly Uint8Array[], suffix: string, totalBytes: number): void {
    const connection = this.#connection;
    shared ??= Buffer.allocUnsafeSlow(sharedBytes);
    const isShared = totalBytes <= sharedBytes && connection.unsentBytes === 0;
    const bytes = isShared ? shared : Buffer.allocUnsafe(totalBytes);

    let at = bytes.write(before, 0, "latin1");
    for (const part of parts) {
      bytes.set(part, at);
      at += part.length;
    }
    for (let index = 0; index < suffix.length; index++) bytes[at + index] = suffix.charCodeAt(index);

    connection.send(isShared ? new Uint8Array(bytes.buffer, bytes.byteOffset, totalBytes) : bytes);
    const isRetained = isShared && connection.unsentBytes > 0;
    if (isRetained) shared = undefined;
  }
}

/** `Headers` and `PreparedHead` both guarantee that a field has no line break. */
function headText(status: number, fields: Iterable<readonly [string, string]>): string {
  let text = `HTTP/1.1 ${status} ${reasonOf(status)}\r\n`;
  for (const [name, value] of fields) text += `${name}: ${value}\r\n`;
  return text;
}

let dateSeconds = 0;
let dateText = "";

function dateAndEmptyLine(): string {
  const seconds = Math.floor(Date.now() / 1000);
  if (seconds !== dateSeconds) {
    dateSeconds = seconds;
    dateText = `Date: ${new Date(seconds * 1000).toUTCString()}\r\n\r\n`;
  }
  return dateText;
}
