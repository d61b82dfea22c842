/** Finds out what kind of file was passed as a snapshot. */

import { guardTitle } from "../../datadir/etcd-guard-file.ts";
import { isStopSnapshot, stopSnapshotHeaderBytes } from "../../datadir/stop-snapshot-header.ts";
import type { Disk } from "../../lib/disk.ts";
import { compressionOf, isEncrypted, isTarArchive } from "../../lib/file-signatures.ts";
import { systemErrorOf } from "../../lib/system-error.ts";
import type { BlockChecksums } from "../../storage/bbolt/block-checksums.ts";

export interface SnapshotInput {
  /** Shows the file as etcd's tools would have saved it. */
  readonly disk: Disk;
  /** Set if the hash was verified. */
  readonly checksums: BlockChecksums | undefined;
}

/**
 * The snapshot of a stopped member always has a hash, which is verified even without `verifiesHash`. Guides
 * for etcd pass --skip-hash-check for a copy of that file, only because etcd's has none.
 * @throws Error if the file cannot be opened, fails that check, or is easily mistaken for a snapshot.
 */
export async function inspectSnapshot(
  disk: Disk,
  path: string,
  verifiesHash = false,
): Promise<SnapshotInput> {
  const head = Buffer.alloc(stopSnapshotHeaderBytes);
  const file = await disk.open(path, "read");
  // The caller reads the file again, and handles read errors.
  await file.read(head, 0).catch(() => 0);
  await file.close();

  rejectNonSnapshot(path, head);
  const hasHeader = isStopSnapshot(head);
  if (!hasHeader && !verifiesHash) return { disk, checksums: undefined };

  // Loading `node:crypto` would be a fifth of the cost of a small file's status.
  const { verifyHash } = await import("../../storage/bbolt/hash-trailer.ts");
  if (!hasHeader) return { disk, checksums: await verifyHash(disk, path) };

  const { withoutHeader } = await import("../../datadir/stop-snapshot-file.ts");
  const afterHeader = withoutHeader(disk);
  const checksums = await verifyHash(afterHeader, path).catch((error: unknown) => {
    if (systemErrorOf(error) !== undefined) throw error;
    throw new Error(`${path} is the snapshot of a stopped member, but it is corrupt or incomplete`, {
      cause: error,
    });
  });
  return { disk: afterHeader, checksums };
}

function rejectNonSnapshot(path: string, head: Buffer): void {
  const compression = compressionOf(head);
  if (compression) throw new Error(`${path} is compressed with ${compression}: decompress it first`);

  if (isTarArchive(head)) throw new Error(`${path} is a tar archive: extract the snapshot from it first`);

  if (isEncrypted(head)) {
    throw new Error(
      `${path} is encrypted: decrypt it with \`age --decrypt\`, or use \`etclite utl restore --key-file\``,
    );
  }
  if (head.toString("latin1").startsWith(guardTitle)) {
    throw new Error(
      `${path} contains no data: unless an etclite member has stopped cleanly, its member/snap/db is only a placeholder, and a copy of it is not a backup. ` +
        "Save snapshots with `etcdctl snapshot save`. If you still have the complete data directory, start etclite on it",
    );
  }
}
