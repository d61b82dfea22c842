/**
 * The fields of each message, from the table that scripts/api-types.ts generates. A row is parsed at its
 * first use.
 */
import { noBytes } from "../lib/bytes.ts";
import { fieldsByMessage } from "./gen/fields.ts";
import type { Reader } from "./protowire-read.ts";

export interface Field {
  readonly number: number;
  /** The position in `MessageType.fields`. */
  readonly index: number;
  /** The name in the .proto file, and the one in the generated code. */
  readonly name: string;
  readonly localName: string;
  /**
   * A key of `scalars`, or the name of a message. For a map, whose keys are strings, the type of the values.
   */
  readonly type: string;
  /** Undefined for a field whose zero value is not encoded. */
  readonly label: "list" | "map" | "oneof" | "optional" | undefined;
  /** The name of the field's oneof in the generated code. */
  readonly oneof: string | undefined;
  readonly isMessage: boolean;
  readonly isInteger: boolean;
  /** The zero value of the type; undefined for a message. */
  readonly zero: unknown;
}

export interface MessageType {
  readonly typeName: string;
  /** In the order of their numbers. */
  readonly fields: readonly Field[];
  readonly byNumber: Readonly<Record<number, Field>>;
}

interface ValueType {
  /** The accepted values, as an error message names them. */
  readonly expected: string;
  accepts(value: unknown): boolean;
}

const typeOf = (expected: string, ...types: string[]): ValueType => ({
  expected,
  accepts: (value) => types.includes(typeof value),
});
const anyNumber = typeOf("a number", "number");
const anyInteger = typeOf("a bigint", "bigint", "number", "string");
const anyBytes: ValueType = { expected: "a Uint8Array", accepts: ArrayBuffer.isView };
export const anyMessage = typeOf("an object", "object");

/** An enum is an int32. The API has no fixed-size or floating-point fields. */
export const scalars: Readonly<Record<string, ValueType & { zero: unknown; read(reader: Reader): unknown }>> =
  {
    bool: { ...typeOf("a boolean", "boolean"), zero: false, read: (reader) => reader.bool() },
    int32: { ...anyNumber, zero: 0, read: (reader) => reader.enum() | 0 },
    uint32: { ...anyNumber, zero: 0, read: (reader) => reader.enum() >>> 0 },
    int64: { ...anyInteger, zero: 0n, read: (reader) => reader.bigInt() },
    uint64: { ...anyInteger, zero: 0n, read: (reader) => reader.bigUint() },
    string: { ...typeOf("a string", "string"), zero: "", read: (reader) => reader.string() },
    bytes: { ...anyBytes, zero: noBytes, read: (reader) => reader.bytesField() },
  };

const parsed: Record<string, MessageType> = {};

export function messageType(name: string): MessageType {
  parsed[name] ??= parseRow(fieldsByMessage[name]!);
  return parsed[name];
}

function parseRow(row: string): MessageType {
  const [typeName, ...columns] = row.split(" ");
  const fields = columns.map((column, index) => {
    const [number, name, localName, type, label, oneof] = column.split(":");
    const isMessage = scalars[type!] === undefined;
    const isInteger = !isMessage && type !== "string" && type !== "bytes";
    const zero = scalars[type!]?.zero;
    return {
      number: Number(number),
      index,
      name,
      localName,
      type,
      label,
      oneof,
      isMessage,
      isInteger,
      zero,
    } as Field;
  });
  return {
    typeName: typeName!,
    fields,
    byNumber: Object.fromEntries(fields.map((field) => [field.number, field])),
  };
}
