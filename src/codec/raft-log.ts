/**
 * raftpb.Entry, HardState, ConfState, SnapshotMetadata and Snapshot. These are proto2 messages: scalars are
 * written even when zero (etcd sets all of them), and `bytes` fields only when non-empty. Terms and indexes
 * above `Number.MAX_SAFE_INTEGER` are rejected. If a nested message occurs twice, the last one wins instead
 * of being merged; no Raft implementation sends such input.
 */

import { noBytes } from "../lib/bytes.ts";
import type { MemberId, RaftIndex, Term } from "../lib/ids.ts";
import { DecodeError, Reader } from "./protowire-read.ts";
import {
  bigVarintSize,
  bytesFieldSize,
  checkFilled,
  lengthFieldSize,
  varintSize,
  writeBigVarint,
  writeBytesField,
  writeLength,
  writeVarint,
} from "./protowire-write.ts";
import {
  type ConfState,
  type Entry,
  EntryType,
  type HardState,
  type SnapshotMetadata,
} from "./raftpb/entry.ts";
import type { Snapshot } from "./raftpb/message.ts";

/** Writes a scalar with its tag, even if it is zero. */
export function writeScalar(buffer: Uint8Array, at: number, tag: number, value: number): number {
  buffer[at] = tag;
  return writeVarint(buffer, at + 1, value);
}

export function writeBigScalar(buffer: Uint8Array, at: number, tag: number, value: bigint): number {
  buffer[at] = tag;
  return writeBigVarint(buffer, at + 1, value);
}

export function entrySize(entry: Entry): number {
  return 4 + varintSize(entry.term) + varintSize(entry.index) + bytesFieldSize(entry.data);
}

export function writeEntry(buffer: Uint8Array, at: number, entry: Entry): number {
  at = writeScalar(buffer, at, 0x08, entry.type);
  at = writeScalar(buffer, at, 0x10, entry.term);
  at = writeScalar(buffer, at, 0x18, entry.index);
  return writeBytesField(buffer, at, 0x22, entry.data);
}

export function encodeEntry(entry: Entry): Uint8Array {
  const buffer = new Uint8Array(entrySize(entry));
  return checkFilled(buffer, writeEntry(buffer, 0, entry));
}

/** `data` is a view into `bytes`. */
export function decodeEntry(bytes: Uint8Array): Entry {
  return readEntry(new Reader(bytes));
}

export function readEntry(reader: Reader): Entry {
  let type: number = EntryType.normal;
  let term = 0;
  let index = 0;
  let data = noBytes;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) type = reader.enum();
    else if (tag === 0x10) term = reader.safeUint();
    else if (tag === 0x18) index = reader.safeUint();
    else if (tag === 0x22) data = reader.bytesField();
    else reader.skip(tag);
  }
  if (type < EntryType.normal || type > EntryType.confChangeV2)
    throw new DecodeError("raftpb: unknown entry type");
  return { type: type as EntryType, term: term as Term, index: index as RaftIndex, data };
}

const recoveringTag = 100 << 3;
const lostIndexTag = 101 << 3;
const lostTermTag = 102 << 3;
const extensionTags = [recoveringTag, lostIndexTag, lostTermTag];

/** The tags and values of etclite's fields, in order. */
function extensionsOf({ isRecovering, lostEnd }: HardState): number[] {
  if (!isRecovering) return [];
  if (lostEnd === undefined) return [recoveringTag, 1];
  return [recoveringTag, 1, lostIndexTag, lostEnd.index, lostTermTag, lostEnd.term];
}

export function encodeHardState(state: HardState): Uint8Array {
  const size = 3 + varintSize(state.term) + bigVarintSize(state.vote) + varintSize(state.commit);
  const extensions = extensionsOf(state);
  const buffer = new Uint8Array(extensions.reduce((sum, value) => sum + varintSize(value), size));
  let at = writeScalar(buffer, 0, 0x08, state.term);
  at = writeBigScalar(buffer, at, 0x10, state.vote);
  at = writeScalar(buffer, at, 0x18, state.commit);
  for (const value of extensions) at = writeVarint(buffer, at, value);
  return checkFilled(buffer, at);
}

export function decodeHardState(bytes: Uint8Array): HardState {
  return readHardState(new Reader(bytes));
}

export function readHardState(reader: Reader): HardState {
  let term = 0;
  let vote = 0n;
  let commit = 0;
  let extensions: Map<number, number> | undefined;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) term = reader.safeUint();
    else if (tag === 0x10) vote = reader.bigUint();
    else if (tag === 0x18) commit = reader.safeUint();
    else if (extensionTags.includes(tag)) extensions = new Map(extensions).set(tag, reader.safeUint());
    else reader.skip(tag);
  }
  const state = { term: term as Term, vote: vote as MemberId, commit: commit as RaftIndex };
  return extensions ? withExtensions(state, extensions) : state;
}

function withExtensions(state: HardState, values: ReadonlyMap<number, number>): HardState {
  if (!values.get(recoveringTag)) return state;

  const index = values.get(lostIndexTag) as RaftIndex | undefined;
  const lostEnd = index && { index, term: (values.get(lostTermTag) ?? 0) as Term };
  return lostEnd ? { ...state, isRecovering: true, lostEnd } : { ...state, isRecovering: true };
}

