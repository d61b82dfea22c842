/** Converts between stored rows and the types of the `Backend` interface. */
import { type LeaseId, noLease, type Revision } from "../../../../lib/ids.ts";
import type { BinaryKey, KeyMetadata, Version } from "../../backend.ts";
import type { Lineage } from "./lineage.ts";

/** Everything that a record holds besides its key and its stored value. */
export interface RecordFields extends Omit<KeyMetadata, "key">, Lineage {
  /** The length of the value, wherever it is stored. */
  readonly valueBytes: number;
}

/** The last lease decoded. Consecutive rows often share a lease, and creating a bigint is expensive. */
let lastHigh = 0;
let lastLow = 0;
let lastLease: LeaseId = noLease;

/** Splits and joins the halves of a lease. It allocates one bigint, whereas `<<` and `|` allocate four. */
const halves = new DataView(new ArrayBuffer(8));

/** Returns the lease with these halves, which may be signed or unsigned. */
export function leaseFrom(high: number, low: number): LeaseId {
  if (high === lastHigh && low === lastLow) return lastLease;

  halves.setInt32(0, high);
  halves.setInt32(4, low);
  lastHigh = high;
  lastLow = low;
  lastLease = halves.getBigInt64(0) as LeaseId;
  return lastLease;
}

/** Reads a lease that is encoded as a varint. */
export function leaseOfVarint(bytes: Uint8Array, at: number): LeaseId {
  let high = 0;
  let low = 0;
  for (let shift = 0, hasMore = true; hasMore; shift += 7) {
    const byte = bytes[at++]!;
    const bits = byte & 0x7f;
    hasMore = byte >= 0x80;
    if (shift < 32) low |= bits << shift;
    if (shift === 28) high = bits >> 4;
    if (shift > 28) high |= bits << (shift - 32);
  }
  return leaseFrom(high, low);
}

/** Returns a lease as the table `leased` stores it: eight bytes, big-endian. */
export function leaseBytes(lease: LeaseId): Uint8Array {
  const bytes = new Uint8Array(8);
  halves.setBigInt64(0, lease);
  for (let i = 0; i < 8; i++) bytes[i] = halves.getUint8(i);
  return bytes;
}

export function tombstoneFields(modRevision: number, sub: number, lineage: Lineage): RecordFields {
  return {
    modRevision: modRevision as Revision,
    sub,
    createRevision: 0 as Revision,
    version: 0,
    lease: noLease,
    valueBytes: 0,
    seq: lineage.seq,
    chain: lineage.chain,
    older: lineage.older,
  };
}

export function metadataFrom(row: RecordFields, key: BinaryKey): KeyMetadata {
  const { modRevision, sub, createRevision, version, lease } = row;
  return { key, modRevision, sub, createRevision, version, lease };
}

export function versionFrom(row: RecordFields, key: BinaryKey, value: Uint8Array, link?: number): Version {
  const { modRevision, sub, createRevision, version, lease } = row;
  return { key, modRevision, sub, createRevision, version, lease, value, link };
}
