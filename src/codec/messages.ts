/**
 * Table-driven codec (see message-table.ts) for all messages without a hand-written codec. The functions and
 * message shapes are interchangeable with those of the generated code's runtime library, except that unknown
 * fields are discarded. The encoding is byte-identical to protobuf-go's.
 */
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { Steps } from "../lib/steps.ts";
import {
  layoutOf,
  type MessageTable,
  type PlainInit,
  type PlainTable,
  plainTable,
  type TableField,
} from "./message-table.ts";
import { DecodeError, Reader } from "./protowire-read.ts";
import {
  bigVarintSize,
  checkFilled,
  encodeUtf8,
  varintSize,
  writeBigVarint,
  writeBytes,
  writeVarint,
} from "./protowire-write.ts";
import { isDefault, readScalar, scalarDefaults } from "./scalars.ts";

/** The type that `create` returns for a table. `MessageInit` is the type that it accepts. */
export type MessageOf<Table> =
  Table extends MessageTable<infer Desc extends DescMessage> ? MessageShape<Desc> : never;
export type MessageInit<Table> =
  Table extends MessageTable<infer Desc extends DescMessage> ? MessageInitShape<Desc> : never;

type Fields = Record<string, unknown>;
/** The value of a oneof: the name and value of the member that is set. */
interface OneofValue {
  readonly case: string | undefined;
  readonly value?: unknown;
}

const varint = 0;
const lengthDelimited = 2;

const wireTypeOf = ({ scalar, message }: TableField): number =>
  message !== undefined || scalar === "bytes" || scalar === "string" ? lengthDelimited : varint;

const defaultOf = ({ scalar }: TableField): unknown => (scalar === undefined ? 0 : scalarDefaults[scalar]);

/** Creates a message from `init`, with defaults for missing fields. */
export function create<Desc extends DescMessage>(
  table: MessageTable<Desc>,
  init?: MessageInitShape<Desc>,
): MessageShape<Desc> {
  return withDefaults(table, (init ?? {}) as Fields) as unknown as MessageShape<Desc>;
}

function withDefaults(table: MessageTable, init: Fields): Fields {
  const message: Fields = table.isPlain ? {} : { $typeName: table.typeName };
  for (const field of layoutOf(table).fields) {
    const { localName, oneof } = field;
    const inner = (value: unknown) => (field.message ? withDefaults(field.message, value as Fields) : value);
    if (oneof) {
      const initial = init[oneof.localName] as OneofValue | undefined;
      if (initial?.case === localName)
        message[oneof.localName] = { case: localName, value: inner(initial.value) };
      else message[oneof.localName] ??= { case: undefined };
    } else if (field.isRepeated) {
      message[localName] = ((init[localName] ?? []) as unknown[]).map(inner);
    } else if (init[localName] !== undefined) {
      message[localName] = inner(init[localName]);
    } else if (!field.hasPresence) {
      message[localName] = defaultOf(field);
    }
  }
  return message;
}

// ---- encoding ----

export function toBinary<Desc extends DescMessage>(
  table: MessageTable<Desc>,
  message: MessageShape<Desc>,
): Uint8Array<ArrayBuffer> {
  return encodeFields(table, message as unknown as Fields);
}

const chunkBytes = 64 * 1024;
const chunkElements = 512;

/**
 * Encodes a message with long repeated fields incrementally. The concatenated chunks equal `toBinary(table,
 * create(table, init))`.
 */
export function* toBinaryChunks<Desc extends DescMessage>(
  table: MessageTable<Desc>,
  init: MessageInitShape<Desc>,
): Steps<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  let pending: Fields = {};
  for (const field of layoutOf(table).fields) {
    const name = field.oneof?.localName ?? field.localName;
    const value = (init as Fields)[name];
    pending[name] = value;
    if (!field.isRepeated || isPacked(field) || value === undefined) continue;
    let batch: unknown[] = [];
    let bytes = 0;
    for (const element of value as unknown[]) {
      if (bytes >= chunkBytes || batch.length === chunkElements) {
        chunks.push(encodeFields(table, withDefaults(table, { ...pending, [name]: batch })));
        [pending, batch, bytes] = [{}, [], 0];
        yield;
      }
      batch.push(element);
      bytes += bodySize(field, field.message ? withDefaults(field.message, element as Fields) : element);
    }
    pending[name] = batch;
  }
  chunks.push(encodeFields(table, withDefaults(table, pending)));
  return chunks;
}

function encodeFields(table: MessageTable, message: Fields): Uint8Array<ArrayBuffer> {
  const buffer = new Uint8Array(sizeOf(table, message));
  checkFilled(buffer, write(table, message, buffer, 0));
  return buffer;
}

/** Returns the values to encode for a field; empty if the field is omitted. */
function valuesOf(field: TableField, message: Fields): readonly unknown[] {
  const { localName, oneof } = field;
  if (oneof) {
    const current = message[oneof.localName] as OneofValue;
    return current.case === localName ? [current.value] : [];
  }
  const value = message[localName];
  if (value === undefined) return [];
  if (field.isRepeated) return value as unknown[];
  return !field.hasPresence && isDefault(value) ? [] : [value];
}

/** Repeated numeric fields use packed encoding. */
const isPacked = (field: TableField): boolean => field.isRepeated && wireTypeOf(field) === varint;

