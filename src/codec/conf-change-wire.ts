/**
 * The raftpb protobuf encoding of configuration changes in log entries. It is hand-written because the Raft
 * core must decode these two small messages itself: the leader validates forwarded changes. Unknown fields
 * are skipped.
 */

import { noBytes } from "../lib/bytes.ts";
import { type MemberId, noMember } from "../lib/ids.ts";
import { finish } from "../lib/steps.ts";
import {
  asV2,
  type ConfChange,
  type ConfChangeSingle,
  type ConfChangeTransition,
  type ConfChangeType,
  type ConfChangeV2,
} from "./conf-change.ts";
import { FieldWriter } from "./field-writer.ts";
import { type Mutable, Reader } from "./protowire-read.ts";
import { type Entry, EntryType } from "./raftpb/entry.ts";

/** Encodes a raftpb.ConfChange. Zero scalars are included, as etcd's encoder did for years. */
export function encodeConfChange(change: ConfChange): Uint8Array {
  const writer = new FieldWriter();
  writer.varint(1, change.id);
  writer.varint(2, BigInt(change.type));
  writer.varint(3, change.nodeId);
  if (change.context.length > 0) writer.bytes(4, change.context);
  return finish(writer.finish());
}

/** Encodes a raftpb.ConfChangeV2. */
export function encodeConfChangeV2(change: ConfChangeV2): Uint8Array {
  const writer = new FieldWriter();
  writer.varint(1, BigInt(change.transition));
  for (const { type, nodeId } of change.changes) {
    writer.begin(2);
    writer.varint(1, BigInt(type));
    writer.varint(2, nodeId);
    writer.end();
  }
  if (change.context.length > 0) writer.bytes(3, change.context);
  return finish(writer.finish());
}

/** @throws DecodeError if `bytes` is malformed. */
export function decodeConfChange(bytes: Uint8Array): ConfChange {
  const reader = new Reader(bytes);
  const change: Mutable<ConfChange> = { id: 0n, type: 0, nodeId: noMember, context: noBytes };
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) change.id = reader.bigUint();
    else if (tag === 0x10) change.type = reader.enum() as ConfChangeType;
    else if (tag === 0x18) change.nodeId = reader.bigUint() as MemberId;
    else if (tag === 0x22) change.context = reader.bytesField();
    else reader.skip(tag);
  }
  return change;
}

/** @throws DecodeError if `bytes` is malformed. */
export function decodeConfChangeV2(bytes: Uint8Array): ConfChangeV2 {
  const reader = new Reader(bytes);
  const changes: ConfChangeSingle[] = [];
  const change: Mutable<ConfChangeV2> = { transition: 0, changes, context: noBytes };
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) change.transition = reader.enum() as ConfChangeTransition;
    else if (tag === 0x12) changes.push(decodeSingle(reader.bytesField()));
    else if (tag === 0x1a) change.context = reader.bytesField();
    else reader.skip(tag);
  }
  return change;
}

/** Decodes a configuration entry as a ConfChangeV2. Returns undefined for a normal entry. */
export function confChangeOf(entry: Entry): ConfChangeV2 | undefined {
  switch (entry.type) {
    case EntryType.normal:
      return undefined;
    case EntryType.confChange:
      return asV2(decodeConfChange(entry.data));
    case EntryType.confChangeV2:
      return decodeConfChangeV2(entry.data);
  }
}

function decodeSingle(bytes: Uint8Array): ConfChangeSingle {
  const reader = new Reader(bytes);
  const change: Mutable<ConfChangeSingle> = { type: 0, nodeId: noMember };
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) change.type = reader.enum() as ConfChangeType;
    else if (tag === 0x10) change.nodeId = reader.bigUint() as MemberId;
    else reader.skip(tag);
  }
  return change;
}
