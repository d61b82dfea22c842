/**
 * Encodes and decodes the messages that have no hand-written codec, with `@bufbuild/protobuf`. Callers name a message as its
 * .proto file does and import no descriptor, so the library is loaded at the first call rather than at startup.
 */
import type { DescField, DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { finish, type Steps } from "../lib/steps.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { FieldWriter } from "./field-writer.ts";
import type { PlainMessages } from "./gen/plain.ts";
import { loadOtherSchemas, loadSchemas } from "./load-schemas.cjs";
import { DecodeError, messageDepthLimit, Reader } from "./protowire-read.ts";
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
  loadLibrary().create(schemaOf(name), init as Fields) as MessageOf<Name>;

/** Encodes a message. The bytes equal protobuf-go's. */
export const toBinary = <Name extends MessageName>(
  name: Name,
  init: MessageInit<Name>,
): Uint8Array<ArrayBuffer> => encodeFields(schemaOf(name), init as Fields);

function encodeFields(
  desc: DescMessage,
  source: Fields,
  memberOf = generatedMember,
): Uint8Array<ArrayBuffer> {
  const { create, toBinary } = loadLibrary();
  return toBinary(desc, create(desc, initOf(desc, source, memberOf)));
}

/** Returns the value of a field in a message of the generated code's shape. */
function generatedMember({ localName, oneof }: DescField, message: Fields): unknown {
  if (oneof === undefined) return message[localName];
  const selected = message[oneof.localName] as { case?: string; value?: unknown } | undefined;
  return selected?.case === localName ? selected.value : undefined;
}

/** Copies `source` into the generated code's shape. Integers are truncated as in a Go conversion, where the library would throw. */
function initOf(desc: DescMessage, source: Fields, memberOf: typeof generatedMember): Fields {
  const { INT64, UINT32, UINT64 } = loadLibrary().ScalarType;
  const init: Fields = {};
  for (const field of desc.fields) {
    const member = memberOf(field, source);
    if (member === undefined) continue;
    const convert = (item: unknown) => {
      if (field.message && field.fieldKind !== "map") return initOf(field.message, item as Fields, memberOf);
      if (field.scalar === INT64) return BigInt.asIntN(64, BigInt(item as bigint));
      if (field.scalar === UINT64) return BigInt.asUintN(64, BigInt(item as bigint));
      return field.scalar === UINT32 ? (item as number) >>> 0 : item;
    };
    const value = field.fieldKind === "list" ? (member as unknown[]).map(convert) : convert(member);
    if (field.oneof) init[field.oneof.localName] = { case: field.localName, value };
    else init[field.localName] = value;
  }
  return init;
}

const chunkBytes = 64 * 1024;
/** Encoding a value costs about as much as copying this many bytes. */
const valueCostBytes = 64;

/** Like `toBinary`, in steps, for a message with long repeated fields. The result is the concatenation of the chunks. */
export function* toBinaryChunks<Name extends MessageName>(
  name: Name,
  init: MessageInit<Name>,
): Steps<Uint8Array[]> {
  const desc = schemaOf(name);
  const chunks: Uint8Array[] = [];
  let pending: Fields = {};
  let cost = 0;
  for (const { localName } of desc.members) {
    const value = (init as Fields)[localName];
    let batch: unknown[] = [];
    for (const element of Array.isArray(value) ? value : []) {
      if (cost >= chunkBytes) {
        chunks.push(encodeFields(desc, { ...pending, [localName]: batch }));
        [pending, batch, cost] = [{}, [], 0];
        yield;
      }
      batch.push(element);
      cost += costOf(element);
    }
    pending[localName] = Array.isArray(value) ? batch : value;
  }
  chunks.push(encodeFields(desc, pending));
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
  const desc = schemaOf(name);
  const counts = new Map<DescField, number>();
  const writer = new FieldWriter();
  copyKnownFields(desc, new Reader(bytes), writer, (field) => {
    const count = (counts.get(field) ?? 0) + 1;
    if (count > elementsMax) throw new DecodeError(`${field.name} has more than ${elementsMax} elements`);
    counts.set(field, count);
  });
  return decodeFields(desc, finish(writer.finish())) as MessageOf<Name>;
}

/**
 * Validates a message and copies the fields that protobuf-go would read. The library ignores a known field's wire type and the
 * end of a nested message, so it could decode a crafted log entry differently from an etcd member.
 */
function copyKnownFields(
  desc: DescMessage,
  reader: Reader,
  writer: FieldWriter,
  count: (field: DescField) => void,
): void {
  const { BYTES, STRING } = loadLibrary().ScalarType;
  while (reader.more()) {
    const tag = reader.tag();
    const field = desc.fields.find(({ number }) => number === tag >>> 3);
    // The API has no fixed-size or floating-point fields.
    const isInteger = field?.message === undefined && field?.scalar !== BYTES && field?.scalar !== STRING;
    const isPacked = isInteger && field?.fieldKind === "list" && (tag & 7) === 2;
    if (
      field === undefined ||
      field.fieldKind === "map" ||
      !(isPacked || (tag & 7) === (isInteger ? 0 : 2))
    ) {
      reader.skip(tag);
    } else if (isPacked) {
      const outer = reader.enter();
      for (; reader.more(); count(field)) writer.varint(field.number, reader.bigUint());
      reader.leave(outer);
    } else if (field.message) {
      count(field);
      const outer = reader.enter();
      writer.begin(field.number);
      copyKnownFields(field.message, reader, writer, count);
      writer.end();
      reader.leave(outer);
    } else {
      count(field);
      if (isInteger) writer.varint(field.number, reader.bigUint());
      else
        writer.bytes(
          field.number,
          field.scalar === STRING ? encodeUtf8(reader.string()) : reader.bytesField(),
        );
    }
  }
}

function decodeFields(desc: DescMessage, bytes: Uint8Array): Fields {
  const { fromBinary } = loadLibrary();
  try {
    return fromBinary(desc, bytes, { readUnknownFields: false, recursionLimit: messageDepthLimit + 1 });
  } catch {
    throw new DecodeError();
  }
}

// ---- plain messages ----

/** Encodes a plain object that uses the field names of the .proto file. */
export function encode<Name extends PlainName>(
  name: Name,
  message: PlainInit<PlainMessages[Name]>,
): Uint8Array;
export function encode<T>(name: NameOf<T>, message: PlainInit<T>): Uint8Array;
export function encode(name: PlainName, message: unknown): Uint8Array {
  return encodeFields(schemaOf(name), message as Fields, (field, plain) => plain[field.name]);
}

/**
 * Decodes a message into a plain object that uses the field names of the .proto file. Absent message fields
 * and oneof members are undefined.
 * @throws DecodeError if the input is malformed.
 */
export function decode<T>(name: NameOf<T>, bytes: Uint8Array): T;
export function decode<Name extends PlainName>(name: Name, bytes: Uint8Array): PlainMessages[Name];
export function decode(name: PlainName, bytes: Uint8Array): unknown {
  return toPlain(schemaOf(name), fromBinary(name, bytes));
}

/** Like `decode`, for a server's response, which can be large and needs no validating copy. `bytes` fields are views into the input. */
export function decodeResponse<T>(name: NameOf<T>, bytes: Uint8Array): T {
  const desc = schemaOf(name);
  return toPlain(desc, decodeFields(desc, bytes)) as T;
}

function toPlain(desc: DescMessage, message: Fields): Fields {
  const plain: Fields = {};
  for (const field of desc.fields) {
    const { name, fieldKind, message: inner } = field;
    const value = generatedMember(field, message);
    if (value === undefined || fieldKind === "map") continue;
    if (inner === undefined) plain[name] = value;
    else if (fieldKind === "list") plain[name] = (value as Fields[]).map((item) => toPlain(inner, item));
    else plain[name] = toPlain(inner, value as Fields);
  }
  return plain;
}
