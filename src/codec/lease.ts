/**
 * The frequent messages of the Lease service: grant, revoke, keep-alive, and the checkpoints in the Raft log.
 */
import type { LeaseId } from "../lib/ids.ts";
import { type HeaderFields, headerSize, writeHeader } from "./header.ts";
import { type Mutable, Reader } from "./protowire-read.ts";
import {
  bigFieldSize,
  checkFilled,
  lengthFieldSize,
  numberFieldSize,
  writeBigField,
  writeLength,
  writeNumberField,
} from "./protowire-write.ts";

export interface LeaseGrantRequest {
  readonly ttlSeconds: number;
  /** 0n lets the server choose. */
  readonly id: LeaseId;
}

export function decodeLeaseGrantRequest(bytes: Uint8Array): LeaseGrantRequest {
  const reader = new Reader(bytes);
  const request: Mutable<LeaseGrantRequest> = { ttlSeconds: 0, id: 0n as LeaseId };
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) request.ttlSeconds = reader.int();
    else if (tag === 0x10) request.id = reader.bigInt() as LeaseId;
    else reader.skip(tag);
  }
  return request;
}

/** Encodes the request for the Raft log, after the server has assigned the lease ID. */
export function encodeLeaseGrantRequest(request: LeaseGrantRequest): Uint8Array {
  const buffer = new Uint8Array(numberFieldSize(request.ttlSeconds) + bigFieldSize(request.id));
  const at = writeNumberField(buffer, 0, 0x08, request.ttlSeconds);
  return checkFilled(buffer, writeBigField(buffer, at, 0x10, request.id));
}

/**
 * Encodes a LeaseGrantResponse or LeaseKeepAliveResponse, which have the same fields. In the latter,
 * `ttlSeconds` is 0 if the lease does not exist.
 */
export function encodeLeaseResponse(header: HeaderFields, response: LeaseGrantRequest): Uint8Array {
  const size = headerSize(header) + bigFieldSize(response.id) + numberFieldSize(response.ttlSeconds);
  const buffer = new Uint8Array(size);
  let at = writeHeader(buffer, 0, header);
  at = writeBigField(buffer, at, 0x10, response.id);
  return checkFilled(buffer, writeNumberField(buffer, at, 0x18, response.ttlSeconds));
}

/** Decodes a LeaseRevokeRequest or LeaseKeepAliveRequest. Both contain only the lease ID. */
export function decodeLeaseId(bytes: Uint8Array): LeaseId {
  const reader = new Reader(bytes);
  let id = 0n as LeaseId;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) id = reader.bigInt() as LeaseId;
    else reader.skip(tag);
  }
  return id;
}

/** Encodes a LeaseRevokeRequest for the Raft log. */
export function encodeLeaseId(id: LeaseId): Uint8Array {
  const buffer = new Uint8Array(bigFieldSize(id));
  return checkFilled(buffer, writeBigField(buffer, 0, 0x08, id));
}

export interface LeaseCheckpoint {
  readonly id: LeaseId;
  /** 0 resets the lease to its full TTL. */
  readonly remainingTtlSeconds: number;
}

export function decodeLeaseCheckpointRequest(bytes: Uint8Array): LeaseCheckpoint[] {
  const reader = new Reader(bytes);
  const checkpoints: LeaseCheckpoint[] = [];
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) checkpoints.push(readLeaseCheckpoint(reader));
    else reader.skip(tag);
  }
  return checkpoints;
}

function readLeaseCheckpoint(reader: Reader): LeaseCheckpoint {
  let id = 0n;
  let remainingTtlSeconds = 0;
  const outer = reader.enter();
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) id = reader.bigInt();
    else if (tag === 0x10) remainingTtlSeconds = reader.int();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { id: id as LeaseId, remainingTtlSeconds };
}

export function encodeLeaseCheckpointRequest(checkpoints: readonly LeaseCheckpoint[]): Uint8Array {
  let size = 0;
  for (const checkpoint of checkpoints) size += lengthFieldSize(checkpointSize(checkpoint));
  const buffer = new Uint8Array(size);
  let at = 0;
  for (const checkpoint of checkpoints) {
    at = writeLength(buffer, at, 0x0a, checkpointSize(checkpoint));
    at = writeBigField(buffer, at, 0x08, checkpoint.id);
    at = writeNumberField(buffer, at, 0x10, checkpoint.remainingTtlSeconds);
  }
  return checkFilled(buffer, at);
}

function checkpointSize(checkpoint: LeaseCheckpoint): number {
  return bigFieldSize(checkpoint.id) + numberFieldSize(checkpoint.remainingTtlSeconds);
}
