/**
 * The `Disk` implementation on `node:fs`, which Bun, Node and Deno all provide. How a write becomes durable
 * depends on the platform.
 *
 * Linux: `write` followed by `fdatasync`, as in etcd, except on `writeThroughFileSystems`. There, the file is
 * opened a second time with O_DSYNC, which saves one of two thread pool round trips: 175 us instead of 260 us
 * for a 352-byte record on ext4. Sector-aligned writes also bypass the page cache (sector-writer.ts).
 *
 * Windows: `fdatasync` is FlushFileBuffers. sync-dir.ts describes directories.
 *
 * macOS: a plain fsync does not flush the drive's cache; only fcntl(F_FULLFSYNC) does. drive-cache.ts adds it
 * where the runtime does not.
 */

import {
  close,
  constants,
  existsSync,
  fstat,
  ftruncate,
  mkdir,
  mkdirSync,
  open,
  read,
  readdir,
  rename,
  rm,
  write,
} from "node:fs";
import { open as openHandle } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { type Disk, type DiskFile, errnoCodeOf, type OpenMode } from "../../lib/disk.ts";
import { withPath } from "../../lib/system-error.ts";
import { claimed } from "./claimed-files.ts";
import { claimOf, type DirClaim } from "./dir-claim.ts";
import { diskSpace } from "./disk-space.ts";
import { syncData } from "./drive-cache.ts";
import { type FileSystem, fileSystemOf } from "./file-system.ts";
import { fenceOnNfs } from "./nfs-fence.ts";
import { dropCachedPages } from "./page-cache.ts";
import { SectorWriter } from "./sector-writer.ts";
import { syncDir } from "./sync-dir.ts";

/** Owner-only access, because the WAL contains every value. etcd uses the same modes. */
const fileMode = 0o600;
const dirMode = 0o700;

/**
 * The file systems on which the `power-cut` suite shows that an O_DSYNC write is durable, with and without
 * O_DIRECT. open(2) promises that everywhere, but F2FS in Linux 6.1 and 6.12 completes some direct writes
 * without flushing the drive's cache. A stacked file system such as overlayfs does not report what is below
 * it.
 */
const writeThroughFileSystems: readonly FileSystem[] = ["ext4", "xfs"];

/** Whether durable writes to the file at `path` may use O_DSYNC instead of `fdatasync`. */
async function mayWriteThrough(path: string): Promise<boolean> {
  // Deno's `fs.write` would block the event loop until the drive responds, whereas its `fdatasync` runs in a
  // thread.
  if (process.versions["deno"] !== undefined) return false;

  return writeThroughFileSystems.includes(await fileSystemOf(path));
}

const openFlags: Record<OpenMode, number> = {
  read: constants.O_RDONLY,
  write: constants.O_RDWR,
  create: constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC,
};

type Callback<T> = (error: NodeJS.ErrnoException | null, value: T) => void;

/**
 * Promisifies a callback-style call. This is several microseconds faster than `node:fs/promises`, which wraps
 * each file in an object with events and checks.
 */
function promisified<T>(call: (callback: Callback<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    call((error, value) => {
      if (error) reject(error);
      else resolve(value);
    });
  });
}

/** Writes some of `bytes`, starting at `offset`, and resolves to the number of bytes written. */
export type WriteSome = (bytes: Uint8Array, offset: number, position: number) => Promise<number>;

/** Writes all of `bytes`, continuing after short writes (caused by a signal or a nearly full disk). */
export async function writeAll(writeSome: WriteSome, bytes: Uint8Array, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const count = await writeSome(bytes, done, position + done);
    // A write of zero bytes without an error would cause an endless loop.
    if (!(count > 0)) throw Object.assign(new Error("write: no progress"), { code: "EIO" });
    done += count;
  }
}

const openFile = claimed((path: string, flags: number) =>
  promisified<number>((done) => open(path, flags, fileMode, done)),
);

function writerOf(fd: number): WriteSome {
  return (bytes, offset, position) =>
    promisified<number>((done) => write(fd, bytes, offset, bytes.length - offset, position, done));
}

class NodeFile implements DiskFile {
  readonly isFenced: boolean;
  readonly #path: string;
  readonly #fd: number;
  readonly #claim: DirClaim | undefined;
  readonly #isPinned: boolean;
  /** Undefined until the first durable write. */
  #writesThrough: boolean | undefined;
  /** Opened with O_DSYNC on the first durable write that needs it. */
  #durableFd: number | undefined;
  /** Undefined until the first sector-aligned write; null if direct I/O is not supported. */
  #sectors: SectorWriter | undefined | null;