function sizeOf(table: MessageTable, message: Fields): number {
  let size = 0;
  for (const field of layoutOf(table).fields) {
    const values = valuesOf(field, message);
    if (values.length === 0) continue;
    const tagSize = varintSize(field.number * 8);
    let bodies = 0;
    for (const value of values) {
      const body = bodySize(field, value);
      bodies += body;
      if (!isPacked(field)) size += tagSize + lengthSize(field, body) + body;
    }
    if (isPacked(field)) size += tagSize + varintSize(bodies) + bodies;
  }
  return size;
}

const lengthSize = (field: TableField, body: number): number =>
  wireTypeOf(field) === lengthDelimited ? varintSize(body) : 0;

function bodySize(field: TableField, value: unknown): number {
  if (field.message) return sizeOf(field.message, value as Fields);
  if (field.scalar === "bytes") return (value as Uint8Array).length;
  if (field.scalar === "string") return encodeUtf8(value as string).length;
  if (typeof value === "bigint") return bigVarintSize(value);
  return varintSize(Number(value));
}

function write(table: MessageTable, message: Fields, buffer: Uint8Array, start: number): number {
  let at = start;
  for (const field of layoutOf(table).fields) {
    const values = valuesOf(field, message);
    if (values.length === 0) continue;
    if (isPacked(field)) {
      const bodies = values.reduce((sum: number, value) => sum + bodySize(field, value), 0);
      at = writeVarint(buffer, at, field.number * 8 + lengthDelimited);
      at = writeVarint(buffer, at, bodies);
      for (const value of values) at = writeBody(field, value, buffer, at);
      continue;
    }
    for (const value of values) {
      at = writeVarint(buffer, at, field.number * 8 + wireTypeOf(field));
      if (wireTypeOf(field) === lengthDelimited) at = writeVarint(buffer, at, bodySize(field, value));
      at = writeBody(field, value, buffer, at);
    }
  }
  return at;
}

function writeBody(field: TableField, value: unknown, buffer: Uint8Array, at: number): number {
  if (field.message) return write(field.message, value as Fields, buffer, at);
  if (field.scalar === "bytes") return writeBytes(buffer, at, value as Uint8Array);
  if (field.scalar === "string") return writeBytes(buffer, at, encodeUtf8(value as string));
  if (typeof value === "bigint") return writeBigVarint(buffer, at, value);
  return writeVarint(buffer, at, Number(value));
}

// ---- decoding ----

/**
 * Decodes a message. Its `bytes` fields are views into the input.
 * @throws DecodeError if the input is malformed, or if a top-level repeated field has more than `elementsMax`
 *   elements.
 */
export function fromBinary<Desc extends DescMessage>(
  table: MessageTable<Desc>,
  bytes: Uint8Array,
  elementsMax?: number,
): MessageShape<Desc> {
  return decodeFields(table, bytes, elementsMax) as unknown as MessageShape<Desc>;
}

function decodeFields(table: MessageTable, bytes: Uint8Array, elementsMax?: number): Fields {
  const message = withDefaults(table, {});
  read(table, new Reader(bytes), message, elementsMax);
  return message;
}

function read(
  table: MessageTable,
  reader: Reader,
  into: Fields,
  elementsMax = Number.POSITIVE_INFINITY,
): void {
  const { byNumber } = layoutOf(table);
  while (reader.more()) {
    const tag = reader.tag();
    const field = byNumber.get(tag >>> 3);
    const wireType = tag & 7;
    if (field === undefined) reader.skip(tag);
    else if (wireType === wireTypeOf(field)) readField(field, reader, into, elementsMax);
    else if (wireType === lengthDelimited && isPacked(field)) {
      const outer = reader.enter();
      while (reader.more()) readField(field, reader, into, elementsMax);
      reader.leave(outer);
    } else reader.skip(tag);
  }
}

/**
 * Reads one field value into `into`. Multiple occurrences of a message field are merged, as protobuf
 * specifies.
 */
function readField(field: TableField, reader: Reader, into: Fields, elementsMax: number): void {
  const { localName, oneof } = field;
  if (field.isRepeated) {
    const count = (into[localName] as unknown[]).push(readValue(field, reader, undefined));
    if (count > elementsMax) throw new DecodeError(`${field.name} has more than ${elementsMax} elements`);
  } else if (oneof) {
    const current = into[oneof.localName] as OneofValue;
    const previous = current.case === localName ? current.value : undefined;
    into[oneof.localName] = { case: localName, value: readValue(field, reader, previous) };
  } else {
    into[localName] = readValue(field, reader, into[localName]);
  }
}

function readValue({ message, scalar }: TableField, reader: Reader, previous: unknown): unknown {
  if (message) {
    const value = (previous as Fields | undefined) ?? withDefaults(message, {});
    const outer = reader.enter();
    read(message, reader, value);
    reader.leave(outer);
    return value;
  }
  return scalar === undefined ? reader.enum() : readScalar(reader, scalar);
}

// ---- plain messages ----

/** Encodes a plain object that uses the field names of the .proto file. */
export function encode<T>(table: PlainTable<T>, message: PlainInit<T>): Uint8Array {
  return encodeFields(plainTable(table), message as Fields);
}

/**
 * Decodes a message into a plain object that uses the field names of the .proto file. Absent message fields
 * and oneof members are undefined. `bytes` fields are views into the input.
 * @throws DecodeError if the input is malformed.
 */
export function decode<T>(table: PlainTable<T>, bytes: Uint8Array): T {
  return decodeFields(plainTable(table), bytes) as T;
}
