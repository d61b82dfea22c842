/**
 * `Buffer.compare`, which is faster for long arrays. Looked up dynamically so that this file compiles without
 * runtime types.
 */
const nativeCompare = (globalThis as { Buffer?: { compare(a: Uint8Array, b: Uint8Array): number } }).Buffer
  ?.compare;

/**
 * Compares lexicographically. The result is negative if `a` sorts before `b`, zero if they are equal, and
 * positive otherwise.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  if (length > 256 && nativeCompare !== undefined) return nativeCompare(a, b);
  for (let i = 0; i < length; i++) {
    const difference = a[i]! - b[i]!;
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
