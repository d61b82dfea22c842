/** Decodes messages into plain objects, in one pass. Every client reads its responses with it. */
import { noBytes } from "../lib/bytes.ts";
import type { KeyValue, RangeResponse, ResponseHeader } from "./gen/plain.ts";
import { type Field, messageType, scalars } from "./message-fields.ts";
import type { Mutable, Reader } from "./protowire-read.ts";

type Fields = Record<string, unknown>;

/**
 * Reads the rest of the reader's current message as protobuf-go does, without its maps and unknown fields.
 * `bytes` fields are views into the input.
 * @param earlier An earlier occurrence of the same field. It is merged into the result, and may be modified.
 * @throws DecodeError if the input is malformed.
 */
export function readPlain(reader: Reader, name: string, earlier?: unknown): unknown {
  // The messages of a read avoid the table's lookups.
  if (name === "RangeResponse") return readRange(reader, earlier as RangeResponse | undefined);
  if (name === "KeyValue") return readKeyValue(reader, earlier as KeyValue | undefined);
  if (name === "ResponseHeader") return readHeader(reader, earlier as ResponseHeader | undefined);

  return readByTable(reader, name, earlier as Fields | undefined);
}

function readByTable(reader: Reader, name: string, earlier: Fields | undefined): Fields {
  const { fields, byNumber } = messageType(name);
  const values = fields.map((field) => earlier?.[field.name] ?? defaultOf(field));

  forEachValue(reader, byNumber, (field) => {
    const earlier = values[field.index];
    if (field.label === "list") {
      (earlier as unknown[]).push(readValue(reader, field));
    } else {
      if (field.oneof !== undefined) clearOneof(field.oneof, fields, values);
      values[field.index] = readValue(reader, field, earlier);
    }
  });

  // The properties are in the order of the field numbers, which shows when a message is printed.
  const message: Fields = {};
  for (const { name, index } of fields) {
    if (values[index] !== undefined) message[name] = values[index];
  }
  return message;
}

function defaultOf({ label, zero }: Field): unknown {
  if (label === "list") return [];
  return label === undefined ? zero : undefined;
}

/**
 * Calls `read` with the reader at each value in the rest of its current message. Like protobuf-go, it skips a
 * known field that has the wrong wire type. It also skips maps.
 */
export function forEachValue(
  reader: Reader,
  byNumber: Readonly<Record<number, Field>>,
  read: (field: Field) => void,
): void {
  while (reader.more()) {
    const tag = reader.tag();
    const field = byNumber[tag >>> 3];
    if (field === undefined || field.label === "map") {
      reader.skip(tag);
      continue;
    }

    const wireType = tag & 7;
    const expectedWireType = field.isInteger ? 0 : 2;
    const isPacked = field.isInteger && field.label === "list" && wireType === 2;
    if (isPacked) readPacked(reader, field, read);
    else if (wireType === expectedWireType) read(field);
    else reader.skip(tag);
  }
}

function readPacked(reader: Reader, field: Field, read: (field: Field) => void): void {
  const outer = reader.enter();
  while (reader.more()) read(field);
  reader.leave(outer);
}

function clearOneof(oneof: string, fields: readonly Field[], values: unknown[]): void {
  for (const field of fields) {
    if (field.oneof === oneof) values[field.index] = undefined;
  }
}

function readValue(reader: Reader, { type, isMessage }: Field, earlier?: unknown): unknown {
  if (!isMessage) return scalars[type]!.read(reader);

  const outer = reader.enter();
  const message = readPlain(reader, type, earlier);
  reader.leave(outer);
  return message;
}

function readRange(reader: Reader, earlier: RangeResponse | undefined): Partial<RangeResponse> {
  let header = earlier?.header;
  const kvs = (earlier?.kvs ?? []) as KeyValue[];
  let more = earlier?.more ?? false;
  let count = earlier?.count ?? 0n;

  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) {
      const outer = reader.enter();
      header = readHeader(reader, header);
      reader.leave(outer);
    } else if (tag === 0x12) {
      const outer = reader.enter();
      kvs.push(readKeyValue(reader, undefined));
      reader.leave(outer);
    } else if (tag === 0x18) {
      more = reader.bool();
    } else if (tag === 0x20) {
      count = reader.bigInt();
    } else {
      reader.skip(tag);
    }
  }
  return header === undefined ? { kvs, more, count } : { header, kvs, more, count };
}

function readKeyValue(reader: Reader, earlier: KeyValue | undefined): KeyValue {
  const kv: Mutable<KeyValue> = earlier ?? {
    key: noBytes,
    create_revision: 0n,
    mod_revision: 0n,
    version: 0n,
    value: noBytes,
    lease: 0n,
  };

  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) kv.key = reader.bytesField();
    else if (tag === 0x10) kv.create_revision = reader.bigInt();
    else if (tag === 0x18) kv.mod_revision = reader.bigInt();
    else if (tag === 0x20) kv.version = reader.bigInt();
    else if (tag === 0x2a) kv.value = reader.bytesField();
    else if (tag === 0x30) kv.lease = reader.bigInt();
    else reader.skip(tag);
  }
  return kv;
}

function readHeader(reader: Reader, earlier: ResponseHeader | undefined): ResponseHeader {
  const header: Mutable<ResponseHeader> = earlier ?? {
    cluster_id: 0n,
    member_id: 0n,
    revision: 0n,
    raft_term: 0n,
  };

  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) header.cluster_id = reader.bigUint();
    else if (tag === 0x10) header.member_id = reader.bigUint();
    else if (tag === 0x18) header.revision = reader.bigInt();
    else if (tag === 0x20) header.raft_term = reader.bigUint();
    else reader.skip(tag);
  }
  return header;
}
