/** A response of an in-process call that is never in memory as a whole. */

import { errors } from "../../codec/errors/table.ts";
import { assert } from "../../lib/assert.ts";
import { noBytes } from "../../lib/bytes.ts";
import { noteGarbage } from "../../runtime/memory/memory-pressure.ts";
import type { ResponseSource } from "../grpc.ts";

export class BatchedMessage implements Iterable<Uint8Array> {
  /** The length of the message. */
  readonly bytes: number;
  readonly #source: ResponseSource;
  readonly #charge: (bytes: number) => void;
  #read: ReturnType<ResponseSource["read"]> | undefined;
  /** The largest part so far, as an estimate of what a paused read holds. */
  #heldBytes = 0;
  #isReleased = false;

  /** `charge` adds bytes to the send budget, or releases them if they are negative. */
  constructor(bytes: number, source: ResponseSource, charge: (bytes: number) => void) {
    this.bytes = bytes;
    this.#source = source;
    this.#charge = charge;
  }

  /**
   * Reads the message from its first byte. An empty part marks a point at which the caller should pause.
   * Reads must not overlap.
   * @throws what the source throws, which releases the message; EtcdError Canceled once it is released.
   */
  *[Symbol.iterator](): Generator<Uint8Array, void, undefined> {
    try {
      for (let missingBytes = this.bytes; missingBytes > 0;) {
        const part = this.#nextPart();
        missingBytes -= part.length;
        assert(missingBytes >= 0, "the response has grown");
        yield part;
      }
    } catch (error) {
      this.release();
      throw error;
    } finally {
      this.#endRead();
    }
  }

  #nextPart(): Uint8Array {
    if (this.#isReleased) throw errors.contextCanceled();

    this.#read ??= this.#source.read();
    const { done, value } = this.#read.next();
    assert(!done, "the response has shrunk");

    // The budget recognizes a client that reads by the bytes that are released.
    const part = value ?? noBytes;
    this.#charge(-this.#heldBytes);
    this.#heldBytes = Math.max(this.#heldBytes, part.length);
    this.#charge(this.#heldBytes);
    noteGarbage(part.length);
    return part;
  }

  #endRead(): void {
    this.#read?.return?.();
    this.#read = undefined;
  }

  /** Idempotent. */
  release(): void {
    if (this.#isReleased) return;

    this.#isReleased = true;
    this.#endRead();
    this.#charge(-this.#heldBytes);
    this.#source.release();
  }
}
