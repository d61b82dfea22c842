/**
 * Binds a WAL to its data directory with a random ID that both store. Member and cluster IDs cannot do that: they are derived
 * from URLs and the cluster token, so a restored or re-created member has the same ones.
 *
 * The ID is written after the WAL's first segment, to the data directory first. A data directory with an ID has therefore had a
 * WAL, and a WAL with an ID has had a data directory with the same ID. Directories without an ID are bound at the next start.
 *
 * A server also records its `user` label in the WAL directory. When the data directory is empty, only that label distinguishes a
 * member that has lost its disk, and may discard the WAL, from one that was given another member's WAL.
 */
import { randomBytes } from "node:crypto";
import { readFile, realpath, rm } from "node:fs/promises";
import { join, sep } from "node:path";
import { writeTextFile } from "../../lib/disk.ts";
import { LostDataError, missingWalError } from "../../lib/lost-data-error.ts";
import { crc32 } from "../../lib/runtime/crc32.ts";
import { type DirLock, lockDir } from "../../lib/runtime/dir-lock.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { walExists } from "../../storage/wal/open.ts";
import type { DataPaths } from "./data-paths.ts";

/** The two names differ because `--wal-dir` may name the `member` directory. */
const idFileOfStore = ({ stores }: DataPaths): string => join(stores, "id");
export const idFileOfWal = (walDir: string): string => join(walDir, "owner");

/**
 * Locks an existing WAL directory. The caller holds the lock of `member`, which may be the same directory.
 * @throws DirInUseError if another server or tool holds the lock.
 */
export async function lockWalDir(walDir: string, member: string): Promise<DirLock> {
  return (await realpath(walDir)) === (await realpath(member)) ? { release: () => {} } : lockDir(walDir);
}

/**
 * Verifies that the WAL directory belongs to the data directory. Changes nothing.
 * @param user The label that this server passes to `bindWal`.
 * @returns "new" if there is neither a WAL nor a database.
 * @throws LostDataError if the directory of one of the two is missing, and Error if the WAL belongs to a different data directory.
 */
export async function verifyWalBinding(
  paths: DataPaths,
  user?: string,
  acceptsMissingWal = false,
): Promise<"new" | "existing"> {
  const { stores, log } = paths;
  const [storeFile, walFile] = [idFileOfStore(paths), idFileOfWal(log)];
  const storeId = await readId(storeFile);
  if (!(await walExists(log))) {
    if (!(await exists(join(stores, "store"))) && !(await exists(join(stores, "store.2")))) return "new";
    if (storeId === undefined || acceptsMissingWal || (await isWalBound(paths))) return "existing";
    throw missingWalError(stores, log);
  }
  const walId = await readId(walFile);
  if (walId === undefined || walId === storeId) return "existing";
  const advice = "check --data-dir and --wal-dir, and that both disks are mounted";
  if (storeId === undefined) {
    const isOwn = log.startsWith(stores + sep) || (await readText(walFile)) === `${walId}${user}`;
    throw new (isOwn ? LostDataError : Error)(
      `the WAL in ${log} belongs to another data directory (${storeFile} is missing or corrupt): ${advice}` +
        (isOwn ? `. If the database is gone, remove ${walFile} to rebuild it from the WAL` : ""),
    );
  }
  throw new Error(
    `the WAL in ${log} belongs to another data directory (${walFile} differs from ${storeFile}): ${advice}`,
  );
}

/**
 * Writes the ID to both directories, and `user` (ASCII) to the WAL directory, unless already present. The
 * result is durable when this resolves.
 */
export async function bindWal(paths: DataPaths, user = ""): Promise<void> {
  const id = (await readId(idFileOfStore(paths))) ?? withChecksum(randomBytes(16).toString("hex"));
  await writeId(paths.stores, idFileOfStore(paths), id);
  await writeId(paths.log, idFileOfWal(paths.log), id + user);
}

/** Removes the IDs that remain after both the WAL and the database were deleted or moved away. */
export async function unbindWal(paths: DataPaths): Promise<void> {
  for (const path of [idFileOfWal(paths.log), idFileOfStore(paths)]) await rm(path, { force: true });
}

/** Whether both directories have the same valid ID. */
export async function isWalBound(paths: DataPaths): Promise<boolean> {
  const id = await readId(idFileOfStore(paths));
  return id !== undefined && id === (await readId(idFileOfWal(paths.log)));
}

const withChecksum = (random: string): string => `${random}-${crc32(random).toString(16)}\n`;

/** Returns undefined if the file is missing or fails its checksum. */
async function readId(path: string): Promise<string | undefined> {
  const text = await readText(path);
  const id = withChecksum(text.slice(0, 32));
  return text.startsWith(id) ? id : undefined;
}

function readText(path: string): Promise<string> {
  return readFile(path, "latin1").catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
    return "";
  });
}

/** An interrupted write fails the checksum, so no temporary file is needed. */
async function writeId(dir: string, path: string, text: string): Promise<void> {
  if ((await readText(path)) === text) return;
  await writeTextFile(nodeDisk, path, text);
  await nodeDisk.syncDir(dir);
}
