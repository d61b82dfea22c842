/**
 * Encodes and decodes the messages that have no hand-written codec, in the shapes that `@bufbuild/protobuf`
 * generates. Only `schemaOf` loads that library, whose descriptors block the event loop for 40 ms and take
 * 4 MiB. Its decoder also ignores a known field's wire type and the end of a nested message, so it could read
 * a crafted log entry differently from an etcd member.
 */
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { finish, type Steps } from "../lib/steps.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { FieldWriter } from "./field-writer.ts";
import type { PlainMessages } from "./gen/plain.ts";
// biome-ignore lint/correctness/useImportExtensions: the rule mistakes the declaration file for the module.
import { loadOtherSchemas, loadSchemas } from "./load-schemas.cjs";
import { anyMessage, type Field, messageType, scalars } from "./message-fields.ts";
import { forEachValue, readPlain } from "./plain-reader.ts";
import { DecodeError, Reader } from "./protowire-read.ts";
import type { NameOf, PlainInit, PlainName } from "./services.ts";

type Library = ReturnType<typeof loadSchemas>;
/** `Member` is the only message name that two packages share. It means the one in etcd's main API. */
type Exports = Library["schemas"] & Omit<ReturnType<typeof loadOtherSchemas>["otherSchemas"], "MemberSchema">;
type Schemas = {
  [Key in keyof Exports as Key extends `${infer Name}Schema`
    ? Exports[Key] extends DescMessage
      ? Name
      : never
    : never]: Extract<Exports[Key], DescMessage>;
};

export type MessageName = keyof Schemas;
/** A decoded message, as the generated code types it. */
export type MessageOf<Name extends MessageName> = MessageShape<Schemas[Name]>;
/** The input for encoding a message. All fields are optional. */
export type MessageInit<Name extends MessageName> = MessageInitShape<Schemas[Name]>;

type Fields = Record<string, unknown>;

let loaded: Library | undefined;

export function loadLibrary(): Library {
  loaded ??= loadSchemas();
  return loaded;
}

let descriptors: Partial<Exports> | undefined;

export function schemaOf(name: MessageName): DescMessage {
  const key = `${name}Schema` as const;
  descriptors ??= loadLibrary().schemas;
  if (descriptors[key] === undefined)
    descriptors = { ...loadOtherSchemas().otherSchemas, ...loadLibrary().schemas };
  return descriptors[key]!;
}

/** Creates a message from `init`, with defaults for missing fields. */
export const create = <Name extends MessageName>(name: Name, init: MessageInit<Name>): MessageOf<Name> =>
  fromBinary(name, toBinary(name, init));

/** Encodes a message. The bytes equal protobuf-go's. */
export const toBinary = <Name extends MessageName>(
  name: Name,
  init: MessageInit<Name>,
): Uint8Array<ArrayBuffer> => encodeFields(name, init as Fields);

function encodeFields(name: string, source: Fields, memberOf = generatedMember): Uint8Array<ArrayBuffer> {
  const writer = new FieldWriter();
  writeFields(writer, name, source, memberOf);
  return writer.flat() ?? finish(writer.finish());
}

/** Returns the value of a field in a message of the generated code's shape. */
function generatedMember({ localName, oneof }: Field, message: Fields): unknown {
  if (oneof === undefined) return message[localName];
  const selected = message[oneof] as { case?: string; value?: unknown } | undefined;
  return selected?.case === localName ? selected.value : undefined;
}

/** Returns the value of a field in a message of some shape. */
type MemberOf = typeof generatedMember;

function writeFields(writer: FieldWriter, name: string, source: Fields, memberOf: MemberOf): void {
  for (const field of messageType(name).fields) {
    const value = memberOf(field, source);
    if (value === undefined || value === null) continue;

    const isOmittedDefault = field.label === undefined && value === field.zero;
    if (isOmittedDefault) continue;

    checkType(name, field, value);
    if (field.label === "map") writeMap(writer, field, value as Fields, memberOf);
    else if (field.label === "list") writeList(writer, field, value as unknown[], memberOf);
    else writeValue(writer, field, value, memberOf);
  }
}

