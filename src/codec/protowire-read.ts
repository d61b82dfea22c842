/**
 * Protobuf wire format decoder that accepts and rejects the same input as protobuf-go. Unknown fields
 * (including groups) are skipped, a known field with the wrong wire type is treated as unknown, and the last
 * occurrence of a scalar wins. Malformed input throws `DecodeError` with protobuf-go's error text.
 *
 * Decode a message with `while (reader.more()) switch (reader.tag())`, where a tag is field number * 8 + wire
 * type. Decode a nested message with the same reader, between `enter` and `leave`.
 */
import { noBytes } from "../lib/bytes.ts";
import { tryDecodeUtf8 } from "../lib/utf8.ts";

/**
 * Malformed protobuf input. `message` is protobuf-go's error text, which `api/grpc` returns with status
 * Internal.
 */
export class DecodeError extends Error {
  constructor(reason = "proto: cannot parse invalid wire-format data") {
    super(reason);
    this.name = "DecodeError";
  }
}

/** Maximum nesting depth of messages. protobuf-go allows 10,000. */
export const messageDepthLimit = 1000;
/** Maximum nesting depth of groups, which occur only in unknown fields. */
const groupDepthLimit = 10_000;

const two32 = 0x1_0000_0000;
/**
 * Scratch space for joining two 32-bit halves. It allocates one bigint, whereas `<<` and `|` allocate four.
 */
const halves = new DataView(new ArrayBuffer(8));

