/**
 * CRC-32C (Castagnoli), the checksum of the write-ahead log.
 *
 * Uses slicing-by-16: sixteen bytes per step with sixteen tables. The kernel reads words through a DataView,
 * which is as fast as any alternative on JavaScriptCore and 50% faster than byte access on V8. Throughput is
 * 1.9 GB/s on Bun, Node and Deno (bytewise: 0.4 GB/s, slicing-by-8: 1.45 GB/s). Long inputs are first
 * shortened by crc32c-fold.ts.
 */
import { createFold, type Fold } from "./crc32c-fold.ts";

/** Shorter inputs are faster with the tables alone. */
const foldBytesMin = 6 * 1024;
/**
 * Bytes of long input to process before compiling the folding kernel, so that a lightly used process never
 * pays for it.
 */
let bytesUntilFold = 16 * 1024 * 1024;
let fold: Fold | undefined;

/** The reflected polynomial 0x1EDC6F41. */
const polynomial = 0x82f63b78;
const slices = 16;

/**
 * Table k, at offset 256 * k, advances a byte over k further zero bytes. A single array keeps all 16 KiB
 * contiguous.
 */
const tables = createTables();

function createTables(): Int32Array {
  const all = new Int32Array(slices * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    all[byte] = crc;
  }
  for (let slot = 256; slot < all.length; slot++) {
    const before = all[slot - 256]!;
    all[slot] = (before >>> 8) ^ all[before & 255]!;
  }
  return all;
}

/**
 * Returns the checksum of bytes [start, end) as an unsigned 32-bit integer. `previous` is the checksum of the
 * preceding data: `crc32cOfView(v, 4, 8, crc32cOfView(v, 0, 4)) === crc32cOfView(v, 0, 8)`.
 */
export function crc32cOfView(view: DataView, start: number, end: number, previous = 0): number {
  const length = end - start;
  if (length >= foldBytesMin) {
    if (bytesUntilFold > 0) {
      bytesUntilFold -= length;
      if (bytesUntilFold <= 0) fold = createFold();
    }
    if (fold !== undefined) {
      const short = fold(new Uint8Array(view.buffer, view.byteOffset + start, length), ~previous);
      return withTables(short, 0, short.byteLength, 0);
    }
  }
  return withTables(view, start, end, ~previous);
}

function withTables(view: DataView, start: number, end: number, register: number): number {
  const t = tables;
  let crc = register;
  let at = start;
  for (const lastStep = end - slices; at <= lastStep; at += slices) {
    const a = view.getInt32(at, true) ^ crc;
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    crc =
      t[3840 + (a & 255)]! ^
      t[3584 + ((a >>> 8) & 255)]! ^
      t[3328 + ((a >>> 16) & 255)]! ^
      t[3072 + (a >>> 24)]! ^
      t[2816 + (b & 255)]! ^
      t[2560 + ((b >>> 8) & 255)]! ^
      t[2304 + ((b >>> 16) & 255)]! ^
      t[2048 + (b >>> 24)]! ^
      t[1792 + (c & 255)]! ^
      t[1536 + ((c >>> 8) & 255)]! ^
      t[1280 + ((c >>> 16) & 255)]! ^
      t[1024 + (c >>> 24)]! ^
      t[768 + (d & 255)]! ^
      t[512 + ((d >>> 8) & 255)]! ^
      t[256 + ((d >>> 16) & 255)]! ^
      t[d >>> 24]!;
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ t[(crc ^ view.getUint8(at)) & 255]!;
  return ~crc >>> 0;
}

/** Returns the checksum of `bytes` as an unsigned 32-bit integer. See `crc32cOfView` for `previous`. */
export function crc32c(bytes: Uint8Array, previous = 0): number {
  return crc32cOfView(
    new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength),
    0,
    bytes.length,
    previous,
  );
}

/** Multiplies two reflected polynomials modulo `polynomial`. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let rest = a | 0, term = b | 0; rest !== 0; rest <<= 1) {
    product ^= term & (rest >> 31);
    term = (term >>> 1) ^ (polynomial & -(term & 1));
  }
  return product;
}

/** Element k is x^(8 * 2^k), which advances a checksum over 2^k bytes. */
const bytePowers = [0x0080_0000];
while (bytePowers.length < 32) bytePowers.push(multiply(bytePowers.at(-1)!, bytePowers.at(-1)!));

/** Returns the checksum of two concatenated inputs, given their checksums and the length of the second. */
export function combineCrc32c(first: number, second: number, secondBytes: number): number {
  let advanced = first;
  for (let rest = secondBytes, k = 0; rest !== 0; rest >>>= 1, k++) {
    if (rest & 1) advanced = multiply(advanced, bytePowers[k]!);
  }
  return (advanced ^ second) >>> 0;
}
