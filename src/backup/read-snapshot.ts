/** Reads a snapshot and verifies its trailing SHA-256. */
import { createHash } from "node:crypto";
import { concatBytes } from "../lib/bytes.ts";
import type { BackupTarget } from "./target.ts";

const hashBytes = 32;

/** The file was modified or truncated after it was written. */
export class CorruptSnapshotError extends Error {
  constructor(name: string, problem = "its SHA-256 does not match") {
    super(`${name}: the snapshot is corrupt: ${problem}`);
    this.name = "CorruptSnapshotError";
  }
}

/**
 * Yields the entire file, including the hash.
 * @throws CorruptSnapshotError after the last chunk if the hash does not match.
 */
export async function* readSnapshot(
  target: BackupTarget,
  name: string,
): AsyncGenerator<Uint8Array, void, undefined> {
  const hash = createHash("sha256");
  /** The last bytes read, held back because they may be the hash itself. */
  let tail: Uint8Array = new Uint8Array(0);
  for await (const chunk of target.read(name)) {
    const end = chunk.length >= hashBytes ? chunk : concatBytes([tail, chunk]);
    if (end === chunk) hash.update(tail);
    const from = Math.max(0, end.length - hashBytes);
    hash.update(end.subarray(0, from));
    tail = end.slice(from);
    yield chunk;
  }
  if (!hash.digest().equals(tail)) throw new CorruptSnapshotError(name);
}
