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
