/**
 * Flushes the drive's write cache where a sync does not. That is only on macOS, where it takes
 * fcntl(F_FULLFSYNC), and only on Bun, because Node (libuv) and Deno (Rust) already use that call for every
 * sync.
 *
 * The flush follows a plain sync of the same descriptor. It does nothing on other platforms, or if the C
 * library cannot be loaded.
 */
import { fdatasync, fdatasyncSync, fsync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { startWorker } from "../start-worker.ts";
import { waitForDisk } from "./disk-wait.ts";
import { type FullSync, fullSyncError, loadFullSync } from "./full-sync.ts";

const syncLeavesCache = process.platform === "darwin" && "bun" in process.versions;

/**
 * Several threads, so that the WAL does not wait for the sync of a snapshot. The same number as in libuv's
 * pool.
 */
const threadsMax = 4;

let loaded: { readonly fullSync: FullSync | undefined } | undefined;

function fullSync(): FullSync | undefined {
  loaded ??= { fullSync: syncLeavesCache ? loadFullSync() : undefined };
  return loaded.fullSync;
}

/**
 * False if a power failure can lose data that has been synced, because it may still be in the drive's cache.
 */
export const flushesDriveCache = (): boolean => !syncLeavesCache || fullSync() !== undefined;

/**
 * Blocks the thread, so do not call it on the main thread.
 * @throws Error with the system's code, such as EIO.
 */
export function flushDriveCacheBlocking(fd: number): void {
  const error = fullSyncError(fullSync()?.(fd) ?? 0);
  if (error !== undefined) throw error;
}

/** Rejects with the system's code, such as EIO. `fd` must stay open until then. */
export async function flushDriveCache(fd: number): Promise<void> {
  if (fullSync() === undefined) return;

  const error = fullSyncError(await leastBusyThread().run(fd));
  if (error !== undefined) throw error;
}

/**
 * Makes the data of a file durable on every platform. Blocks the thread, so do not call it on the main
 * thread.
 */
export function syncDataBlocking(fd: number): void {
  waitForDisk(() => {
    fdatasyncSync(fd);
    flushDriveCacheBlocking(fd);
  });
}

/** Makes a file or a directory durable on every platform. */
export const syncHandle = (handle: FileHandle): Promise<void> => syncWith(fsync, handle.fd);

/** Makes the data of a file durable on every platform. `fd` must stay open until then. */
export const syncData = (fd: number): Promise<void> => syncWith(fdatasync, fd);

/** Takes a descriptor, because Yarn's Plug'n'Play replaces `FileHandle` with a class that cannot sync. */
async function syncWith(sync: typeof fsync, fd: number): Promise<void> {
  await new Promise<void>((resolve, reject) => sync(fd, (error) => (error ? reject(error) : resolve())));
  await flushDriveCache(fd);
}

const threads = new Set<SyncThread>();

function leastBusyThread(): SyncThread {
  const [thread] = [...threads].sort((a, b) => a.pendingCount - b.pendingCount);
  const isAvailable = thread !== undefined && (thread.pendingCount === 0 || threads.size === threadsMax);
  if (isAvailable) return thread;

  const started: SyncThread = new SyncThread(() => threads.delete(started));
  threads.add(started);
  return started;
}

/** Keeps the process alive only while a call is pending. */
class SyncThread {
  readonly #worker = startWorker("runtime/disk/full-sync-worker.ts");
  /** In the order of the calls, which the worker keeps. */
  readonly #pending: PromiseWithResolvers<number>[] = [];

  constructor(onExit: () => void) {
    const fail = (error: Error): void => {
      onExit();
      for (const call of this.#pending.splice(0)) call.reject(error);
    };
    this.#worker.on("error", fail);
    this.#worker.on("exit", () => fail(new Error("the thread for F_FULLFSYNC exited")));
    this.#worker.on("message", (errno: number) => {
      this.#pending.shift()?.resolve(errno);
      if (this.#pending.length === 0) this.#worker.unref();
    });
  }

  get pendingCount(): number {
    return this.#pending.length;
  }

  /** Resolves with the result of `FullSync`. */
  run(fd: number): Promise<number> {
    const call = Promise.withResolvers<number>();
    this.#pending.push(call);
    this.#worker.ref();
    this.#worker.postMessage(fd);
    return call.promise;
  }
}
