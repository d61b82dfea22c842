/**
 * Verifies the SHA-256 that a server appends to a snapshot file. Databases are a multiple of 512 bytes long,
 * so the file size shows whether the 32-byte hash is present.
 */

import { createHash } from "node:crypto";
import type { Disk } from "../../lib/disk.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { BlockChecksums } from "./block-checksums.ts";

export const hashBytes = 32;
const sectorBytes = 512;
const readBytes = 1024 * 1024;

/** The hash is missing or does not match. The message is etcdutl's. */
export class WrongHashError extends Error {}

/**
 * Returns the checksums of the verified bytes, for `DatabaseFile.open`.
 * @throws WrongHashError
 */
export function verifyHash(disk: Disk, path: string): Promise<BlockChecksums> {
  return confirmRead(() => verifyOnce(disk, path), { dropCaches: () => disk.dropCache?.(path) });
}

async function verifyOnce(disk: Disk, path: string): Promise<BlockChecksums> {
  const checksums = new BlockChecksums();
  const file = await disk.open(path, "read");
  try {
    const size = await file.size();
    if (size % sectorBytes !== hashBytes) {
      throw new WrongHashError("snapshot missing hash but --skip-hash-check=false");
    }
    const hash = createHash("sha256");
    const buffer = new Uint8Array(readBytes);
    const end = size - hashBytes;
    for (let at = 0; at < end;) {
      const count = await file.read(buffer.subarray(0, Math.min(readBytes, end - at)), at);
      if (count === 0) throw new Error(`${path}: unexpected end of file at offset ${at}`);
      hash.update(buffer.subarray(0, count));
      checksums.add(buffer.subarray(0, count));
      at += count;
    }
    const expected = new Uint8Array(hashBytes);
    await file.read(expected, end);
    const found = hash.digest();
    if (!found.equals(expected)) {
      throw new WrongHashError(`expected sha256 [${expected.join(" ")}], got [${found.join(" ")}]`);
    }
    return checksums;
  } finally {
    await file.close();
  }
}
