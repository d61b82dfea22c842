/**
 * Restore, import and export build their output in a staging directory, `<data-dir>/member.<operation>`, and publish it when it
 * is complete. The staging directory is created before any slow step and removed only on success, so it also marks the data
 * directory as incomplete: the server and the offline tools reject it, and repeating the command starts over.
 */

import { rm, rmdir } from "node:fs/promises";
import { join } from "node:path";
import { goQuote } from "../../lib/go-quote.ts";
import { type DirLock, lockDir, lockFileName } from "../../lib/runtime/dir-lock.ts";
import { chownTreeToDirOwner, makeDirForOwner } from "../../lib/runtime/dir-owner.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { parseSegmentName, temporarySuffix } from "../../storage/wal/segment-name.ts";
import { createEtcdGuard } from "./etcd-guard-file.ts";
import { findOperations } from "./inventory.ts";
import {
  type DataPaths,
  etcliteSubdir,
  type MemberDirs,
  memberDirOf,
  names,
  type Operation,
  stagingDirOf,
  stagingNames,
} from "./layout.ts";
import { incompleteError } from "./plan-start.ts";
import { checkStopped, setMemberAside } from "./quarantine.ts";
import { bindWal, readBinding } from "./wal-binding.ts";

/** @throws Error if another operation than `except` is running in `dataDir`, has failed or was interrupted. */
export async function rejectIncomplete(dataDir: string, except: Operation): Promise<void> {
  const error = incompleteError({ dataDir, operations: await findOperations(dataDir) }, except);
  if (error) throw error;
}

/**
 * Creates and locks the staging directory, or locks the one that an interrupted attempt left.
 * @throws DirInUseError if another process is running the same operation.
 */
export async function lockStagingDir(dataDir: string, operation: Operation): Promise<DirLock> {
  await rejectIncomplete(dataDir, operation);
  await makeDirForOwner(dataDir, stagingNames[operation]);
  return lockDir(stagingDirOf(dataDir, operation));
}

/** Deletes the contents of a locked staging directory. */
export async function clearStagingDir(dir: string): Promise<void> {
  for (const name of await nodeDisk.list(dir)) {
    if (name !== lockFileName) await rm(join(dir, name), { recursive: true, force: true });
  }
}

/**
 * Removes what an automatic restore has left. Unlike an operator's restore, it need not block the server, which decides again.
 * @throws DirInUseError if that restore is still running.
 */
export async function abandonAutomaticRestore({ dataDir, walDir }: MemberDirs): Promise<void> {
  const staging = stagingDirOf(dataDir, "automatic restore");
  if (!(await exists(staging))) return;
  const lock = await lockDir(staging);
  await discard({ stores: staging, log: walDir ?? join(staging, names.wal) }).finally(() => lock.release());
  await rm(staging, { recursive: true });
}

/** The paths at which to build the database (a directory that does not exist yet) and the WAL. */
export interface StagedMember {
  readonly store: string;
  readonly log: string;
  /** Must be called before the WAL is written. With `replaces`, it sets the old data aside and returns where it is. */
  prepareWal(): Promise<string[]>;
}

/**
 * Runs `build` and publishes its output as `<data-dir>/member`. Both directories may contain unrelated files. If `build` rejects,
 * its output is removed and the data directory stays marked as incomplete. When root runs it, the output belongs to the owner of the data directory.
 * @throws Error with etcdutl's text if either directory already holds a member's data, unless it `replaces` that.
 */
