/**
 * Reads the body of a snapshot upload: a length-prefixed message, then a file of any size. Buffers only a few
 * chunks.
 */
import { createHash, type Hash } from "node:crypto";
import type { Message } from "../../codec/raftpb/message.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { HttpHeaders } from "../../transport/http.ts";
import { MessageDecoder } from "../frames/message-frames.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { PeerLimits } from "../limits.ts";
import { snapshotDigestTrailer } from "./snapshot-uploader.ts";

/** Chunks are buffered up to this size, because few large writes are faster. */
const writeBytes = 1024 * 1024;

export class SnapshotBody {
  readonly #exchange: Exchange;
  readonly #decoder: MessageDecoder;
  readonly #hash: Hash = createHash("sha256");
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #end: { trailers: HttpHeaders } | { error: Error } | undefined;
  #wake: (() => void) | undefined;
  #message: Message | undefined;
  /** Called whenever bytes of the file arrive. */
  readonly #onProgress: (message: Message) => void;

  constructor(exchange: Exchange, limits: PeerLimits, onProgress: (message: Message) => void) {
    this.#onProgress = onProgress;
    this.#exchange = exchange;
    this.#decoder = new MessageDecoder({ ...limits, messageBytes: limits.snapshotMessageBytes });
    exchange.consume({
      data: (bytes) => this.#onData(bytes),
      end: (trailers) => this.#finish({ trailers }),
      fail: (error) => this.#finish({ error }),
    });
  }

  /** Reads the leading message. Rejects if it is malformed, too large or missing. */
  async message(): Promise<Message> {
    for (;;) {
      const message = this.#decoder.next();
      if (message !== undefined) {
        this.#message = message;
        const rest = this.#decoder.takeRest();
        if (rest.length > 0) this.#keep(rest);
        return message;
      }
      if (this.#end !== undefined) throw "error" in this.#end ? this.#end.error : new Error("unexpected EOF");
      await this.#more();
    }
  }

  /** Yields the rest of the body, and then reports its size. Throws if it is incomplete or its digest does not match. */
  async *chunks(onVerified: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    let total = 0;
    for (;;) {
      if (this.#end !== undefined && "error" in this.#end) throw this.#end.error;
      if (this.#bytes >= writeBytes || (this.#end !== undefined && this.#bytes > 0)) {
        const chunk = this.#take();
        this.#hash.update(chunk);
        total += chunk.length;
        yield chunk;
      } else if (this.#end === undefined) {
        await this.#more();
      } else {
        this.#checkDigest(this.#end.trailers);
        return onVerified(total);
      }
    }
  }

  #checkDigest(trailers: HttpHeaders): void {
    const expected = trailers.get(snapshotDigestTrailer.toLowerCase());
    if (expected !== undefined && expected !== this.#hash.digest("hex")) {
      throw new Error("snapshot digest mismatch");
    }
  }

  #onData(bytes: Uint8Array): void {
    if (this.#message === undefined) {
      this.#decoder.feed(bytes);
      this.#exchange.heldBytes += bytes.length;
    } else {
      this.#keep(bytes);
      this.#onProgress(this.#message);
    }
    this.#wakeUp();
  }

  #keep(bytes: Uint8Array): void {
    this.#chunks.push(bytes);
    this.#bytes += bytes.length;
    if (this.#bytes >= writeBytes) this.#exchange.pause();
  }

  #take(): Uint8Array {
    const chunks = this.#chunks;
    this.#chunks = [];
    this.#bytes = 0;
    return concatBytes(chunks);
  }

  #finish(end: { trailers: HttpHeaders } | { error: Error }): void {
    this.#end = end;
    this.#wakeUp();
  }

  /** Waits for more data. */
  #more(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#exchange.resume();
    });
  }

  #wakeUp(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}
