import {
  ErrorCode,
  flagEndStream,
  flagPadded,
  frameData,
  frameHeaderBytes,
  Http2ConnectionError,
  readUint32,
} from "./protocol.ts";

/**
 * Receives complete frames. The payload is `bytes[start, end)`. It is never overwritten, so views of it may
 * be retained.
 */
export interface FrameSink {
  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void;
  /** Called between frames. Returning true stops the reader before the next frame. */
  shouldYield(): boolean;
}

/** Smaller DATA frames usually hold one complete message, which is cheapest to handle in one chunk. */
const splitBytesMin = 8 * 1024;

/**
 * Splits a byte stream into frames. A large DATA frame that spans chunks is delivered as one DATA frame per
 * chunk, which is equivalent. Any other frame that spans chunks is copied, into an exactly sized buffer of at
 * most `maxFrameBytes` + 9 bytes.
 */
export class FrameReader {
  readonly #sink: FrameSink;
  readonly #maxFrameBytes: number;
  /**
   * State of a frame that started in an earlier chunk. Bytes go to `#header` until it is complete, then to
   * `#partial`.
   */
  readonly #header = Buffer.allocUnsafeSlow(frameHeaderBytes);
  #headerLength = 0;
  #partial: Buffer | undefined = undefined;
  #partialLength = 0;
  /** Payload bytes still to come of the DATA frame in `#header`, if it is being split. */
  #splitBytes = 0;

  constructor(sink: FrameSink, maxFrameBytes: number) {
    this.#sink = sink;
    this.#maxFrameBytes = maxFrameBytes;
  }

  /** The memory of an incomplete frame. */
  get heldBytes(): number {
    return this.#partial?.length ?? 0;
  }

  /**
   * Processes `chunk` from offset `at`. Returns the offset reached, which is less than the length if the sink
   * yielded.
   */
  read(chunk: Buffer, at: number): number {
    const end = chunk.length;
    if (this.#headerLength > 0) {
      at = this.#finishPartial(chunk, at);
      if (this.#headerLength > 0) return at;
    }
    while (end - at >= frameHeaderBytes) {
      const length = (chunk[at]! << 16) | (chunk[at + 1]! << 8) | chunk[at + 2]!;
      const next = at + frameHeaderBytes + length;
      if (length > this.#maxFrameBytes) throw tooLarge(length);
      if (next > end) break;
      if (this.#sink.shouldYield()) return at;
      this.#dispatch(chunk, at, next);
      at = next;
    }
    return at < end ? this.#finishPartial(chunk, at) : at;
  }

  #dispatch(bytes: Buffer, at: number, end: number): void {
    const streamId =
      ((bytes[at + 5]! & 0x7f) << 24) | (bytes[at + 6]! << 16) | (bytes[at + 7]! << 8) | bytes[at + 8]!;
    this.#sink.onFrame(bytes[at + 3]!, bytes[at + 4]!, streamId, bytes, at + frameHeaderBytes, end);
  }

  #finishPartial(chunk: Buffer, at: number): number {
    if (this.#splitBytes > 0) return this.#continueSplit(chunk, at);
    if (this.#partial === undefined) {
      while (at < chunk.length && this.#headerLength < frameHeaderBytes) {
        this.#header[this.#headerLength++] = chunk[at++]!;
      }
      if (this.#headerLength < frameHeaderBytes) return at;
      const length = (this.#header[0]! << 16) | (this.#header[1]! << 8) | this.#header[2]!;
      if (length > this.#maxFrameBytes) throw tooLarge(length);
      if (length >= splitBytesMin && this.#header[3] === frameData && !(this.#header[4]! & flagPadded)) {
        this.#splitBytes = length;
        return this.#continueSplit(chunk, at);
      }
      this.#partial = Buffer.allocUnsafeSlow(frameHeaderBytes + length);
      this.#partial.set(this.#header);
      this.#partialLength = frameHeaderBytes;
    }
    const take = Math.min(chunk.length - at, this.#partial.length - this.#partialLength);
    if (take > 0) this.#partial.set(chunk.subarray(at, at + take), this.#partialLength);
    this.#partialLength += take;
    if (this.#partialLength === this.#partial.length) {
      const frame = this.#partial;
      this.#partial = undefined;
      this.#headerLength = 0;
      this.#dispatch(frame, 0, frame.length);
    }
    return at + take;
  }

  #continueSplit(chunk: Buffer, at: number): number {
    const end = Math.min(chunk.length, at + this.#splitBytes);
    if (end === at) return at;
    this.#splitBytes -= end - at;
    const isLast = this.#splitBytes === 0;
    if (isLast) this.#headerLength = 0;
    const flags = isLast ? this.#header[4]! & flagEndStream : 0;
    this.#sink.onFrame(frameData, flags, readUint32(this.#header, 5) & 0x7fffffff, chunk, at, end);
    return end;
  }
}

function tooLarge(length: number): Http2ConnectionError {
  return new Http2ConnectionError(
    ErrorCode.frameSizeError,
    `frame of ${length} bytes exceeds the maximum frame size`,
  );
}
