/**
 * Parses the WebSocket frames that a client sends. Message payloads are passed on as they arrive, so a large
 * declared length allocates nothing. Error messages match those that etcd's clients receive.
 */
import { CloseCode, controlBytesMax, Opcode } from "./frames.ts";

export interface FrameSink {
  /** Receives part of a message, unmasked. `bytes` is a view of the socket's chunk. */
  onPayload(bytes: Uint8Array): void;
  onMessageEnd(): void;
  onPing(payload: Buffer): void;
  /**
   * The client sent a close frame. `code` is undefined if the frame has no status code. No further frames are
   * read.
   */
  onClose(code: number | undefined): void;
}

/** A protocol violation that requires closing the connection with `code`. */
export class FrameError extends Error {
  readonly code: CloseCode;

  constructor(code: CloseCode, message: string) {
    super(message);
    this.code = code;
  }
}

const protocolError = (what: string): FrameError => new FrameError(CloseCode.protocolError, what);

/** Largest frame header: 2 fixed bytes, an 8-byte length and a 4-byte mask. */
const headBytesMax = 14;
const maskBytes = 4;

export class ClientFrameReader {
  readonly #sink: FrameSink;
  readonly #messageBytesMax: number;
  readonly #head = Buffer.alloc(headBytesMax);
  #headLength = 0;
  #headNeeded = 2;
  /** Opcode of the current frame; undefined between frames. */
  #opcode: Opcode | undefined;
  #isLast = true;
  #remainingBytes = 0;
  #maskOffset = 0;
  #control = Buffer.alloc(0);
  /** Set from the start of a message until its final frame ends. */
  #isInMessage = false;
  #messageBytes = 0;
  #isClosed = false;

  /** Messages larger than `messageBytesMax` are rejected. */
  constructor(sink: FrameSink, messageBytesMax: number) {
    this.#sink = sink;
    this.#messageBytesMax = messageBytesMax;
  }

  /**
   * Parses `chunk`, unmasking it in place.
   * @throws FrameError on a protocol violation, after which the reader is unusable.
   */
  read(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length && !this.#isClosed) {
      if (this.#opcode === undefined) at = this.#readHead(chunk, at);
      else {
        const end = Math.min(chunk.length, at + this.#remainingBytes);
        this.#payload(chunk.subarray(at, end));
        at = end;
      }
      if (this.#opcode !== undefined && this.#remainingBytes === 0) this.#endFrame();
    }
  }

  #readHead(chunk: Buffer, at: number): number {
    const head = this.#head;
    while (at < chunk.length && this.#headLength < this.#headNeeded) {
      head[this.#headLength++] = chunk[at++]!;
      if (this.#headLength === 2) {
        this.#check(head[0]!, head[1]!);
        const size = head[1]! & 0x7f;
        this.#headNeeded = 2 + (size === 127 ? 8 : size === 126 ? 2 : 0) + maskBytes;
      }
    }
    if (this.#headLength === this.#headNeeded) this.#startFrame();
    return at;
  }

  /** Validates the first two header bytes, which reveal most malformed frames. */
  #check(first: number, second: number): void {
    const opcode = first & 0x0f;
    const isLast = (first & 0x80) !== 0;
    const problems: string[] = [];
    for (const [bit, name] of [
      [0x40, "RSV1 set"],
      [0x20, "RSV2 set"],
      [0x10, "RSV3 set"],
    ] as const) {
      if ((first & bit) !== 0) problems.push(name);
    }
    if (opcode === Opcode.close || opcode === Opcode.ping || opcode === Opcode.pong) {
      if ((second & 0x7f) > controlBytesMax) problems.push("len > 125 for control");
      if (!isLast) problems.push("FIN not set on control");
    } else if (opcode === Opcode.text || opcode === Opcode.binary) {
      if (this.#isInMessage) problems.push("data before FIN");
    } else if (opcode === Opcode.continuation) {
      if (!this.#isInMessage) problems.push("continuation after FIN");
    } else problems.push(`bad opcode ${opcode}`);
    if ((second & 0x80) === 0) problems.push("bad MASK");
    if (problems.length > 0) throw protocolError(problems.join(", "));
  }

  #startFrame(): void {
    const head = this.#head;
    const size = head[1]! & 0x7f;
    this.#opcode = (head[0]! & 0x0f) as Opcode;
    this.#isLast = (head[0]! & 0x80) !== 0;
    this.#remainingBytes =
      size < 126 ? size : size === 126 ? head.readUInt16BE(2) : lengthOf(head.readBigUInt64BE(2));
    this.#maskOffset = 0;
    if (this.#opcode >= Opcode.close) {
      this.#control = Buffer.alloc(0);
      return;
    }
    this.#isInMessage = true;
    this.#messageBytes += this.#remainingBytes;
    if (this.#messageBytes > this.#messageBytesMax) {
      throw new FrameError(CloseCode.tooBig, `a message is larger than ${this.#messageBytesMax} bytes`);
    }
  }

  #payload(bytes: Buffer): void {
    const mask = this.#headNeeded - maskBytes;
    for (let at = 0; at < bytes.length; at++) {
      bytes[at]! ^= this.#head[mask + (this.#maskOffset++ & 3)]!;
    }
    this.#maskOffset &= 3;
    this.#remainingBytes -= bytes.length;
    if (this.#opcode! >= Opcode.close) this.#control = Buffer.concat([this.#control, bytes]);
    else this.#sink.onPayload(bytes);
  }

  #endFrame(): void {
    const opcode = this.#opcode!;
    this.#opcode = undefined;
    this.#headLength = 0;
    this.#headNeeded = 2;
    if (opcode === Opcode.ping) this.#sink.onPing(this.#control);
    else if (opcode === Opcode.close) {
      this.#isClosed = true;
      this.#sink.onClose(closeCodeOf(this.#control));
    } else if (opcode !== Opcode.pong && this.#isLast) {
      this.#isInMessage = false;
      this.#messageBytes = 0;
      this.#sink.onMessageEnd();
    }
  }
}

function lengthOf(length: bigint): number {
  if (length > BigInt(Number.MAX_SAFE_INTEGER))
    throw new FrameError(CloseCode.tooBig, "a frame is too large");
  return Number(length);
}

/** Whether `code` is allowed in a close frame: a registered code that may be sent, or an application code. */
function isCloseCode(code: number): boolean {
  return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) || (code >= 3000 && code <= 4999);
}

function closeCodeOf(payload: Buffer): number | undefined {
  if (payload.length === 0) return undefined;
  if (payload.length === 1) throw protocolError("invalid close payload");
  const code = payload.readUInt16BE(0);
  if (!isCloseCode(code)) throw protocolError(`bad close code ${code}`);
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(payload.subarray(2));
  } catch {
    throw protocolError("invalid utf8 payload in close frame");
  }
  return code;
}
