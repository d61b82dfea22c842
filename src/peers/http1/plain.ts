/**
 * Returns a plain Uint8Array view. Slices of it become Raft entries, which must not depend on Node's Buffer.
 */

export function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
}
