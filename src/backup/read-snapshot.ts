/** Reads a snapshot, and compares it with the SHA-256 at its end. */
import { createHash } from "node:crypto";
import { joined } from "../lib/joined.ts";
import type { BackupTarget } from "./target.ts";

const hashBytes = 32;

/** The file was changed or cut off since it was written. */
export class CorruptSnapshotError extends Error {
  constructor(name: string) {
    super(`${name}: the snapshot is corrupt: its SHA-256 does not match`);
    this.name = "CorruptSnapshotError";
  }
}

/** The whole file, with the hash. Throws a `CorruptSnapshotError` at its end if it is corrupt. */
export async function* readSnapshot(
  target: BackupTarget,
  name: string,
): AsyncGenerator<Uint8Array, void, undefined> {
  const hash = createHash("sha256");
  /** The last bytes so far. They may be the hash, which does not count. */
  let tail: Uint8Array = new Uint8Array(0);
  for await (const piece of target.read(name)) {
    const end = piece.length >= hashBytes ? piece : joined([tail, piece]);
    if (end === piece) hash.update(tail);
    const from = Math.max(0, end.length - hashBytes);
    hash.update(end.subarray(0, from));
    tail = end.slice(from);
    yield piece;
  }
  if (!hash.digest().equals(tail)) throw new CorruptSnapshotError(name);
}
