import { clientPreface, frameHeaderBytes, frameRstStream } from "../http2/protocol.ts";
import { operatorMark } from "./operator-mark.ts";
import { recognize } from "./sniff.ts";

/** The operator's mark is in the TLS hello, whose record is at most this long, or follows the preface. */
const markedBytesMax = 16 * 1024;

/** What a held client has sent. It is examined only for the operator's mark and for a canceled call. */
export class HeldInput {
  /**
   * Whether the client has reset an HTTP/2 stream. The server would start that call before it saw the reset.
   */
  hasCancellation = false;
  isOperator = false;
  #buffer: Buffer = Buffer.alloc(0);
  #length = 0;
  /** The offset of the first HTTP/2 frame that has not been examined. */
  #frameAt = clientPreface.length;

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  /** The size of the buffer, of which `bytes` is at least half. */
  get memoryBytes(): number {
    return this.#buffer.length;
  }

  append(chunk: Buffer): void {
    const previous = this.bytes;
    this.#length += chunk.length;
    if (this.#length > this.#buffer.length) {
      // A slice of the runtime's pool would keep all of that pool's memory.
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(this.#length, 2 * previous.length));
      this.#buffer.set(previous);
    }
    this.#buffer.set(chunk, previous.length);

    const start = this.bytes.subarray(0, markedBytesMax);
    this.isOperator = start.includes(operatorMark);

    if (recognize(start) === "http2") this.#examineFrames();
  }

  #examineFrames(): void {
    while (this.#frameAt + frameHeaderBytes <= this.#length) {
      const payloadBytes = this.#buffer.readUIntBE(this.#frameAt, 3);
      const type = this.#buffer[this.#frameAt + 3];
      if (type === frameRstStream) this.hasCancellation = true;
      this.#frameAt += frameHeaderBytes + payloadBytes;
    }
  }
}
