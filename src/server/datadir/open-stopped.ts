/** Opens the data directory of a stopped server for the offline tools. */
import { join } from "node:path";
import { DirInUseError, type DirLock, lockDir } from "../../lib/runtime/dir-lock.ts";
import { exists } from "../../lib/runtime/exists.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { type DataPaths, resolveDataPaths } from "./data-paths.ts";
import { isBeingAdopted, isEtcdMember } from "./etcd-guard-file.ts";
import { readMarker } from "./shared-log-marker.ts";
import { rejectIncomplete } from "./staging.ts";
import { lockWalDir } from "./wal-binding.ts";

export interface StoppedDir {
  readonly backend: Backend;
  close(): Promise<void>;
}

const pollIntervalMs = 50;

/**
 * Locks the data directory and opens its backend.
 * @throws Error if the directory is invalid, or is still in use after `timeoutMs` (0 waits forever).
 */
export async function openStopped(dataDir: string, timeoutMs: number): Promise<StoppedDir> {
  const member = join(dataDir, "member");
  const dir = await storeOf(dataDir);
  const lock = await whenUnlocked(() => lockDir(member), timeoutMs);
  try {
    const backend = await openBackend({ kind: "sqlite", dir });
    return {
      backend,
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
  readonly paths: DataPaths;
  /** Whether the directory is the cache of a shared log, which has no WAL. */
  readonly isCache: boolean;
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
): Promise<LockedDataDir> {
  const member = join(dataDir, "member");
  const store = await storeOf(dataDir);
  const lock = await whenUnlocked(() => lockDir(member), timeoutMs);
  try {
    const paths = await resolveDataPaths(dataDir, walDir);
    const isCache = (await readMarker(member)) !== undefined;
    const walLock = (await exists(paths.log))
      ? await whenUnlocked(() => lockWalDir(paths.log, member), timeoutMs)
      : undefined;
    const release = () => {
      walLock?.release();
      lock.release();
    };
    return { store, paths, isCache, release };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/**
 * Returns the backend's directory.
 * @throws Error if there is no backend or a snapshot installation is unfinished.
 */
export async function storeOf(dataDir: string): Promise<string> {
  await rejectIncomplete(dataDir);
  const member = join(dataDir, "member");
  if ((await isBeingAdopted(member)) && (await isEtcdMember(member))) {
    throw new Error(
      `data directory ${dataDir} is incomplete: the import from etcd was interrupted or is still running. Start the server to repeat it`,
    );
  }
  const { stores } = await resolveDataPaths(dataDir, undefined);
  const dir = join(stores, "store");
  const second = join(stores, "store.2");
  // After a leader's snapshot is installed, `store.2` may be the only backend. It is renamed at the next
  // start.
  if ((await exists(second)) && ((await exists(dir)) || (await exists(`${second}.unfinished`)))) {
    throw new Error(
      `a leader's snapshot is being installed in ${stores}: start the server once, so that it is finished`,
    );
  }
  for (const store of [dir, second]) if (await exists(join(store, "store.db"))) return store;
  if (await isEtcdMember(member)) {
    throw new Error(`${dataDir} is an etcd data directory: use etcdutl, or \`etclite utl import\` it first`);
  }
  throw new Error(`stat ${join(dir, "store.db")}: no such file or directory`);
}

async function whenUnlocked(lock: () => Promise<DirLock>, timeoutMs: number | undefined): Promise<DirLock> {
  const started = performance.now();
  for (;;) {
    try {
      return await lock();
    } catch (error) {
      const isDone = timeoutMs === undefined || (timeoutMs > 0 && performance.now() - started >= timeoutMs);
      if (!(error instanceof DirInUseError) || isDone) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }
}
