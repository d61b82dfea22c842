/** Operations on byte arrays. */

/** The empty array, shared by all modules. Its buffer must never be transferred to another thread. */
export const noBytes: Uint8Array = new Uint8Array(0);

/**
 * `Buffer.compare`, which is faster for long arrays. Looked up on use, so that this file compiles without runtime types
 * and a browser bundle that compares no bytes does not mention `Buffer`.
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
  for (let i = 0; i < length; i++) {
    const difference = a[i]! - b[i]!;
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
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
