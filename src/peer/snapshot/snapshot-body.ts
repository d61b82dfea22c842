/**
 * Reads the body of a snapshot upload: a length-prefixed message, then a file of any size. Buffers only a few
 * chunks.
 */
import { createHash } from "node:crypto";
import type { Message } from "../../codec/raftpb/message.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Exchange } from "../exchange.ts";
import { MessageDecoder } from "../frames/message-frames.ts";
import type { PeerLimits } from "../limits.ts";
import { snapshotDigestTrailer } from "./snapshot-uploader.ts";

/** Chunks are buffered up to this size, because few large writes are faster. */
const writeBytes = 1024 * 1024;

export class SnapshotBody {
  readonly #exchange: Exchange;
  readonly #decoder: MessageDecoder;
  #message: Message | undefined;
  /** Called whenever bytes of the file arrive. */
  readonly #onProgress: (message: Message) => void;

  constructor(exchange: Exchange, limits: PeerLimits, onProgress: (message: Message) => void) {
    this.#onProgress = onProgress;
    this.#exchange = exchange;
    this.#decoder = new MessageDecoder({ ...limits, messageBytes: limits.snapshotMessageBytes });
  }

  /** Reads the leading message. Rejects if it is malformed, too large or missing. */
  async message(): Promise<Message> {
    while (this.#message === undefined) {
      const chunk = await this.#exchange.read();
      if (chunk === undefined) throw new Error("unexpected EOF");
      this.#decoder.feed(chunk);
      this.#message = this.#decoder.next();
      if (this.#message === undefined) this.#exchange.hold(chunk);
    }
    return this.#message;
  }

  /**
   * Yields the rest of the body, and then reports its size. Throws if it is incomplete or its digest does not
   * match.
   */
  async *chunks(onVerified: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    const hash = createHash("sha256");
    let totalBytes = 0;
    let parts: Uint8Array[] = [];
    let bytes = 0;
    for (let part: Uint8Array | undefined = this.#decoder.takeRest(); part !== undefined;) {
      hash.update(part);
      parts.push(part);
      bytes += part.length;
      totalBytes += part.length;
      this.#onProgress(this.#message!);
      if (bytes >= writeBytes) {
        yield concatBytes(parts);
        parts = [];
        bytes = 0;
      }
      part = await this.#exchange.read();
    }
    if (bytes > 0) yield concatBytes(parts);
    const expected = this.#exchange.request.body.trailers?.get(snapshotDigestTrailer.toLowerCase());
    if (expected !== undefined && expected !== hash.digest("hex"))
      throw new Error("snapshot digest mismatch");
    onVerified(totalBytes);
  }
}