  constructor(path: string, fd: number, mode: OpenMode, isFenced: boolean) {
    this.isFenced = isFenced;
    this.#path = path;
    this.#fd = fd;
    this.#claim = claimOf(path);

    // A new file may be temporary, and get renamed or removed while it is open.
    this.#isPinned = mode === "write";
    if (this.#isPinned) this.#claim?.pin(path);
  }

  readonly #fail = (error: unknown): never => {
    throw withPath(error, this.#path);
  };

  async size(): Promise<number> {
    const { size } = await promisified<{ size: number }>((done) => fstat(this.#fd, done)).catch(this.#fail);
    return size;
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    let total = 0;
    while (total < into.length) {
      const count = await promisified<number>((done) =>
        read(this.#fd, into, total, into.length - total, position + total, done),
      ).catch(this.#fail);
      if (count === 0) break;
      total += count;
    }
    return total;
  }

  write(bytes: Uint8Array, position: number): Promise<void> {
    this.#claim?.noteWrite();
    return writeAll(writerOf(this.#fd), bytes, position).catch(this.#fail);
  }

  async writeDurably(bytes: Uint8Array, position: number): Promise<void> {
    this.#writesThrough ??= await mayWriteThrough(this.#path);
    if (!this.#writesThrough) {
      await this.write(bytes, position);
      await this.sync();
      return;
    }

    this.#claim?.noteWrite();
    if (SectorWriter.takes(bytes, position) && (await this.#writeSectors(bytes, position))) return;
    this.#durableFd ??= await openFile(this.#path, constants.O_WRONLY | constants.O_DSYNC);
    await writeAll(writerOf(this.#durableFd), bytes, position).catch(this.#fail);
  }

  /** Returns false if the caller must fall back to a buffered write. */
  async #writeSectors(bytes: Uint8Array, position: number): Promise<boolean> {
    if (this.#sectors === undefined) this.#sectors = (await claimed(SectorWriter.open)(this.#path)) ?? null;
    if (this.#sectors === null) return false;
    if (await this.#sectors.write(bytes, position).catch(this.#fail)) return true;
    await this.#sectors.close();
    this.#sectors = null;
    return false;
  }

  sync(): Promise<void> {
    return syncData(this.#fd).catch(this.#fail);
  }

  async truncate(sizeBytes: number): Promise<void> {
    await promisified<void>((done) =>
      ftruncate(this.#fd, sizeBytes, done as (error: NodeJS.ErrnoException | null) => void),
    ).catch(this.#fail);
  }

  async close(): Promise<void> {
    if (this.#isPinned) await this.#claim?.unpin(this.#path);

    await this.#sectors?.close();
    this.#sectors = null;
    const fds = this.#durableFd === undefined ? [this.#fd] : [this.#durableFd, this.#fd];
    this.#durableFd = undefined;
    for (const fd of fds) {
      await promisified<void>((done) => close(fd, done as (error?: NodeJS.ErrnoException | null) => void));
    }
  }
}

const diskFailures: readonly unknown[] = ["EIO", "ENOSPC", "EDQUOT", "ESTALE"];

/**
 * For most errors of a recursive `mkdir`, such as EROFS, Node reports the ENOENT of its following `stat`.
 * Creating the topmost missing directory alone shows the real one.
 */
function causeOfFailedMkdir(dir: string, error: unknown): unknown {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") return error;

  let topmost = resolve(dir);
  while (dirname(topmost) !== topmost && !existsSync(dirname(topmost))) topmost = dirname(topmost);
  try {
    mkdirSync(topmost, dirMode);
    return error;
  } catch (cause) {
    return (cause as NodeJS.ErrnoException).code === "EEXIST" ? error : cause;
  }
}

/**
 * Creates a directory durably. A directory entry is durable only once its parent is synced, so the parent of
 * every new directory is synced. The parent of an existing directory is synced too, in case its creator was
 * killed before doing so.
 * @param onUnsynced Receives a disk's failure to sync that parent. Default: the call rejects with it.
 */
export async function makeDir(dir: string, onUnsynced?: (error: Error) => void): Promise<void> {
  const first = await promisified<string | undefined>((done) =>
    mkdir(dir, { recursive: true, mode: dirMode }, done),
  ).catch((error: unknown) => Promise.reject(causeOfFailedMkdir(dir, error)));
  if (first === undefined) {
    await syncDir(dirname(resolve(dir))).catch((error: NodeJS.ErrnoException) => {
      // A user who did not create the directory may lack permission to open its parent, which may also be on
      // a file system that has no sync.
      if (!diskFailures.includes(errnoCodeOf(error))) return;
      if (onUnsynced === undefined) throw error;
      onUnsynced(error);
    });
    return;
  }
  const top = dirname(resolve(first));
  for (let above = dirname(resolve(dir)); ; above = dirname(above)) {
    await syncDir(above);
    if (above === top || above === dirname(above)) return;
  }
}

export const nodeDisk: Disk = {
  list: (dir) => promisified<string[]>((done) => readdir(dir, done)),
  makeDir: claimed(makeDir),
  async open(path, mode) {
    const fd = await openFile(path, openFlags[mode]);

    // The lock is taken on the event loop, which no share but the data directory's may block.
    const writesData = mode !== "read" && claimOf(path) !== undefined;
    if (!writesData) return new NodeFile(path, fd, mode, false);

    const isFenced = await fenceOnNfs(path, fd);
    return new NodeFile(path, fd, mode, isFenced);
  },
  rename: claimed(async (from: string, to: string) => {
    await promisified<void>((done) =>
      rename(from, to, done as (error: NodeJS.ErrnoException | null) => void),
    );
  }),
  remove: claimed(async (path: string) => {
    await promisified<void>((done) => rm(path, done as (error: NodeJS.ErrnoException | null) => void));
  }),
  syncDir,
  freeBytes: async (dir) => (await diskSpace(dir))?.availableBytes,
  async dropCache(path, from) {
    const file = await openHandle(path, "r");
    await dropCachedPages(file, from).finally(() => file.close());
  },
};
