/**
 * Writes a protobuf message field by field, including zero values.
 *
 * The length of a nested message precedes it but is known only at its end, so
 * fields go into one buffer and `finish` inserts the prefixes: the cost is linear at any nesting depth.
 */

import type { Steps } from "../lib/steps.ts";
import { bigVarintSize, varintSize, writeBigVarint, writeVarint } from "./protowire-write.ts";

const prefixesPerStep = 4096;

export class FieldWriter {
  #buffer = new Uint8Array(64);
  #length = 0;
  /** For each nested message, in order of its start: offset in the buffer, tag and encoded length. */
  readonly #offsets: number[] = [];
  readonly #tags: number[] = [];
  readonly #lengths: number[] = [];
  /** Indexes of the nested messages that have not ended. */
  readonly #open: number[] = [];
  /** Bytes that the prefixes of the ended messages will add. */
  #prefixBytes = 0;

  /** Writes a field of any integer type. */
  varint(field: number, value: bigint): void {
    this.#reserve(varintSize(field * 8) + bigVarintSize(value));
    this.#length = writeBigVarint(this.#buffer, writeVarint(this.#buffer, this.#length, field * 8), value);
  }

  packed(field: number, values: readonly bigint[]): void {
    this.begin(field);
    for (const value of values) {
      this.#reserve(bigVarintSize(value));
      this.#length = writeBigVarint(this.#buffer, this.#length, value);
    }
    this.end();
  }

  bytes(field: number, value: Uint8Array): void {
    const tag = field * 8 + 2;
    this.#reserve(varintSize(tag) + varintSize(value.length) + value.length);
    const at = writeVarint(this.#buffer, writeVarint(this.#buffer, this.#length, tag), value.length);
    this.#buffer.set(value, at);
    this.#length = at + value.length;
  }

  /** Appends fields that are already encoded. */
  fields(encoded: Uint8Array): void {
    this.#reserve(encoded.length);
    this.#buffer.set(encoded, this.#length);
    this.#length += encoded.length;
  }

  /** Starts a nested message, which extends to the matching `end`. */
  begin(field: number): void {
    this.#open.push(this.#offsets.push(this.#length) - 1);
    this.#tags.push(field * 8 + 2);
    this.#lengths.push(-this.#length - this.#prefixBytes);
  }

  end(): void {
    const index = this.#open.pop()!;
    const length = this.#lengths[index]! + this.#length + this.#prefixBytes;
    this.#lengths[index] = length;
    this.#prefixBytes += varintSize(this.#tags[index]!) + varintSize(length);
  }

  /** Returns the message if it has no nested one, and so needs none of the steps of `finish`. */
  flat(): Uint8Array<ArrayBuffer> | undefined {
    return this.#offsets.length === 0 ? this.#buffer.slice(0, this.#length) : undefined;
  }

  *finish(): Steps<Uint8Array<ArrayBuffer>> {
    const flat = this.flat();
    if (flat !== undefined) return flat;

    const message = new Uint8Array(this.#length + this.#prefixBytes);
    let from = 0;
    let at = 0;
    for (const [index, offset] of this.#offsets.entries()) {
      message.set(this.#buffer.subarray(from, offset), at);
      at = writeVarint(message, at + offset - from, this.#tags[index]!);
      at = writeVarint(message, at, this.#lengths[index]!);
      from = offset;
      if ((index + 1) % prefixesPerStep === 0) yield;
    }
    message.set(this.#buffer.subarray(from, this.#length), at);
    return message;
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#buffer.length) return;
    const larger = new Uint8Array(2 * this.#buffer.length + bytes);
    larger.set(this.#buffer);
    this.#buffer = larger;
  }
}
