/**
 * An incremental HTTP/1.1 parser for requests and responses. It copies only heads and buffers only an
 * incomplete head, so a body of any size passes in constant memory.
 */
import { Buffer } from "node:buffer";
import {
  type BodyKind,
  chunked,
  HttpError,
  type HttpHeaders,
  headLines,
  parseHeaders,
  untilClose,
} from "./head.ts";
import type { Http1Limits } from "./limits.ts";

/** Parser callbacks. `onBody` receives views into the input. Any callback may call `stop`. */
export interface HttpSink<Head> {
  onHead(head: Head): void;
  onBody(bytes: Uint8Array): void;
  /** The message is complete. */
  onEnd(trailers: HttpHeaders): void;
}

const noTrailers: HttpHeaders = new Map();
const cr = 0x0d;
const lf = 0x0a;

type State = "head" | "data" | "chunkSize" | "chunkData" | "chunkEnd" | "trailers";

export class HttpParser<Head extends { readonly body: BodyKind }> {
  readonly #parseHead: (lines: readonly string[], limits: Http1Limits) => Head;
  readonly #limits: Http1Limits;
  readonly #sink: HttpSink<Head>;
  #state: State = "head";
  /** An incomplete head or trailer section. */
  #text: Uint8Array[] = [];
  #textBytes = 0;
  /** The last bytes of `#text`, to detect a terminator that spans two inputs. */
  #tail = "";
  /** Bytes remaining in the body or chunk; Infinity if the body ends with the connection. */
  #left = 0;
  #line = "";
  #stopped = false;
  #busy = false;
  /** Input that has not been parsed yet. */
  #held: Uint8Array[] = [];

  constructor(
    parseHead: (lines: readonly string[], limits: Http1Limits) => Head,
    limits: Http1Limits,
    sink: HttpSink<Head>,
  ) {
    this.#parseHead = parseHead;
    this.#limits = limits;
    this.#sink = sink;
  }

  /** Whether the last message is complete and no byte of the next has arrived. */
  get isIdle(): boolean {
    return this.#state === "head" && this.#textBytes === 0 && this.#held.length === 0;
  }

