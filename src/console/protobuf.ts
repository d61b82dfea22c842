/** Reads protobuf messages without a schema. Bytes are binary strings, as everywhere in the console. */
import { displayKey, textOf } from "./bytes.ts";

/** A number of any wire type, or the bytes of a length-delimited field. */
export type WireValue = bigint | string;

export interface WireField {
  readonly number: number;
  readonly value: WireValue;
  /** The size in bytes of a fixed-width number. */
  readonly width?: 4 | 8;
}

const fieldNumberMax = 2 ** 29 - 1;
const wireType = { varint: 0, fixed64: 1, lengthDelimited: 2, fixed32: 5 } as const;

/** Returns the fields in wire order, or undefined unless all of `bytes` is a well-formed message. */
export function readFields(bytes: string): WireField[] | undefined {
  const reader = new FieldReader(bytes);
  const fields: WireField[] = [];
  while (!reader.isAtEnd) {
    const field = reader.field();
    if (field === undefined) return undefined;
    fields.push(field);
  }
  return fields;
}

/** Each method returns undefined if the input is malformed or ends early. */
class FieldReader {
  readonly #bytes: string;
  #at = 0;

  constructor(bytes: string) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  field(): WireField | undefined {
    const tag = Number(this.#varint() ?? 0);
    const number = Math.floor(tag / 8);
    if (number < 1 || number > fieldNumberMax) return undefined;

    const type = tag % 8;
    if (type === wireType.fixed64) return this.#fixed(number, 8);
    if (type === wireType.fixed32) return this.#fixed(number, 4);

    let value: WireValue | undefined;
    if (type === wireType.varint) value = this.#varint();
    if (type === wireType.lengthDelimited) value = this.#take(this.#varint());
    return value === undefined ? undefined : { number, value };
  }

  #fixed(number: number, width: 4 | 8): WireField | undefined {
    const bytes = this.#take(width);
    return bytes === undefined ? undefined : { number, width, value: littleEndian(bytes) };
  }

  #varint(): bigint | undefined {
    let value = 0n;
    for (let shift = 0n; shift < 70n && !this.isAtEnd; shift += 7n) {
      const byte = this.#bytes.charCodeAt(this.#at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return undefined;
  }

  #take(length: bigint | number | undefined): string | undefined {
    const start = this.#at;
    if (length === undefined || length > this.#bytes.length - start) return undefined;

    this.#at += Number(length);
    return this.#bytes.slice(start, this.#at);
  }
}

const littleEndian = (bytes: string): bigint =>
  [...bytes].reduceRight((sum, byte) => (sum << 8n) | BigInt(byte.charCodeAt(0)), 0n);

/** Returns the last length-delimited field with that number; empty if there is none. */
export function bytesField(fields: readonly WireField[] | undefined, number: number): string {
  const value = fields?.findLast((field) => field.number === number)?.value;
  return typeof value === "string" ? value : "";
}

/** Deeper messages are shown as bytes, which bounds the stack and the indentation. */
const depthMax = 32;

/** Formats fields by number, one per line, in the layout of `protoc --decode_raw`. */
export function fieldTree(fields: readonly WireField[], depth = 0): string {
  const indent = "  ".repeat(depth);
  const lines = fields.map(({ number, value, width }) => {
    if (typeof value === "bigint") {
      const text = width ? `0x${value.toString(16).padStart(2 * width, "0")}` : BigInt.asIntN(64, value);
      return `${indent}${number}: ${text}\n`;
    }
    const nested = depth < depthMax && !isPlainText(value) ? readFields(value) : undefined;
    if (nested) return `${indent}${number} {\n${fieldTree(nested, depth + 1)}${indent}}\n`;
    return `${indent}${number}: "${displayKey(value).replaceAll('"', '\\"')}"\n`;
  });
  return lines.join("");
}

/**
 * Short texts are often well-formed messages by accident. A real message nearly always has a control
 * character.
 */
const isPlainText = (bytes: string): boolean => !/\p{Cc}/u.test(textOf(bytes) ?? "\0");