/** Each entry is a message with the key as field 1 and the value as field 2. */
function writeMap(writer: FieldWriter, field: Field, map: Fields, memberOf: MemberOf): void {
  for (const [key, item] of Object.entries(map)) {
    writer.begin(field.number);
    writer.bytes(1, encodeUtf8(key));
    writer.bytes(2, encodeFields(field.type, item as Fields, memberOf));
    writer.end();
  }
}

function writeList(writer: FieldWriter, field: Field, items: unknown[], memberOf: MemberOf): void {
  if (field.isInteger) {
    const integers = items.map((item) => integerOf(field.type, item));
    if (integers.length > 0) writer.packed(field.number, integers);
    return;
  }

  for (const item of items) writeValue(writer, field, item, memberOf);
}

function writeValue(writer: FieldWriter, field: Field, value: unknown, memberOf: MemberOf): void {
  if (field.isMessage) {
    writer.begin(field.number);
    writeFields(writer, field.type, value as Fields, memberOf);
    writer.end();
  } else {
    writeScalar(writer, field, value);
  }
}

/**
 * The client's callers may be untyped. A string would become zero bytes, and a `range_end` of one zero byte
 * means all keys.
 */
function checkType(name: string, field: Field, value: unknown): void {
  const { expected, accepts } = scalars[field.type] ?? anyMessage;
  const isList = field.label === "list";
  const isValid = isList ? Array.isArray(value) && value.every(accepts) : accepts(value);
  if (isValid) return;

  const description = isList ? `an array, each item ${expected}` : expected;
  throw new TypeError(`${name}.${field.name} must be ${description}`);
}

function writeScalar(writer: FieldWriter, { number, type, label, isInteger }: Field, value: unknown): void {
  // proto3 omits a default value, unless the field's presence has a meaning.
  const keepsDefault = label !== undefined;
  if (isInteger) {
    const integer = integerOf(type, value);
    if (integer !== 0n || keepsDefault) writer.varint(number, integer);
  } else {
    const bytes = type === "string" ? encodeUtf8(value as string) : (value as Uint8Array);
    if (bytes.length > 0 || keepsDefault) writer.bytes(number, bytes);
  }
}

/** Truncates as a conversion does in Go. */
function integerOf(type: string, value: unknown): bigint {
  if (type === "bool") return value ? 1n : 0n;
  if (type === "uint32") return BigInt((value as number) >>> 0);

  const signed = type === "int32" ? (value as number) | 0 : (value as bigint);
  return BigInt.asUintN(64, BigInt(signed));
}

const chunkBytes = 64 * 1024;
/** Encoding a value costs about as much as copying this many bytes. */
const valueCostBytes = 64;

/**
 * Like `toBinary`, in steps, for a message with long repeated fields. The result is the concatenation of the
 * chunks. `meter` receives the size of each.
 */
export function* toBinaryChunks<Name extends MessageName>(
  name: Name,
  init: MessageInit<Name>,
  meter?: (bytes: number) => void,
): Steps<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  const addChunk = (fields: Fields) => {
    const chunk = encodeFields(name, fields);
    chunks.push(chunk);
    meter?.(chunk.length);
  };

  let pending: Fields = {};
  let cost = 0;
  for (const field of messageType(name).fields) {
    const localName = field.oneof ?? field.localName;
    const value = (init as Fields)[localName];
    if (!Array.isArray(value)) {
      pending[localName] = value;
      continue;
    }

    let batch: unknown[] = [];
    for (const element of value) {
      if (cost >= chunkBytes) {
        addChunk({ ...pending, [localName]: batch });
        pending = {};
        batch = [];
        cost = 0;
        yield;
      }
      batch.push(element);
      cost += costOf(element);
    }
    pending[localName] = batch;
  }

  addChunk(pending);
  return chunks;
}

