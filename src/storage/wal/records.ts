/**
 * The records in a frame. Each consists of a kind byte, a varint length and a body. Bodies are protobuf
 * messages (raftpb's where one exists), so that tools can decode them with etcd's definitions.
 */
import { type EntrySink, entryRecordKind, readEntryRecord } from "../../codec/entry-record.ts";
import { DecodeError, Reader } from "../../codec/protowire-read.ts";
import { varintSize, writeBytes, writeVarint } from "../../codec/protowire-write.ts";
import {
  encodeHardState,
  encodeSnapshotMetadata,
  readHardState,
  readSnapshotMetadata,
} from "../../codec/raft-log.ts";
import type { HardState, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";

export const RecordKind = {
  /** The bytes of `WalOptions.metadata`. Appears in the first frame of a segment. */
  metadata: 1,
  /** raftpb.Entry (codec/entry-record.ts). */
  entry: entryRecordKind,
  /** raftpb.HardState. */
  hardState: 3,
  /** raftpb.SnapshotMetadata. */
  snapshot: 4,
  /** { 1: index, 2: term } of the last entry in earlier segments. Appears in the first frame of a segment. */
  position: 5,
  /** Not a record: this byte pads the rest of the frame. */
  end: 0xff,
} as const;

/** Encodes a metadata record. Its body is opaque to the WAL. */
export function metadataRecord(metadata: Uint8Array): Uint8Array {
  return record(RecordKind.metadata, metadata);
}

export function hardStateRecord(state: HardState): Uint8Array {
  return record(RecordKind.hardState, encodeHardState(state));
}

export function snapshotRecord(snapshot: SnapshotMetadata): Uint8Array {
  return record(RecordKind.snapshot, encodeSnapshotMetadata(snapshot));
}

export function positionRecord(index: RaftIndex, term: Term): Uint8Array {
  const body = new Uint8Array(2 + varintSize(index) + varintSize(term));
  body[0] = 0x08;
  const at = writeVarint(body, 1, index);
  body[at] = 0x10;
  writeVarint(body, at + 1, term);
  return record(RecordKind.position, body);
}

function record(kind: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(1 + varintSize(body.length) + body.length);
  bytes[0] = kind;
  writeBytes(bytes, writeVarint(bytes, 1, body.length), body);
  return bytes;
}

/** Receives the decoded records of a frame. */
export interface RecordSink extends EntrySink {
  metadata(metadata: Uint8Array): void;
  hardState(state: HardState): void;
  snapshot(snapshot: SnapshotMetadata): void;
  position(index: RaftIndex, term: Term): void;
}

/**
 * Decodes the records in a frame's payload and passes them to `sink`.
 * @throws RecordError if a record is malformed. The frame checksum has already been verified, so this
 *   indicates a bug in the writer.
 */
export function readRecords(payload: Uint8Array, sink: RecordSink): void {
  const reader = new Reader(payload);
  while (reader.more()) {
    const at = reader.at;
    const kind = payload[reader.at++]!;
    if (kind === RecordKind.end) return;
    try {
      // A record is laid out like a length-delimited protobuf field, so the reader's bounds checks apply.
      const outerEnd = reader.enter();
      readRecord(kind, reader, sink, at);
      reader.leave(outerEnd);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new RecordError(at, `malformed record of kind ${kind} (${error.message})`);
    }
  }
}

/** A malformed record at payload offset `at`. */
export class RecordError extends Error {
  readonly at: number;
  constructor(at: number, message: string) {
    super(message);
    this.name = "RecordError";
    this.at = at;
  }
}

function readRecord(kind: number, reader: Reader, sink: RecordSink, start: number): void {
  if (kind === RecordKind.entry) readEntryRecord(reader, sink, start);
  else if (kind === RecordKind.hardState) sink.hardState(readHardState(reader));
  else if (kind === RecordKind.snapshot) sink.snapshot(readSnapshotMetadata(reader));
  else if (kind === RecordKind.metadata) sink.metadata(readRest(reader));
  else if (kind === RecordKind.position) sink.position(...readPosition(reader));
  else throw new DecodeError("unknown kind");
}

/** Returns a copy, because the result outlives the read buffer. */
function readRest(reader: Reader): Uint8Array {
  const rest = reader.bytes.slice(reader.at, reader.end);
  reader.at = reader.end;
  return rest;
}

function readPosition(reader: Reader): [RaftIndex, Term] {
  let index = 0;
  let term = 0;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) index = reader.safeUint();
    else if (tag === 0x10) term = reader.safeUint();
    else reader.skip(tag);
  }
  return [index as RaftIndex, term as Term];
}