export class Reader {
  readonly bytes: Uint8Array;
  /** `at` is the offset of the next byte to read, and `end` is the end offset of the current message. */
  at: number;
  end: number;
  #depth = 0;
  /** The low and high 32 bits of the last varint read. */
  #low = 0;
  #high = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.at = 0;
    this.end = bytes.length;
  }

  /** Whether the current message has unread bytes. */
  more(): boolean {
    return this.at < this.end;
  }

  /** Reads the tag of the next field. */
  tag(): number {
    const first = this.bytes[this.at]!;
    if (first < 0x80) {
      if (first < 8) throw new DecodeError();
      this.at++;
      return first;
    }
    this.#varint();
    const tag = this.#low >>> 0;
    if (this.#high !== 0 || tag < 8) throw new DecodeError();
    return tag;
  }

  /** Reads a uint64, rounded to the nearest double. */
  uint(): number {
    if (this.at < this.end && this.bytes[this.at]! < 0x80) return this.bytes[this.at++]!;
    this.#varint();
    return this.#high === 0 ? this.#low >>> 0 : (this.#high >>> 0) * two32 + (this.#low >>> 0);
  }

  /** Reads an int64, rounded to the nearest double. */
  int(): number {
    if (this.at < this.end && this.bytes[this.at]! < 0x80) return this.bytes[this.at++]!;
    this.#varint();
    return this.#high === 0 ? this.#low >>> 0 : this.#high * two32 + (this.#low >>> 0);
  }

  /**
   * Reads a uint64 that must not be rounded, such as a Raft index or term.
   * @throws DecodeError if the value exceeds 2^53 - 1.
   */
  safeUint(): number {
    const value = this.uint();
    if (value > Number.MAX_SAFE_INTEGER) throw new DecodeError("proto: integer above 2^53 - 1");
    return value;
  }

  /** Reads a uint64 without loss of precision. */
  bigUint(): bigint {
    this.#varint();
    if (this.#high === 0) return BigInt(this.#low >>> 0);
    halves.setInt32(0, this.#high);
    halves.setInt32(4, this.#low);
    return halves.getBigUint64(0);
  }

  /** Reads an int64 without loss of precision. */
  bigInt(): bigint {
    this.#varint();
    if (this.#high === 0) return BigInt(this.#low >>> 0);
    halves.setInt32(0, this.#high);
    halves.setInt32(4, this.#low);
    return halves.getBigInt64(0);
  }

  /** Reads an enum value, truncated to int32 as in Go. */
  enum(): number {
    this.#varint();
    return this.#low;
  }

  /** The high 32 bits, signed, of the varint whose low bits `enum` has just returned. */
  get high(): number {
    return this.#high;
  }

  bool(): boolean {
    this.#varint();
    return (this.#low | this.#high) !== 0;
  }

  /** Reads a `bytes` field. The result is a view into the input, not a copy. */
  bytesField(): Uint8Array {
    const length = this.#length();
    if (length === 0) return noBytes;
    const at = this.at;
    this.at = at + length;
    return this.bytes.subarray(at, at + length);
  }

  string(): string {
    const length = this.#length();
    const end = this.at + length;
    const text = tryDecodeUtf8(this.bytes.subarray(this.at, end));
    if (text === undefined) throw new DecodeError("string field contains invalid UTF-8");
    this.at = end;
    return text;
  }

  /** Enters a nested message. Pass the result to `leave` after reading the nested message. */
  enter(): number {
    const length = this.#length();
    if (++this.#depth > messageDepthLimit) throw new DecodeError("proto: exceeded maximum recursion depth");
    const outerEnd = this.end;
    this.end = this.at + length;
    return outerEnd;
  }

  leave(outerEnd: number): void {
    this.#depth--;
    this.at = this.end;
    this.end = outerEnd;
  }

  /** Consumes the rest of the current message and returns it as a view. */
  rest(): Uint8Array {
    const at = this.at;
    this.at = this.end;
    return this.bytes.subarray(at, this.end);
  }

  /** Skips the value of an unknown field. */
  skip(tag: number): void {
    if ((tag & 7) === 3) this.#skipGroup(tag >>> 3);
    else this.#skipScalar(tag & 7);
  }

  #skipScalar(wireType: number): void {
    if (wireType === 0) this.#varint();
    else if (wireType === 1) this.#advance(8);
    else if (wireType === 2) this.#advance(this.#length());
    else if (wireType === 5) this.#advance(4);
    else throw new DecodeError();
  }

  #skipGroup(field: number): void {
    const open = [field];
    while (open.length > 0) {
      if (!this.more()) throw new DecodeError();
      const tag = this.tag();
      const wireType = tag & 7;
      if (wireType === 3) {
        if (open.push(tag >>> 3) > groupDepthLimit) throw new DecodeError();
      } else if (wireType === 4) {
        if (open.pop() !== tag >>> 3) throw new DecodeError();
      } else {
        this.#skipScalar(wireType);
      }
    }
  }

  #advance(count: number): void {
    if (count > this.end - this.at) throw new DecodeError();
    this.at += count;
  }

  #length(): number {
    const { at, end } = this;
    let length: number;
    if (at < end && this.bytes[at]! < 0x80) {
      length = this.bytes[at]!;
      this.at = at + 1;
    } else {
      length = this.uint();
    }
    if (length > end - this.at) throw new DecodeError();
    return length;
  }

  /** Reads a varint of up to ten bytes into `#low` and `#high`, each stored as an int32. */
  #varint(): void {
    const { bytes, end } = this;
    let at = this.at;
    let low = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      if (at >= end) throw new DecodeError();
      const byte = bytes[at++]!;
      low |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        this.at = at;
        this.#low = low;
        this.#high = 0;
        return;
      }
    }
    if (at >= end) throw new DecodeError();
    const middle = bytes[at++]!;
    low |= middle << 28;
    let high = (middle & 0x7f) >> 4;
    let last = middle;
    for (let shift = 3; last >= 0x80; shift += 7) {
      if (shift > 31 || at >= end) throw new DecodeError();
      last = bytes[at++]!;
      // The tenth byte can hold only one bit of a 64-bit value.
      if (shift === 31 && last > 1) throw new DecodeError();
      high |= (last & 0x7f) << shift;
    }
    this.at = at;
    this.#low = low;
    this.#high = high;
  }
}

/** Removes `readonly` from a message type, for use during decoding. */
export type Mutable<T> = { -readonly [K in keyof T]: T[K] };