export async function stageMember<T>(
  { dataDir, walDir, replaces = false }: MemberDirs & { readonly replaces?: boolean | undefined },
  operation: Operation,
  build: (staged: StagedMember) => Promise<T>,
): Promise<T> {
  const [member, staging] = [memberDirOf(dataDir), stagingDirOf(dataDir, operation)];
  const paths = { stores: staging, log: walDir ?? join(staging, names.wal) };
  if (replaces) await checkStopped({ dataDir, walDir });
  else await rejectMember(dataDir);
  if (!replaces && walDir !== undefined && !(await readBinding(paths)).isBound) await rejectWal(walDir);
  const isRetry = await exists(staging);
  const locks = [await lockStagingDir(dataDir, operation)];
  const release = () => {
    for (const lock of locks) lock.release();
  };
  const isWalDirNew = walDir !== undefined && !(await exists(walDir));
  let isStarted = false;
  try {
    // A server may have started since the first check. A server creates `member` before it checks for a
    // staging directory, so at least one side detects the other.
    if (!replaces) await rejectMember(dataDir);
    if (walDir !== undefined) {
      await makeDirForOwner(walDir);
      locks.push(await lockDir(walDir));
    }
    isStarted = true;
    await discard(paths);
    await nodeDisk.makeDir(paths.log);
    const prepareWal = async () => {
      const oldData = replaces ? await setMemberAside({ dataDir, walDir }) : [];
      if (replaces && walDir !== undefined) await rejectWal(walDir);
      // Bind the WAL before writing it, so that a retry recognizes the segments of this attempt.
      await bindWal(paths);
      return oldData;
    };
    const result = await build({ store: join(staging, names.database), log: paths.log, prepareWal });
    await createEtcdGuard(staging);
    if (walDir !== undefined) {
      for (const name of await nodeDisk.list(walDir)) {
        if (isWalFile(name) || name === lockFileName) chownTreeToDirOwner(dataDir, join(walDir, name));
      }
      chownTreeToDirOwner(dataDir, walDir, { recursive: false });
    }
    chownTreeToDirOwner(dataDir, staging);
    // Windows cannot rename a directory that contains an open file.
    if (process.platform === "win32") release();
    await nodeDisk.rename(staging, member);
    await nodeDisk.syncDir(dataDir);
    return result;
  } catch (error) {
    if (isStarted && (await exists(staging))) await discard(paths);
    release();
    const hasMember = await exists(member);
    // Keep the staging directory as a marker, or a server would start here with an empty store. Remove it
    // only if it would block a server that started first.
    if (hasMember && !isRetry) await rm(staging, { recursive: true, force: true });
    else if (await exists(staging)) chownTreeToDirOwner(dataDir, staging);
    if (isStarted && isWalDirNew && !hasMember) await removeEmptyWalDir(paths.log);
    throw error;
  } finally {
    release();
  }
}

async function rejectMember(dataDir: string): Promise<void> {
  if (await exists(memberDirOf(dataDir))) {
    throw new Error(
      `data-dir ${goQuote(dataDir)} not empty or could not be read: ${memberDirOf(dataDir)} exists already`,
    );
  }
}

async function rejectWal(walDir: string): Promise<void> {
  const files = (await exists(walDir)) ? await nodeDisk.list(walDir) : [];
  if (files.some((name) => name.endsWith(".wal")) || (await exists(etcliteSubdir(walDir)))) {
    throw new Error(`wal-dir ${goQuote(walDir)} exists and contains a WAL`);
  }
}

function isWalFile(name: string): boolean {
  const segment = name.endsWith(temporarySuffix) ? name.slice(0, -temporarySuffix.length) : name;
  return parseSegmentName(segment) !== undefined || name === names.walId;
}

/**
 * Deletes the output of an attempt. The ID files are deleted last, because they prove that this attempt wrote
 * the segments.
 */
async function discard(paths: DataPaths): Promise<void> {
  if ((await readBinding(paths)).isBound) {
    for (const name of (await nodeDisk.list(paths.log)).sort()) {
      if (isWalFile(name)) await nodeDisk.remove(join(paths.log, name));
    }
    await nodeDisk.syncDir(paths.log);
  }
  await clearStagingDir(paths.stores);
}

async function removeEmptyWalDir(walDir: string): Promise<void> {
  await rm(join(walDir, lockFileName), { force: true });
  await rmdir(walDir).catch(() => {});
}
