/**
 * Converts each line of a response into a WebSocket message. Long lines are fragmented, so that no more than
 * `frameBytesMax` stays buffered.
 */
import { encodeFrame, Opcode } from "./frames.ts";

const frameBytesMax = 64 * 1024;
const newline = 0x0a;

export class LineFrames {
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  /** Whether a fragment of the current line has been sent. */
  #isFragmented = false;

  /** Appends `chunk` and returns the frames that are ready to send. */
  push(chunk: Uint8Array): Buffer[] {
    const frames: Buffer[] = [];
    let start = 0;
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, start)) {
      this.#hold(chunk.subarray(start, end));
      frames.push(...this.end());
      start = end + 1;
    }
    this.#hold(chunk.subarray(start));
    if (this.#heldBytes >= frameBytesMax) frames.push(this.#take(false));
    return frames;
  }

  /** Ends the current line and returns its final frame. An empty line produces no message. */
  end(): Buffer[] {
    if (this.#heldBytes === 0 && !this.#isFragmented) return [];
    const last = this.#take(true);
    this.#isFragmented = false;
    return [last];
  }

  #hold(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#held.push(bytes);
    this.#heldBytes += bytes.length;
  }

  #take(isLast: boolean): Buffer {
    const frame = encodeFrame(this.#isFragmented ? Opcode.continuation : Opcode.text, this.#held, isLast);
    this.#held = [];
    this.#heldBytes = 0;
    this.#isFragmented = true;
    return frame;
  }
}
