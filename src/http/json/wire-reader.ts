/**
 * Reads the fields of a protobuf message that is split over several arrays, without joining them. The server encoded the
 * message, so malformed input is a bug.
 */
import { assert } from "../../lib/assert.ts";
import { concatBytes } from "../../lib/bytes.ts";

/** Protobuf wire types. */
const varintType = 0;
const lengthDelimitedType = 2;

const empty = new Uint8Array(0);

export class WireReader {
  readonly #parts: readonly Uint8Array[];
  #nextPart = 0;
  #bytes: Uint8Array = empty;
  #at = 0;
  /** The low and high 32 bits of the last varint. */
  #low = 0;
  #high = 0;

  fieldNumber = 0;
  /** The value of a length-delimited field, as views into the parts. */
  parts: readonly Uint8Array[] = [];

  constructor(parts: readonly Uint8Array[]) {
    this.#parts = parts;
  }

  /** Advances to the next field. Returns false at the end of the message. */
  next(): boolean {
    while (this.#parts[this.#nextPart]?.length === 0) this.#nextPart++;
    if (this.#at === this.#bytes.length) {
      if (this.#nextPart === this.#parts.length) return false;
      this.#advance();
    }
    this.#varint();
    const type = this.#low & 7;
    this.fieldNumber = this.#low >>> 3;
    if (type === varintType) this.#varint();
    else {
      assert(type === lengthDelimitedType, "expected a varint or length-delimited field");
      this.#varint();
      this.parts = this.#take(this.#low);
      this.#high = 0;
    }
    return true;
  }

  /** The value of a length-delimited field in one array. */
  get bytes(): Uint8Array {
    return concatBytes(this.parts);
  }

  /** Whether the value is 0, false, or empty. */
  get isZero(): boolean {
    return this.#low === 0 && this.#high === 0;
  }

  /** The value as an unsigned integer. */
  get varint(): bigint {
    return (BigInt(this.#high >>> 0) << 32n) | BigInt(this.#low >>> 0);
  }

  /** The value as a signed 64-bit integer in decimal. */
  get signedText(): string {
    if (this.#high >= 0 && this.#high < 0x20_0000) {
      return String(this.#high * 0x1_0000_0000 + (this.#low >>> 0));
    }
    return String(BigInt.asIntN(64, this.varint));
  }

  #varint(): void {
    let low = 0;
    let high = 0;
    for (let shift = 0; ; shift += 7) {
      if (this.#at === this.#bytes.length) this.#advance();
      const byte = this.#bytes[this.#at++]!;
      const bits = byte & 0x7f;
      if (shift < 28) low |= bits << shift;
      else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else high |= bits << (shift - 32);
      if (byte < 0x80) break;
      assert(shift < 63, "varint is longer than 10 bytes");
    }
    this.#low = low;
    this.#high = high;
  }

  #take(count: number): Uint8Array[] {
    const views: Uint8Array[] = [];
    for (let left = count; left > 0; ) {
      if (this.#at === this.#bytes.length) this.#advance();
      const view = this.#bytes.subarray(this.#at, this.#at + left);
      views.push(view);
      this.#at += view.length;
      left -= view.length;
    }
    return views;
  }

  /** Moves to the next part that is not empty. */
  #advance(): void {
    do {
      const part = this.#parts[this.#nextPart++];
      assert(part !== undefined, "a response is truncated");
      this.#bytes = part;
    } while (this.#bytes.length === 0);
    this.#at = 0;
  }
}
