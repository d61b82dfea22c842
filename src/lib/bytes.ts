/** Operations on byte arrays. */

import { isAotBuild } from "./build.ts";

/** The empty array, shared by all modules. Its buffer must never be transferred to another thread. */
export const noBytes: Uint8Array = new Uint8Array(0);

/**
 * `Buffer.compare`, which is faster for long arrays. Looked up on use, so that this file compiles without
 * runtime types and a browser bundle that compares no bytes does not mention `Buffer`.
 */
const nativeCompare = () =>
  (globalThis as { Buffer?: { compare(a: Uint8Array, b: Uint8Array): number } }).Buffer?.compare;

/**
 * Compares lexicographically. The result is negative if `a` sorts before `b`, zero if they are equal, and
 * positive otherwise.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  const compare = length > 256 ? nativeCompare() : undefined;
  if (compare !== undefined) return compare(a, b);
  return compareRanges(a, 0, a.length, b, 0, b.length);
}

/** Like `compareBytes`, for bytes [aFrom, aTo) of `a` and [bFrom, bTo) of `b`. */
export function compareRanges(
  a: Uint8Array,
  aFrom: number,
  aTo: number,
  b: Uint8Array,
  bFrom: number,
  bTo: number,
): number {
  const length = Math.min(aTo - aFrom, bTo - bFrom);
  for (let i = 0; i < length; i++) {
    const difference = a[aFrom + i]! - b[bFrom + i]!;
    if (difference !== 0) return difference;
  }
  return aTo - aFrom - (bTo - bFrom);
}

/** A method of Node's Buffer that also works on a plain Uint8Array. */
type Copy = (this: Uint8Array, target: Uint8Array, at: number, from: number, to: number) => number;

/** Looked up on first use, like `nativeCompare`. */
let nativeCopy: Copy | undefined;

/**
 * Copies bytes [from, to) of `source` to offset `at`, and returns the offset after them. The two ranges must
 * not overlap. A view would cost more than the copy.
 */
export function copyBytes(
  target: Uint8Array,
  at: number,
  source: Uint8Array,
  from: number,
  to: number,
): number {
  if (isAotBuild) {
    // The AOT compiler turns this loop into a block copy, which costs less than a native call.
    for (let i = from; i < to; i++) target[at++] = source[i]!;
    return at;
  }

  nativeCopy ??= (globalThis as { Buffer?: { prototype: { copy: Copy } } }).Buffer?.prototype.copy;
  if (nativeCopy === undefined) target.set(source.subarray(from, to), at);
  else nativeCopy.call(source, target, at, from, to);
  return at + to - from;
}

/** Returns a copy of bytes [from, to). Unlike `slice`, it also copies a Buffer. */
export function copyOf(source: Uint8Array, from: number, to: number): Uint8Array {
  const bytes = new Uint8Array(to - from);
  copyBytes(bytes, 0, source, from, to);
  return bytes;
}

/** Concatenates byte arrays. A single array is returned without copying. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  if (parts.length === 1) return parts[0]!;
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/**
 * Returns the exclusive range end for the keys that start with `prefix`, or `\0` (the end of the key space)
 * if there is no such bound.
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  const end = new Uint8Array(prefix.subarray(0, prefix.findLastIndex((byte) => byte < 0xff) + 1));
  if (end.length === 0) return Uint8Array.of(0);
  end[end.length - 1]!++;
  return end;
}

export const sameBytes = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && compareBytes(a, b) === 0;

/** Writes a non-negative safe integer as 8 bytes, big-endian. Returns the offset after them. */
export function writeUint64(bytes: Uint8Array, at: number, value: number): number {
  let high = Math.floor(value / 2 ** 32);
  let low = value >>> 0;
  for (let i = 3; i >= 0; i--) {
    bytes[at + i] = high;
    bytes[at + 4 + i] = low;
    high >>>= 8;
    low >>>= 8;
  }
  return at + 8;
}
