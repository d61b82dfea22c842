/**
 * Converts each line of a response into a WebSocket message. Long lines are fragmented, so that no more than
 * `frameBytesMax` stays buffered.
 */
import type { WebSocket } from "ws-library";

const frameBytesMax = 64 * 1024;
const newline = 0x0a;

export class LineFrames {
  readonly #webSocket: WebSocket;
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  /** Whether a fragment of the current line has been sent. */
  #isFragmented = false;

  constructor(webSocket: WebSocket) {
    this.#webSocket = webSocket;
  }

  /** Appends `chunk` and sends the frames that are ready. */
  push(chunk: Uint8Array): void {
    let start = 0;
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, start)) {
      this.#hold(chunk.subarray(start, end));
      this.end();
      start = end + 1;
    }
    this.#hold(chunk.subarray(start));
    if (this.#heldBytes >= frameBytesMax) this.#send(false);
  }

  /** Ends the current line. An empty line produces no message. */
  end(): void {
    if (this.#heldBytes > 0 || this.#isFragmented) this.#send(true);
  }

  #hold(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#held.push(bytes);
    this.#heldBytes += bytes.length;
  }

  #send(isLast: boolean): void {
    this.#webSocket.send(Buffer.concat(this.#held), { binary: false, fin: isLast });
    this.#held = [];
    this.#heldBytes = 0;
    this.#isFragmented = !isLast;
  }
}