  /** Buffers all unparsed and new input until `resume`. The caller should also pause the socket. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Resumes parsing after `stop`.
   * @throws HttpError if the buffered bytes are not valid HTTP/1.1.
   */
  resume(): void {
    this.#stopped = false;
    if (!this.#busy) this.#run();
  }

  /** @throws HttpError if the bytes are not valid HTTP/1.1. */
  push(bytes: Uint8Array): void {
    if (bytes.length > 0) this.#held.push(bytes);
    if (!this.#busy) this.#run();
  }

  /**
   * Signals the end of the connection.
   * @throws HttpError if that truncates a message.
   */
  end(): void {
    if (this.#state === "data" && this.#left === Number.POSITIVE_INFINITY) this.#complete(noTrailers);
    else if (!this.isIdle) throw new HttpError("unexpected EOF");
  }

  #run(): void {
    this.#busy = true;
    try {
      while (!this.#stopped) {
        const bytes = this.#held.shift();
        if (bytes === undefined) break;
        const at = this.#read(bytes);
        if (at < bytes.length) this.#held.unshift(bytes.subarray(at));
      }
    } finally {
      this.#busy = false;
    }
  }

  /** Parses until the input is exhausted or `stop` is called. Returns the number of bytes consumed. */
  #read(bytes: Uint8Array): number {
    let at = 0;
    while (at < bytes.length && !this.#stopped) {
      switch (this.#state) {
        case "head":
        case "trailers":
          at = this.#readText(bytes, at);
          break;
        case "data":
        case "chunkData":
          at = this.#readData(bytes, at);
          break;
        case "chunkSize":
        case "chunkEnd":
          at = this.#readLine(bytes, at);
          break;
      }
    }
    return at;
  }

  /** Reads a head or trailer section, up to the empty line. */
  #readText(bytes: Uint8Array, from: number): number {
    const end = this.#findEnd(bytes, from);
    const to = end < 0 ? bytes.length : end;
    this.#text.push(bytes.subarray(from, to));
    this.#textBytes += to - from;
    if (this.#textBytes > this.#limits.headBytes) throw new HttpError("head too large");
    if (end < 0) {
      // A peer that sends one byte at a time must not create one array element per byte.
      if (this.#text.length > 64) this.#text = [Buffer.concat(this.#text)];
      this.#tail = (this.#tail + latin1(bytes.subarray(Math.max(from, to - 3), to))).slice(-3);
      return to;
    }
    const text = this.#text.length === 1 ? this.#text[0]! : Buffer.concat(this.#text);
    this.#text = [];
    this.#textBytes = 0;
    this.#tail = "";
    if (this.#state === "head") this.#headComplete(headLines(text.subarray(0, text.length - 4)));
    else {
      const lines = text.length > 2 ? headLines(text.subarray(0, text.length - 4)) : [];
      this.#complete(parseHeaders(lines, 0, this.#limits));
    }
    return to;
  }

  /**
   * Returns the offset after the terminating empty line, or -1. A trailer section may consist of that line
   * only.
   */
  #findEnd(bytes: Uint8Array, from: number): number {
    if (this.#state === "trailers") {
      const start = this.#tail + latin1(bytes.subarray(from, from + 2));
      if (this.#textBytes < 2 && start.startsWith("\r\n")) return from + 2 - this.#tail.length;
    }
    if (this.#tail !== "") {
      const seam = this.#tail + latin1(bytes.subarray(from, from + 3));
      const at = seam.indexOf("\r\n\r\n");
      if (at >= 0) return from + at + 4 - this.#tail.length;
    }
    for (let at = bytes.indexOf(lf, from + 3); at >= 0; at = bytes.indexOf(lf, at + 1)) {
      if (bytes[at - 1] === cr && bytes[at - 2] === lf && bytes[at - 3] === cr) return at + 1;
    }
    return -1;
  }

  #headComplete(lines: string[]): void {
    const head = this.#parseHead(lines, this.#limits);
    const { body } = head;
    if (body === chunked) this.#state = "chunkSize";
    else if (body !== 0) {
      this.#state = "data";
      this.#left = body === untilClose ? Number.POSITIVE_INFINITY : body;
    }
    this.#sink.onHead(head);
    if (body === 0) this.#complete(noTrailers);
  }

  #readData(bytes: Uint8Array, from: number): number {
    const to = Math.min(bytes.length, from + this.#left);
    this.#left -= to - from;
    const isLast = this.#left === 0;
    const wasChunk = this.#state === "chunkData";
    if (isLast && wasChunk) this.#state = "chunkEnd";
    this.#sink.onBody(from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to));
    if (isLast && !wasChunk) this.#complete(noTrailers);
    return to;
  }

  /** Reads the size line before a chunk, or the empty line after it. */
  #readLine(bytes: Uint8Array, from: number): number {
    let at = from;
    while (at < bytes.length) {
      const byte = bytes[at++]!;
      if (byte === lf) {
        if (!this.#line.endsWith("\r")) throw new HttpError("malformed chunk");
        const line = this.#line.slice(0, -1);
        this.#line = "";
        this.#lineComplete(line);
        return at;
      }
      this.#line += String.fromCharCode(byte);
      if (this.#line.length > this.#limits.chunkLineBytes) throw new HttpError("chunk line too long");
    }
    return at;
  }

  #lineComplete(line: string): void {
    if (this.#state === "chunkEnd") {
      if (line !== "") throw new HttpError("malformed chunk");
      this.#state = "chunkSize";
      return;
    }
    const match = /^([0-9a-fA-F]{1,13})[ \t]*(?:;.*)?$/.exec(line);
    if (match === null) throw new HttpError("malformed chunk size");
    this.#left = Number.parseInt(match[1]!, 16);
    this.#state = this.#left === 0 ? "trailers" : "chunkData";
  }

  #complete(trailers: HttpHeaders): void {
    this.#state = "head";
    this.#sink.onEnd(trailers);
  }
}

function latin1(bytes: Uint8Array): string {
  return String.fromCharCode(...bytes);
}
