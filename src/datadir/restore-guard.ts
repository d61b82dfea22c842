/**
 * Puts the guard back in `member/snap/db` before a member's data changes. A snapshot that stayed there would
 * give old data to whoever copies the file.
 */
import { isNoSpaceError, writeFile } from "../lib/disk.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { chownTreeToDirOwner } from "../runtime/files/dir-owner.ts";
import { databaseIn, occupantOf, readHead, writeEtcdGuardFile } from "./etcd-guard-file.ts";
import { setAside } from "./set-aside.ts";
import { type DataIdentity, isSnapshotOf, stopSnapshotHeaderBytes } from "./stop-snapshot-header.ts";

/**
 * Durably replaces a snapshot, or whatever else may be one, with the guard. Does nothing if there is none.
 * The caller must hold the lock on `member`.
 * @param intact The data of the member's database, if that is known to be intact. Only its own snapshot is
 *   deleted. Any other file may be someone's only backup, and is moved aside.
 * @returns The directory to which the file was moved, if any.
 */
export async function restoreGuard(member: string, intact?: DataIdentity): Promise<string | undefined> {
  const occupant = await occupantOf(member);
  if (occupant === "none" || occupant === "guard") return undefined;

  const path = databaseIn(member);
  const isOwn = intact !== undefined && isSnapshotOf(await readHead(path, stopSnapshotHeaderBytes), intact);
  const [quarantine] = isOwn ? [] : await setAside([{ path }]);
  if (quarantine !== undefined) chownTreeToDirOwner(member, quarantine);

  try {
    await writeEtcdGuardFile(member);
  } catch (error) {
    if (!isNoSpaceError(error)) throw error;

    // An empty file is a guard too, and a start writes its text again.
    await writeFile(nodeDisk, path, []);
  }
  chownTreeToDirOwner(member, path);
  return quarantine;
}
