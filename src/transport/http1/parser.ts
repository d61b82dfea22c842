/**
 * An incremental HTTP/1.1 parser for requests and responses. It copies only heads and buffers only an
 * incomplete head, so a body of any size passes in constant memory.
 */
import { Buffer } from "node:buffer";
import type { HttpHeaders } from "../http.ts";
import { type BodyKind, chunked, HttpError, type ParserLimits, parseHeaders, untilClose } from "./head.ts";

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
const tab = 0x09;
/** A longer head is not remembered, which bounds the memory of an idle connection. */
const rememberedBytesMax = 2048;
/** Each held input counts as at least this many bytes, for the objects that represent it. */
const heldInputBytesMin = 256;

type State = "head" | "data" | "chunkSize" | "chunkData" | "chunkEnd" | "trailers";

export class HttpParser<Head extends { readonly body: BodyKind }> {
  readonly #parseHead: (lines: readonly string[], limits: ParserLimits) => Head;
  readonly #limits: ParserLimits;
  readonly #sink: HttpSink<Head>;
  #state: State = "head";
  /** An incomplete head or trailer section. */
  #text: Uint8Array[] = [];
  #textBytes = 0;
  /** How many bytes of the terminator, CR LF CR LF, are at the end of `#text`. */
  #matched = 0;
  /** The previous head and its bytes. Clients repeat heads, and the same bytes need not be parsed again. */
  #last: { readonly bytes: Uint8Array; readonly head: Head } | undefined = undefined;
  /** Bytes remaining in the body or chunk; Infinity if the body ends with the connection. */
  #left = 0;
  #line = "";
  #stopped = false;
  #busy = false;
  /** Input that has not been parsed yet. */
  #held: Uint8Array[] = [];

  constructor(
    parseHead: (lines: readonly string[], limits: ParserLimits) => Head,
    limits: ParserLimits,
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

  /**
   * The memory of an incomplete head and of unparsed input, each view of which keeps its entire socket chunk
   * alive.
   */
  get heldBytes(): number {
    let bytes = this.#textBytes + this.#text.length * heldInputBytesMin;
    for (const { buffer } of this.#held) bytes += Math.max(buffer.byteLength, heldInputBytesMin);
    return bytes;
  }

  /** Whether more than `bytes` of input wait for `resume`. */
  holdsMoreThan(bytes: number): boolean {
    let heldBytes = 0;
    for (const input of this.#held) heldBytes += Math.max(input.length, heldInputBytesMin);
    return heldBytes > bytes;
  }

  /** Whether the parser will pass this same object to `onHead` if the next head is identical. */
  remembers(head: Head): boolean {
    return this.#last?.head === head;
  }

  /** Frees all buffered input, because the connection is closing. */
  discard(): void {
    this.#text = [];
    this.#held = [];
    this.#stopped = true;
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
          at = this.#textBytes === 0 ? this.#startHead(bytes, at) : this.#readText(bytes, at);
          break;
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

  #startHead(bytes: Uint8Array, from: number): number {
    // Some clients send an empty line after a body (RFC 9112, 2.2).
    if (bytes[from] === cr || bytes[from] === lf) return from + 1;
    const last = this.#last;
    if (last === undefined || !startsWith(bytes, from, last.bytes)) return this.#readText(bytes, from);
    this.#headComplete(last.head);
    return from + last.bytes.length;
  }

  /** Reads a head or trailer section, up to the empty line. */
  #readText(bytes: Uint8Array, from: number): number {
    const to = this.#scan(
      bytes,
      from,
      Math.min(bytes.length, from + this.#limits.headBytes - this.#textBytes),
    );
    this.#text.push(bytes.subarray(from, to));
    this.#textBytes += to - from;
    if (this.#matched < 4) {
      if (to < bytes.length) throw new HttpError("head too large", 431);
      // A peer that sends one byte at a time must not create one array element per byte.
      if (this.#text.length > 64) this.#text = [Buffer.concat(this.#text)];
      // A view would keep the preceding messages alive.
      else if (from > 0) this.#text.push(new Uint8Array(this.#text.pop()!));
      return to;
    }
    // This copy does not keep the socket's chunk alive.
    const text = Buffer.concat(this.#text);
    this.#text = [];
    this.#textBytes = 0;
    this.#matched = 0;
    const lines = text.length > 2 ? text.toString("latin1", 0, text.length - 4).split("\r\n") : [];
    if (this.#state === "trailers") this.#complete(parseHeaders(lines, 0, this.#limits));
    else {
      const head = this.#parseHead(lines, this.#limits);
      this.#last = text.length <= rememberedBytesMax ? { bytes: text, head } : undefined;
      this.#headComplete(head);
    }
    return to;
  }

  /**
   * Advances `#matched` over `bytes[from, to)`. Returns the offset after the terminator, or else `to`.
   * @throws HttpError for a bare CR or LF or another control character, which parsers interpret differently.
   */
  #scan(bytes: Uint8Array, from: number, to: number): number {
    let matched = this.#matched;
    let at = from;
    while (at < to && matched < 4) {
      const byte = bytes[at++]!;
      const isAfterCr = (matched & 1) === 1;
      if (byte === (isAfterCr ? lf : cr)) matched++;
      else if (!isAfterCr && (byte >= 0x20 ? byte !== 0x7f : byte === tab)) matched = 0;
      else throw new HttpError("stray control character in a head");
    }
    this.#matched = matched;
    return at;
  }

  #headComplete(head: Head): void {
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
    // A trailer section may consist of the empty line only, so this line's CR LF starts the terminator.
    if (this.#left === 0) this.#matched = 2;
  }

  #complete(trailers: HttpHeaders): void {
    this.#state = "head";
    this.#sink.onEnd(trailers);
  }
}

function startsWith(bytes: Uint8Array, from: number, prefix: Uint8Array): boolean {
  if (bytes.length - from < prefix.length) return false;
  for (let at = 0; at < prefix.length; at++) if (bytes[from + at] !== prefix[at]) return false;
  return true;
}
