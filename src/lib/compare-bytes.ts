/** `Buffer.compare`, found by name so that this file compiles without any runtime's types. It pays off for long arrays. */
const nativeCompare = (globalThis as { Buffer?: { compare(a: Uint8Array, b: Uint8Array): number } }).Buffer
  ?.compare;

/** Negative, zero or positive, as `a` stands before, is equal to or stands behind `b`. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  if (length > 256 && nativeCompare !== undefined) return nativeCompare(a, b);
  for (let i = 0; i < length; i++) {
    const difference = a[i]! - b[i]!;
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
