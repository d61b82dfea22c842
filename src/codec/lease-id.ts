/**
 * The layout of the lease IDs that etclite's client chooses. To etcd, they are ordinary positive IDs.
 *
 *     bit 63    bits 62 to 32    bits 31 to 0
 *     0         payload          checksum of the kind, the payload and the subject
 *
 * The subject is what the lease belongs to, such as a key. It is not in the ID, so only a reader who knows it
 * can recognize the lease. Any other ID passes that test with a probability of 2^-32. An ID of another kind
 * with the same subject never does, because each step of FNV-1a is a bijection.
 *
 * These IDs are stored, so neither the layout nor a kind's number may change. See state/lease/DESIGN.md.
 */
import type { LeaseId } from "../lib/ids.ts";

/** The offset basis of each kind's checksum. */
export const LeaseKind = {
  /** The lease of one key, which is the subject. The payload is random. */
  key: 0x811c9dc5,
  /** The same, but the payload is the key's time of expiry: see `timedPayloadOf`. */
  timedKey: 0x5bd1e995,
  /** A lease that a process of an embedded store renews. The subject is its tag: see `ownerLeaseIdOf`. */
  owner: 0x27d4eb2f,
} as const;
export type LeaseKind = (typeof LeaseKind)[keyof typeof LeaseKind];

/** A payload is an integer from 1 to this value. */
export const payloadMax = 2 ** 31 - 1;

/** A time of expiry is counted in seconds from 2025, so it ends in 2093. */
const epochMs = 1_735_689_600_000;

export function leaseIdOf(kind: LeaseKind, subject: Uint8Array, payload: number): LeaseId {
  let hash = kind ^ payload;
  for (const byte of subject) hash = Math.imul(hash ^ byte, 0x01000193);
  return ((BigInt(payload) << 32n) | BigInt(hash >>> 0)) as LeaseId;
}

const payloadOf = (id: bigint): number => Number(id >> 32n);

export function isLeaseOf(kind: LeaseKind, subject: Uint8Array, id: bigint): boolean {
  const payload = payloadOf(id);
  return payload > 0 && id === leaseIdOf(kind, subject, payload);
}

/** Whether a put of `key` with a TTL has granted the lease. */
export const belongsToKey = (key: Uint8Array, id: bigint): boolean =>
  isLeaseOf(LeaseKind.key, key, id) || isLeaseOf(LeaseKind.timedKey, key, id);

/** Returns the payload for a Unix time in milliseconds, which is rounded up to a whole second. */
export const timedPayloadOf = (wallMs: number): number => Math.ceil((wallMs - epochMs) / 1000);

/** Whether a payload can hold this Unix time in milliseconds. A clock that shows another has not been set. */
export function isInPayloadRange(wallMs: number): boolean {
  const payload = timedPayloadOf(wallMs);
  return payload > 0 && payload <= payloadMax;
}

/** Returns the Unix time in milliseconds at which a lease expires, provided that its kind is `timedKey`. */
export const expiryMsOf = (id: bigint): number => epochMs + payloadOf(id) * 1000;

/** Returns a test for a time of expiry up to `wallMs`. Unlike `expiryMsOf`, it allocates nothing. */
export function pastTest(wallMs: number): (id: bigint) => boolean {
  const firstId = 1n << 32n;
  const endId = BigInt(Math.floor((wallMs - epochMs) / 1000) + 1) << 32n;
  return (id) => id >= firstId && id < endId;
}

/** The low bits of an owner's payload count its leases, and wrap around. */
const ownerCountBits = 20;

/**
 * Returns the ID of an owner's lease number `count`. Every lease is tested against every owner that ends, so
 * the payload's upper 11 bits also depend on the tag. An ordinary ID then passes with a probability of 2^-43.
 * The highest is always set, which excludes the times of expiry until 2059.
 */
export function ownerLeaseIdOf(tag: Uint8Array, count: number): LeaseId {
  const payload = (ownerPrefixOf(tag) << ownerCountBits) | (count % 2 ** ownerCountBits);
  return leaseIdOf(LeaseKind.owner, tag, payload);
}

/** Returns a test for the IDs of `ownerLeaseIdOf`. */
export function isLeaseOfOwner(tag: Uint8Array): (id: bigint) => boolean {
  const prefix = ownerPrefixOf(tag);
  return (id) => payloadOf(id) >>> ownerCountBits === prefix && isLeaseOf(LeaseKind.owner, tag, id);
}

const ownerPrefixOf = (tag: Uint8Array): number =>
  0x400 | (Number(BigInt.asUintN(32, leaseIdOf(LeaseKind.owner, tag, 0))) >>> 22);