export function encodeConfState(conf: ConfState): Uint8Array {
  const buffer = new Uint8Array(confStateSize(conf));
  return checkFilled(buffer, writeConfState(buffer, 0, conf));
}

export function decodeConfState(bytes: Uint8Array): ConfState {
  return readConfState(new Reader(bytes));
}

function confStateSize(conf: ConfState): number {
  let size = 2;
  for (const list of [conf.voters, conf.learners, conf.votersOutgoing, conf.learnersNext]) {
    for (const id of list) size += 1 + bigVarintSize(id);
  }
  return size;
}

/** Repeated fields are not packed, which is the proto2 default. */
function writeConfState(buffer: Uint8Array, at: number, conf: ConfState): number {
  for (const id of conf.voters) at = writeBigScalar(buffer, at, 0x08, id);
  for (const id of conf.learners) at = writeBigScalar(buffer, at, 0x10, id);
  for (const id of conf.votersOutgoing) at = writeBigScalar(buffer, at, 0x18, id);
  for (const id of conf.learnersNext) at = writeBigScalar(buffer, at, 0x20, id);
  return writeScalar(buffer, at, 0x28, conf.autoLeave ? 1 : 0);
}

function readConfState(reader: Reader): ConfState {
  const lists: [MemberId[], MemberId[], MemberId[], MemberId[]] = [[], [], [], []];
  let autoLeave = false;
  while (reader.more()) {
    const tag = reader.tag();
    const list = lists[(tag >>> 3) - 1];
    if (list !== undefined && (tag & 7) === 0) {
      list.push(reader.bigUint() as MemberId);
    } else if (list !== undefined && (tag & 7) === 2) {
      const outer = reader.enter();
      while (reader.more()) list.push(reader.bigUint() as MemberId);
      reader.leave(outer);
    } else if (tag === 0x28) {
      autoLeave = reader.bool();
    } else {
      reader.skip(tag);
    }
  }
  const [voters, learners, votersOutgoing, learnersNext] = lists;
  return { voters, learners, votersOutgoing, learnersNext, autoLeave };
}

export function encodeSnapshotMetadata(metadata: SnapshotMetadata): Uint8Array {
  const buffer = new Uint8Array(snapshotMetadataSize(metadata));
  return checkFilled(buffer, writeSnapshotMetadata(buffer, 0, metadata));
}

export function decodeSnapshotMetadata(bytes: Uint8Array): SnapshotMetadata {
  return readSnapshotMetadata(new Reader(bytes));
}

function snapshotMetadataSize(metadata: SnapshotMetadata): number {
  return (
    lengthFieldSize(confStateSize(metadata.confState)) +
    2 +
    varintSize(metadata.index) +
    varintSize(metadata.term)
  );
}

function writeSnapshotMetadata(buffer: Uint8Array, at: number, metadata: SnapshotMetadata): number {
  at = writeLength(buffer, at, 0x0a, confStateSize(metadata.confState));
  at = writeConfState(buffer, at, metadata.confState);
  at = writeScalar(buffer, at, 0x10, metadata.index);
  return writeScalar(buffer, at, 0x18, metadata.term);
}

export function readSnapshotMetadata(reader: Reader): SnapshotMetadata {
  let confState: ConfState | undefined;
  let index = 0;
  let term = 0;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) {
      const outer = reader.enter();
      confState = readConfState(reader);
      reader.leave(outer);
    } else if (tag === 0x10) index = reader.safeUint();
    else if (tag === 0x18) term = reader.safeUint();
    else reader.skip(tag);
  }
  confState ??= readConfState(new Reader(noBytes));
  return { index: index as RaftIndex, term: term as Term, confState };
}

export function encodeSnapshot(snapshot: Snapshot): Uint8Array {
  const buffer = new Uint8Array(snapshotSize(snapshot));
  return checkFilled(buffer, writeSnapshot(buffer, 0, snapshot));
}

export function decodeSnapshot(bytes: Uint8Array): Snapshot {
  return readSnapshot(new Reader(bytes));
}

export function snapshotSize(snapshot: Snapshot): number {
  return bytesFieldSize(snapshot.data) + lengthFieldSize(snapshotMetadataSize(snapshot.metadata));
}

export function writeSnapshot(buffer: Uint8Array, at: number, snapshot: Snapshot): number {
  at = writeBytesField(buffer, at, 0x0a, snapshot.data);
  at = writeLength(buffer, at, 0x12, snapshotMetadataSize(snapshot.metadata));
  return writeSnapshotMetadata(buffer, at, snapshot.metadata);
}

export function readSnapshot(reader: Reader): Snapshot {
  let data = noBytes;
  let metadata: SnapshotMetadata | undefined;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) {
      data = reader.bytesField();
    } else if (tag === 0x12) {
      const outer = reader.enter();
      metadata = readSnapshotMetadata(reader);
      reader.leave(outer);
    } else {
      reader.skip(tag);
    }
  }
  metadata ??= decodeSnapshotMetadata(noBytes);
  return { data, metadata };
}
