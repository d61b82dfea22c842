/** Reads protobuf messages without a schema. Bytes are binary strings, as everywhere in the console. */
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { fromBinaryKey } from "../lib/binary-key.ts";
import { displayKey, textOf } from "./bytes.ts";

/** A number of any wire type, or the bytes of a length-delimited field. */
export type WireValue = bigint | string;

export interface WireField {
  readonly number: number;
  readonly value: WireValue;
  /** The size in bytes of a fixed-width number. */
  readonly width?: 4 | 8;
}

/** Returns the fields in wire order, or undefined unless all of `bytes` is a well-formed message. */
export function readFields(bytes: string): WireField[] | undefined {
  const reader = new BinaryReader(fromBinaryKey(bytes));
  const fields: WireField[] = [];
  try {
    while (reader.pos < reader.len) fields.push(readField(reader, bytes));
    return fields;
  } catch {
    return undefined;
  }
}

/** @throws Error if the field is malformed, or is a group. */
function readField(reader: BinaryReader, bytes: string): WireField {
  const [number, type] = reader.tag();
  if (type === WireType.Varint) return { number, value: BigInt(reader.uint64()) };
  if (type === WireType.Bit64) return { number, width: 8, value: BigInt(reader.fixed64()) };
  if (type === WireType.Bit32) return { number, width: 4, value: BigInt(reader.fixed32()) };
  if (type !== WireType.LengthDelimited) throw new Error("a group");

  const { length } = reader.bytes();
  return { number, value: bytes.slice(reader.pos - length, reader.pos) };
}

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