function costOf(value: unknown): number {
  if (value instanceof Uint8Array || typeof value === "string") return valueCostBytes + value.length;
  const members = typeof value === "object" && value !== null ? Object.values(value) : [];
  return members.reduce((sum: number, member) => sum + costOf(member), valueCostBytes);
}

/**
 * Decodes a message as protobuf-go does, and discards its unknown fields.
 * @throws DecodeError if the input is malformed, or if a field occurs more than `elementsMax` times.
 */
export function fromBinary<Name extends MessageName>(
  name: Name,
  bytes: Uint8Array,
  elementsMax = Number.POSITIVE_INFINITY,
): MessageOf<Name> {
  const counts = new Map<Field, number>();
  // The message may outlive the buffer that it arrived in.
  const reader = new Reader(new Uint8Array(bytes));
  return readFields(reader, name, emptyMessage(name), (field) => {
    const count = (counts.get(field) ?? 0) + 1;
    if (count > elementsMax) throw new DecodeError(`${field.name} has more than ${elementsMax} elements`);
    counts.set(field, count);
  }) as MessageOf<Name>;
}

function emptyMessage(name: string): Fields {
  const { typeName, fields } = messageType(name);
  const message: Fields = { $typeName: typeName };
  for (const { localName, type, label, oneof, isMessage } of fields) {
    if (oneof !== undefined) message[oneof] = { case: undefined };
    else if (label === "list") message[localName] = [];
    else if (label === "map") message[localName] = {};
    else if (label === undefined && !isMessage) message[localName] = scalars[type]!.zero;
  }
  return message;
}

/** Merges the reader's fields into `message`. */
function readFields(reader: Reader, name: string, message: Fields, count: (field: Field) => void): Fields {
  forEachValue(reader, messageType(name).byNumber, (field) => readValue(reader, field, message, count));
  return message;
}

function readValue(reader: Reader, field: Field, message: Fields, count: (field: Field) => void): void {
  const { localName, type, label, oneof } = field;
  count(field);

  let value: unknown;
  if (field.isMessage) {
    // A single message that occurs twice is merged.
    const earlier = label === "list" ? undefined : (generatedMember(field, message) as Fields | undefined);
    const outer = reader.enter();
    value = readFields(reader, type, earlier ?? emptyMessage(type), count);
    reader.leave(outer);
  } else {
    value = scalars[type]!.read(reader);
  }

  if (label === "list") (message[localName] as unknown[]).push(value);
  else if (oneof === undefined) message[localName] = value;
  else message[oneof] = { case: localName, value };
}

// ---- plain messages ----

const plainMember: MemberOf = (field, plain) => plain[field.name];

/** Encodes a plain object that uses the field names of the .proto file. */
export function encode<Name extends PlainName>(
  name: Name,
  message: PlainInit<PlainMessages[Name]>,
): Uint8Array;
export function encode<T>(name: NameOf<T>, message: PlainInit<T>): Uint8Array;
export function encode(name: PlainName, message: unknown): Uint8Array {
  return encodeFields(name, message as Fields, plainMember);
}

/**
 * Decodes a message into a plain object that uses the field names of the .proto file. Absent message fields
 * and oneof members are undefined.
 * @throws DecodeError if the input is malformed.
 */
export function decode<T>(name: NameOf<T>, bytes: Uint8Array): T;
export function decode<Name extends PlainName>(name: Name, bytes: Uint8Array): PlainMessages[Name];
export function decode(name: PlainName, bytes: Uint8Array): unknown {
  // The message may outlive the buffer that it arrived in.
  return readPlain(new Reader(new Uint8Array(bytes)), name);
}

/** Like `decode`, for a server's response, which can be large. `bytes` fields are views into the input. */
export function decodeResponse<T>(name: NameOf<T>, bytes: Uint8Array): T {
  return readPlain(new Reader(bytes), name) as T;
}
