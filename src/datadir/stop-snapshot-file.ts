/** Finds and reads the snapshot that a clean stop has left. See DESIGN.md. */

import { rmdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import type { Disk, DiskFile } from "../lib/disk.ts";
import { isFileSystemCorrupt } from "../lib/system-error.ts";
import { claimed } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { isMissing, listIfExists } from "../runtime/files/exists.ts";
import { databaseIn, readHead, snapDirIn } from "./etcd-guard-file.ts";
import { type MemberDirs, memberDirOf, quarantinePrefix, resolveDataPaths } from "./layout.ts";
import { type DataIdentity, identityIn, stopSnapshotHeaderBytes } from "./stop-snapshot-header.ts";
import { readBinding } from "./wal-binding.ts";

export interface OwnSnapshot {
  readonly path: string;
  /** According to the header, which has no checksum. */
  readonly position: DataIdentity["position"];
}

/** The name of a snapshot that has been set aside, and whose last writes the member has gone on without. */
const abandonedName = "db.ahead";

/**
 * Returns the latest snapshot with the ID of this store: in `member/snap/db`, or where a start has moved it
 * aside. It reads only the headers.
 */
export async function findOwnSnapshot(dirs: MemberDirs): Promise<OwnSnapshot | undefined> {
  const member = memberDirOf(dirs.dataDir);
  const path = databaseIn(member);
  return (await ownAmong([path, ...(await pathsAside(member, basename(path)))], dirs))[0];
}

/**
 * Call before a member continues after entry `index`. Its new entries will have the indexes and terms of any
 * lost ones, so the WAL would seem to continue a snapshot that has those. Only renames such snapshots.
 */
export async function abandonSnapshotsAfter(dirs: MemberDirs, index: number): Promise<void> {
  const member = memberDirOf(dirs.dataDir);
  const paths = await pathsAside(member, basename(databaseIn(member)));
  for (const { path, position } of await ownAmong(paths, dirs)) {
    if (position.appliedIndex <= index) continue;

    await nodeDisk.rename(path, join(dirname(path), abandonedName));
    await nodeDisk.syncDir(dirname(path));
  }
}

/** Returns those that `abandonSnapshotsAfter` has renamed, the latest first. */
export async function findAbandonedSnapshots(dirs: MemberDirs): Promise<OwnSnapshot[]> {
  return ownAmong(await pathsAside(memberDirOf(dirs.dataDir), abandonedName), dirs);
}

async function pathsAside(member: string, name: string): Promise<string[]> {
  const entries = await listIfExists(snapDirIn(member));
  const quarantines = entries.filter((entry) => entry.startsWith(quarantinePrefix));
  return quarantines.map((quarantine) => join(snapDirIn(member), quarantine, name));
}

/** The latest is first. */
async function ownAmong(paths: readonly string[], { dataDir, walDir }: MemberDirs): Promise<OwnSnapshot[]> {
  if (paths.length === 0) return [];

  // The disk may have lost one of the two copies of the ID.
  const binding = await readBinding(await resolveDataPaths(dataDir, walDir));
  const storeId = (binding.walId ?? binding.storeId)?.trim();
  if (storeId === undefined) return [];

  const own: OwnSnapshot[] = [];
  for (const path of paths) {
    const identity = await readIdentity(path);
    if (identity?.storeId === storeId) own.push({ path, position: identity.position });
  }
  return own.sort((a, b) => b.position.appliedIndex - a.position.appliedIndex);
}

/** A file that will stay unreadable must not keep a member from its other copies. */
async function readIdentity(path: string): Promise<DataIdentity | undefined> {
  try {
    return identityIn(await readHead(path, stopSnapshotHeaderBytes));
  } catch (caught) {
    const error = caught as NodeJS.ErrnoException;
    const isUnreadable = ["EIO", "EISDIR", "EACCES"].includes(error.code ?? "") || isFileSystemCorrupt(error);
    if (isMissing(error) || isUnreadable) return undefined;
    throw error;
  }
}

/** Moves a snapshot that has been set aside into another quarantine, and removes its own if that is empty. */
export async function moveSnapshot({ path }: OwnSnapshot, quarantine: string): Promise<void> {
  await nodeDisk.rename(path, join(quarantine, basename(path)));
  await nodeDisk.syncDir(quarantine);
  await claimed(rmdir)(dirname(path));
}

/** Returns a view of `disk` that shows such a file as etcd's tools would have saved it. */
export function withoutHeader(disk: Disk): Disk {
  return { ...disk, open: async (path, mode) => afterHeader(await disk.open(path, mode)) };
}

function afterHeader(file: DiskFile): DiskFile {
  const bytes = stopSnapshotHeaderBytes;
  return {
    size: async () => Math.max(0, (await file.size()) - bytes),
    read: (into, position) => file.read(into, position + bytes),
    write: (data, position) => file.write(data, position + bytes),
    writeDurably: (data, position) => file.writeDurably(data, position + bytes),
    truncate: (size) => file.truncate(size + bytes),
    sync: () => file.sync(),
    close: () => file.close(),
  };
}
