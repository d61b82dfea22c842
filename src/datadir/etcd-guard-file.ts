/**
 * The guard at `member/snap/db`, where etcd expects its database. etcd fails to start on it and leaves it
 * unchanged. Without it, etcd would treat the directory as new and silently serve an empty store.
 *
 * It is a regular file, because entry points test for that file, and remove a member that lacks it from the
 * cluster. While the member is stopped, a snapshot may take its place: see stop-snapshot-header.ts.
 */
import { stat } from "node:fs/promises";
import { basename, join } from "node:path";
import { writeFile } from "../lib/disk.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { exists, listIfExists } from "../runtime/files/exists.ts";
import { isStopSnapshot } from "./stop-snapshot-header.ts";

/** The first line of the guard file, by which a copy of it is recognized. */
export const guardTitle = "This is an etclite data directory. etcd cannot use it.";

const guardText = new TextEncoder().encode(`${guardTitle}

member/snap/db is not a database. It occupies that path, so that etcd fails to start here instead of serving an empty store.
etclite keeps its data in member/snap/etclite and member/wal. A failed etcd start does not affect that data.
A copy of this file is not a backup. To make one, run "etcdctl snapshot save", or copy the file after a clean stop, which
replaces it with a snapshot.

To migrate the current data to etcd, stop etclite and export it:

    etclite utl export --to-etcd NEW-DIRECTORY --data-dir THIS-DIRECTORY

Add --wal-dir if the server was started with it. Then start etcd on the new directory, without --wal-dir. For etcd versions
before 3.7, first read "Back to etcd (rollback)" in etclite's docs/operations/migrating-from-etcd.md.

If this directory was migrated from etcd, the original database is member/snap/db.etcd, and etcd's WAL is unchanged.
They contain no writes made after the migration. Never revert a member of a multi-member cluster to them: it would lose
entries that it has acknowledged. To revert a single-member cluster, move "db" and the subdirectories "etclite" of member/snap
and of the WAL directory elsewhere, rename db.etcd to db, and start etcd as before.
`);

/** Larger than any guard file and smaller than any database, which has at least four pages. */
const guardBytesMax = 8192;

/** Return etcd's directories in a `member` directory. */
export const snapDirIn = (member: string): string => join(member, "snap");
export const walDirIn = (member: string): string => join(member, "wal");

/** Returns the path of etcd's database, which is also the path of the guard. */
export const databaseIn = (member: string): string => join(snapDirIn(member), "db");

/**
 * What is in the place of etcd's database. "none": no file. "other": a file that may be a database, a part of
 * one, or a corrupt snapshot.
 */
export type Occupant = "none" | "guard" | "snapshot" | "other";

/** A file that is too small for a database counts as the guard, even if it is empty or corrupt. */
export async function occupantOf(member: string): Promise<Occupant> {
  return occupantByHead(await readDatabaseHead(member));
}

function occupantByHead(head: Uint8Array | undefined): Occupant {
  if (head === undefined) return "none";
  if (isStopSnapshot(head)) return "snapshot";
  return head.length < guardBytesMax ? "guard" : "other";
}

async function readDatabaseHead(member: string): Promise<Uint8Array | undefined> {
  const path = databaseIn(member);
  const isFile = (await exists(path)) && !(await isDirectory(path));
  return isFile ? readHead(path, guardBytesMax) : undefined;
}

/**
 * Returns true if this `member` directory contains an etcd database. With `hasOwnData`, only a valid one
 * counts, so that a corrupt guard or snapshot does not keep the member from its data.
 */
export async function isEtcdMember(member: string, hasOwnData = false): Promise<boolean> {
  const head = await readDatabaseHead(member);
  const occupant = occupantByHead(head);
  if (occupant === "other") return !hasOwnData || isValidDatabase(databaseIn(member));
  if (occupant !== "guard" || hasOwnData) return false;

  // A bbolt database starts with eight zero bytes, the ID of page 0.
  return head!.subarray(0, 8).every((byte) => byte === 0);
}

async function isValidDatabase(path: string): Promise<boolean> {
  const { DatabaseFile } = await import("../storage/bbolt/database-file.ts");
  const { BboltCorruptError } = await import("../storage/bbolt/format.ts");
  try {
    const file = await DatabaseFile.open(nodeDisk, path);
    await file.close();
    return true;
  } catch (error) {
    if (error instanceof BboltCorruptError) return false;
    throw error;
  }
}

const isDirectory = async (path: string): Promise<boolean> => (await stat(path)).isDirectory();

/**
 * Set if `member/snap` has the guard file or a stopped member's snapshot, and nothing else. A server creates
 * its own directory there first, so the file is a copy, or all that an operator has left.
 */
export async function loneOccupantOf(member: string): Promise<"guard" | "snapshot" | undefined> {
  const found = await listIfExists(snapDirIn(member));
  if (found.length !== 1 || found[0] !== basename(databaseIn(member))) return undefined;

  const head = await readDatabaseHead(member);
  if (occupantByHead(head) === "snapshot") return "snapshot";
  return new TextDecoder().decode(head).startsWith(guardTitle) ? "guard" : undefined;
}

/** Returns the path of the marker file that exists while an import from etcd may be incomplete. */
export const importMarker = (member: string): string => `${databaseIn(member)}.importing`;

/** Returns true if an in-place import was started and has not finished. */
export const isBeingImported = (member: string): Promise<boolean> => exists(importMarker(member));

/** Returns the first `length` bytes of a file, or fewer if it is shorter. */
export async function readHead(path: string, length: number): Promise<Uint8Array> {
  const file = await nodeDisk.open(path, "read");
  try {
    const bytes = new Uint8Array(length);
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

/**
 * Durably writes a guard file into a `member` directory that has no etcd database. Does nothing if an
 * intact one exists.
 */
export async function writeEtcdGuardFile(member: string, text: Uint8Array = guardText): Promise<void> {
  const path = databaseIn(member);
  const isOccupied = await exists(path);
  // No rename can replace a directory.
  const isBlocked = isOccupied && (await isDirectory(path));
  if (isOccupied && !isBlocked) {
    const content = await readHead(path, guardBytesMax);
    if (Buffer.compare(content, text) === 0) return;
  }

  await nodeDisk.makeDir(snapDirIn(member));
  const tempPath = await writeTempGuardFile(path, text);
  if (isBlocked) await nodeDisk.rename(path, `${path}.old`);
  await nodeDisk.rename(tempPath, path);
  await nodeDisk.syncDir(snapDirIn(member));
}

/** Returns the temporary path of the guard file before it replaces the database. */
export const tempGuardPath = (path: string): string => `${path}.notice`;

/** Writes and syncs the temporary guard file, and returns its path. The directory is not synced. */
export async function writeTempGuardFile(path: string, text: Uint8Array = guardText): Promise<string> {
  const tempPath = tempGuardPath(path);
  await writeFile(nodeDisk, tempPath, [text]);
  return tempPath;
}
