/** mvccpb.KeyValue. */

import { writeBinaryKey } from "../lib/binary-key.ts";
import { noBytes } from "../lib/bytes.ts";
import type { LeaseId } from "../lib/ids.ts";
import type { KeyValue } from "./kv.ts";
import { Reader } from "./protowire-read.ts";
import {
  bigFieldSize,
  bytesFieldSize,
  checkFilled,
  lengthFieldSize,
  numberFieldSize,
  writeBigField,
  writeBytesField,
  writeLength,
  writeNumberField,
} from "./protowire-write.ts";

/** Encoded size in bytes, excluding the tag and length prefix. */
export function keyValueSize(kv: KeyValue): number {
  return bytesFieldSize(kv.key) + bytesFieldSize(kv.value) + numbersSize(kv);
}

/** Like `keyValueSize`, but needs only the lengths of the key and value. */
export function keyValueSizeFromLengths(
  kv: Omit<KeyValue, "key" | "value"> & { readonly keyBytes: number; readonly valueBytes: number },
): number {
  const key = kv.keyBytes === 0 ? 0 : lengthFieldSize(kv.keyBytes);
  const value = kv.valueBytes === 0 ? 0 : lengthFieldSize(kv.valueBytes);
  return key + value + numbersSize(kv);
}

function numbersSize(kv: Omit<KeyValue, "key" | "value">): number {
  return (
    numberFieldSize(kv.createRevision) +
    numberFieldSize(kv.modRevision) +
    numberFieldSize(kv.version) +
    bigFieldSize(kv.lease)
  );
}

function writeKeyValue(buffer: Uint8Array, at: number, kv: KeyValue): number {
  at = writeBytesField(buffer, writeKeyValueHead(buffer, at, kv), 0x2a, kv.value);
  return writeBigField(buffer, at, 0x30, kv.lease);
}

/** Present if the store holds a version as the fields of a KeyValue, which then need only be copied. */
export interface WireForm {
  /** The length of the value. Unlike `value.length`, it copies nothing. */
  readonly valueBytes?: number;
  keyValueSize?(hasValue: boolean): number;
  /** Returns the offset after the KeyValue. */
  writeKeyValue?(buffer: Uint8Array, at: number, hasValue: boolean): number;
}

export function hasWireForm(version: WireForm): version is Required<WireForm> {
  return version.writeKeyValue !== undefined;
}

/** A KeyValue as the store holds it: the key is a binary string. */
type Version = Omit<KeyValue, "key"> & WireForm & { readonly key: string };

/** The number of bytes that `writeVersion` writes with the lease. */
export function versionSize(kv: Version, hasValue: boolean): number {
  if (kv.keyValueSize !== undefined) return kv.keyValueSize(hasValue);

  let size = (kv.key.length === 0 ? 0 : lengthFieldSize(kv.key.length)) + numberFieldSize(kv.version);
  size += numberFieldSize(kv.createRevision) + numberFieldSize(kv.modRevision);
  return size + (hasValue ? bytesFieldSize(kv.value) : 0) + bigFieldSize(kv.lease);
}

/** Like `writeKeyValue`, but can omit the value and the lease. */
export function writeVersion(
  buffer: Uint8Array,
  at: number,
  kv: Version,
  hasValue: boolean,
  hasLease: boolean,
): number {
  if (hasLease && kv.writeKeyValue !== undefined) return kv.writeKeyValue(buffer, at, hasValue);

  if (kv.key.length > 0) at = writeBinaryKey(buffer, writeLength(buffer, at, 0x0a, kv.key.length), kv.key);
  at = writeNumberField(buffer, at, 0x10, kv.createRevision);
  at = writeNumberField(buffer, at, 0x18, kv.modRevision);
  at = writeNumberField(buffer, at, 0x20, kv.version);
  if (hasValue) at = writeBytesField(buffer, at, 0x2a, kv.value);
  return hasLease ? writeBigField(buffer, at, 0x30, kv.lease) : at;
}

/** Writes the fields that precede the value. */
export function writeKeyValueHead(buffer: Uint8Array, at: number, kv: KeyValue): number {
  at = writeBytesField(buffer, at, 0x0a, kv.key);
  at = writeNumberField(buffer, at, 0x10, kv.createRevision);
  at = writeNumberField(buffer, at, 0x18, kv.modRevision);
  return writeNumberField(buffer, at, 0x20, kv.version);
}

/** Encoded size in bytes, including the tag and length prefix. */
export function keyValueFieldSize(kv: KeyValue): number {
  return lengthFieldSize(keyValueSize(kv));
}

export function writeKeyValueField(buffer: Uint8Array, at: number, tag: number, kv: KeyValue): number {
  return writeKeyValue(buffer, writeLength(buffer, at, tag, keyValueSize(kv)), kv);
}

/**
 * Encodes the message without a tag or length prefix. etcd's database file stores each version of a key in
 * this form.
 */
export function encodeKeyValue(kv: KeyValue): Uint8Array {
  const buffer = new Uint8Array(keyValueSize(kv));
  return checkFilled(buffer, writeKeyValue(buffer, 0, kv));
}

/**
 * Decodes the KeyValue in the bytes [from, to). `key` and `value` are views into `bytes`.
 * @throws DecodeError if the input is malformed.
 */
export function decodeKeyValue(bytes: Uint8Array, from = 0, to = bytes.length): KeyValue {
  const reader = new Reader(bytes);
  reader.at = from;
  reader.end = to;

  let key = noBytes;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let value = noBytes;
  let lease = 0n;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) key = reader.bytesField();
    else if (tag === 0x10) createRevision = reader.int();
    else if (tag === 0x18) modRevision = reader.int();
    else if (tag === 0x20) version = reader.int();
    else if (tag === 0x2a) value = reader.bytesField();
    else if (tag === 0x30) lease = reader.bigInt();
    else reader.skip(tag);
  }
  return { key, createRevision, modRevision, version, value, lease: lease as LeaseId };
}

/** Encoded size in bytes of a repeated KeyValue field. */
export function rowsSize(kvs: readonly KeyValue[]): number {
  let size = 0;
  for (const kv of kvs) size += keyValueFieldSize(kv);
  return size;
}

export function writeRows(buffer: Uint8Array, at: number, tag: number, kvs: readonly KeyValue[]): number {
  for (const kv of kvs) at = writeKeyValueField(buffer, at, tag, kv);
  return at;
}
