/** Opens the data directory of a stopped server for the offline tools. */

import { join } from "node:path";
import { missingWalError } from "../../lib/lost-data-error.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { DirInUseError, type DirLock, lockDir } from "../../runtime/files/dir-lock.ts";
import { chownTreeToDirOwner } from "../../runtime/files/dir-owner.ts";
import { exists } from "../../runtime/files/exists.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { isEtcdMember } from "../etcd-guard-file.ts";
import { hasEntry, type LockedInventory, takeInventory, takeLockedInventory } from "../inventory.ts";
import { kindOf, type MemberDirs, memberDirOf, names } from "../layout.ts";
import { bindingError, incompleteError } from "../plan-start.ts";
import { claimDirs, lockWalDir } from "../wal-binding.ts";

export interface StoppedDir {
  readonly backend: Backend;
  readonly found: LockedInventory;
  close(): Promise<void>;
}

/** Called with true when another process has a lock, and with false once that lock has been taken. */
export type OnLockWait = (isWaiting: boolean) => void;

const pollIntervalMs = 50;

/**
 * Locks the data directory and opens its backend.
 * @throws Error if the directory is invalid, or is still in use after `timeoutMs` (0 waits forever).
 */
export async function openStopped(
  dataDir: string,
  timeoutMs: number,
  onLockWait?: OnLockWait,
): Promise<StoppedDir> {
  const member = memberDirOf(dataDir);
  const dir = await storeOf(dataDir);
  const lock = await whenUnlocked(() => lockDir(member), timeoutMs, onLockWait);
  try {
    const found = await takeLockedInventory({ dataDir, walDir: undefined });
    rejectLeftoverWal(found);
    const backend = await openBackend({ kind: "sqlite", dir });
    return {
      backend,
      found,
      close: async () => {
        await backend.close();
        lock.release();
      },
    };
  } catch (error) {
    lock.release();
    throw error;
  }
}

export interface LockedDataDir extends DirLock {
  /** The directory of the database. */
  readonly store: string;
  readonly found: LockedInventory;
}

interface LockOptions {
  /** For a repair, which can replace a database that is gone. */
  readonly mayLackDatabase?: boolean;
  readonly onLockWait?: OnLockWait | undefined;
}

/**
 * Locks the data directory and the WAL directory, for tools that read both.
 * @param timeoutMs How long to wait for each lock: 0 waits forever, and undefined does not wait.
 * @throws DirInUseError if a server holds either lock.
 */
export async function lockStopped(
  dataDir: string,
  walDir: string | undefined,
  timeoutMs: number | undefined,
  { mayLackDatabase = false, onLockWait }: LockOptions = {},
): Promise<LockedDataDir> {
  const member = memberDirOf(dataDir);
  const store = await storeOf(dataDir, mayLackDatabase);
  const lock = await whenUnlocked(() => lockDir(member), timeoutMs, onLockWait);
  try {
    const found = await takeLockedInventory({ dataDir, walDir });
    rejectLeftoverWal(found);

    const walLock = (await exists(found.log))
      ? await whenUnlocked(() => lockWalDir(found.log, member), timeoutMs, onLockWait)
      : undefined;

    const claim = claimDirs({ dataDir, walDir });
    claim.pin(found.stores);
    claim.pin(found.log);
    const release = () => {
      claim.release();
      walLock?.release();
      lock.release();
    };
    return { store, found, release };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/**
 * Releases a directory that a command has changed. If root has run that, the directory's owner first gets the
 * new files, or the service could not start. Unrelated files in the WAL directory keep their owner.
 */
export async function releaseToOwner({ found, release }: LockedDataDir): Promise<void> {
  const { member, stores, log } = found;
  try {
    chownTreeToDirOwner(member, stores);
    if (!(await exists(log))) return;

    for (const name of await nodeDisk.list(log)) {
      if (kindOf(found, log, name) === "WAL") chownTreeToDirOwner(member, join(log, name));
    }
    chownTreeToDirOwner(member, log, { recursive: false });
  } finally {
    release();
  }
}

function rejectLeftoverWal({ leftoverWal }: LockedInventory): void {
  if (leftoverWal === undefined) return;
  throw new Error(
    `${leftoverWal} is left over from a database that has been replaced by a copy: move it away, or start the server once`,
  );
}

/** Like `takeLockedInventory`, but takes the lock itself, and opens no database if it cannot. */
export async function takeInventoryOfStopped(dirs: MemberDirs): Promise<LockedInventory> {
  const found = await takeInventory(dirs);
  if (found.databases.length === 0) return found;

  const lock = await lockDir(found.member).catch(() => undefined);
  return lock ? takeLockedInventory(dirs).finally(lock.release) : found;
}

/**
 * Returns the backend's directory.
 * @throws Error if there is no backend or a snapshot installation is unfinished.
 */
export async function storeOf(dataDir: string, mayLackDatabase = false): Promise<string> {
  const found = await takeInventory({ dataDir, walDir: undefined });
  const { member, stores, databases } = found;
  const error = incompleteError(found);
  if (error) throw error;
  if (found.etcd === "converting" && (await isEtcdMember(member))) {
    throw new Error(
      `data directory ${dataDir} is incomplete: the import from etcd was interrupted or is still running. Start the server to repeat it`,
    );
  }
  const isInstalling =
    databases.length > 1 || (databases.length === 0 && hasEntry(found, names.secondDatabase));
  if (isInstalling || hasEntry(found, names.repaired)) {
    const what = isInstalling ? "a leader's snapshot" : "a repaired database";
    throw new Error(`${what} is being installed in ${stores}: start the server once, so that it is finished`);
  }
  const dir = databases[0]?.dir ?? join(stores, names.database);
  if (await exists(join(dir, "store.db"))) return dir;
  if (found.etcd === "data") {
    throw new Error(`${dataDir} is an etcd data directory: use etcdutl, or \`etclite utl import\` it first`);
  }
  if (mayLackDatabase && (await exists(stores))) return dir;

  throw new Error(
    `stat ${join(dir, "store.db")}: no such file or directory: check the path, and that its disk is mounted. ` +
      "If the database is lost and the server does not start, restore a snapshot or a backup",
  );
}

/**
 * @throws Error unless the WAL directory is that of this data directory. The WAL itself may have been lost.
 */
export function requireOwnWal({ store, found }: LockedDataDir): void {
  const error = bindingError(found);
  if (error) throw error;
  if (!found.hasWal && !found.isBound) throw missingWalError(store, found.log);
}

async function whenUnlocked(
  lock: () => Promise<DirLock>,
  timeoutMs: number | undefined,
  onWait: OnLockWait | undefined,
): Promise<DirLock> {
  const started = performance.now();
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      const taken = await lock();
      if (hasWaited) onWait?.(false);
      return taken;
    } catch (error) {
      const isDone = timeoutMs === undefined || (timeoutMs > 0 && performance.now() - started >= timeoutMs);
      if (!(error instanceof DirInUseError) || isDone) throw error;
    }

    if (!hasWaited) onWait?.(true);
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }
}
