/**
 * Keys are bytes, but a JavaScript Map wants a string and comparing strings is what engines are best at. A "binary
 * string" holds one byte in each UTF-16 unit, so it compares as the bytes do.
 */

const chunk = 4096;

/** What Node's Buffer adds to Uint8Array, on every runtime that has it. */
type Latin1Slice = (this: Uint8Array, from: number, to: number) => string;

/**
 * Latin-1 is exactly "one byte in each unit", and Buffer decodes it three times as fast as String.fromCharCode does
 * (50 ns against 145 ns for 30 bytes on Bun): every get and put pays this once. Found by name so that this file
 * compiles without any runtime's types.
 */
const latin1Slice: Latin1Slice | undefined = (
  globalThis as { Buffer?: { prototype: { latin1Slice?: Latin1Slice } } }
).Buffer?.prototype.latin1Slice;

/** Bytes to binary string. */
export function toBinaryKey(bytes: Uint8Array): string {
  if (latin1Slice !== undefined) return latin1Slice.call(bytes, 0, bytes.length);
  return decodeByCharCode(bytes);
}

/** The same without Buffer. */
export function decodeByCharCode(bytes: Uint8Array): string {
  const { length } = bytes;
  if (length <= chunk) return String.fromCharCode.apply(null, bytes as unknown as number[]);
  let key = "";
  for (let at = 0; at < length; at += chunk) {
    key += String.fromCharCode.apply(null, bytes.subarray(at, at + chunk) as unknown as number[]);
  }
  return key;
}

type Latin1Write = (this: Uint8Array, text: string, at: number, length: number) => number;

const latin1Write: Latin1Write | undefined = (
  globalThis as { Buffer?: { prototype: { latin1Write?: Latin1Write } } }
).Buffer?.prototype.latin1Write;

/** Binary string to bytes. */
export function fromBinaryKey(key: string): Uint8Array {
  const bytes = new Uint8Array(key.length);
  if (key.length > chunk && latin1Write !== undefined) latin1Write.call(bytes, key, 0, key.length);
  else for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i);
  return bytes;
}
