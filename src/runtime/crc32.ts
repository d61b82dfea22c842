/** zlib's CRC-32. On Bun, `node:zlib` would load the stream modules, which take 1.5 MiB in every thread. */

type Crc32 = (data: Uint8Array | string, previous?: number) => number;

const bun = (globalThis as { Bun?: { hash: { crc32: Crc32 } } }).Bun;

/**
 * Returns the unsigned checksum of `data`, which is encoded as UTF-8 if it is a string. `previous` is the
 * unsigned checksum of the preceding bytes.
 */
export const crc32: Crc32 = bun?.hash.crc32 ?? process.getBuiltinModule("node:zlib").crc32;
