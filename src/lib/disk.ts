/**
 * An injectable file system. The server uses the real one (`runtime/disk/disk.ts`). Tests and the
 * simulation use an in-memory one that can lose, tear and fail writes (`lib/testing/fault-disk.ts`).
 *
 * It covers only what a durable log needs. Every operation is asynchronous, because none may block the event
 * loop. Errors are those of `node:fs`, with a `code` such as `ENOSPC`.
 */
export interface Disk {
  /** Lists a directory in unspecified order. Rejects with ENOENT if it does not exist. */
  list(dir: string): Promise<string[]>;
  /** Durably creates a directory and its parents. Does nothing if it exists. */
  makeDir(dir: string): Promise<void>;
  open(path: string, mode: OpenMode): Promise<DiskFile>;
  /**
   * Replaces `to`. Durable only after `syncDir`. Neither file may be open, because Windows does not allow
   * that.
   */
  rename(from: string, to: string): Promise<void>;
  /** Durable only after `syncDir`. */
  remove(path: string): Promise<void>;
  /** Makes file creations, renames and removals in a directory durable. */
  syncDir(dir: string): Promise<void>;
  /**
   * Makes later reads of a file, from the offset `from` on, come from the disk. Absent if there is no cache.
   */
  dropCache?(path: string, from?: number): Promise<void>;
  /** The space that this process may write in `dir`. Absent or undefined if it is unknown. */
  freeBytes?(dir: string): Promise<number | undefined>;
}

/**
 * "read" opens an existing file read-only, "write" opens an existing file read-write, and "create" opens a
 * new, empty file read-write.
 */
export type OpenMode = "read" | "write" | "create";

export interface DiskFile {
  /** True on NFS, where a write fails if this host has lost its lock on the file. */
  readonly isFenced?: boolean;
  size(): Promise<number>;
  /**
   * Reads into `into` from `position`. Returns the number of bytes read, which is short only at end of file.
   */
  read(into: Uint8Array, position: number): Promise<number>;
  /**
   * Writes all of `bytes`, which must not be modified until the promise settles. After a failure, any part
   * may have been written.
   */
  write(bytes: Uint8Array, position: number): Promise<void>;
  /**
   * Like `write`, but resolves only once `bytes` and the new file size would survive a power failure. Earlier
   * writes may remain unsynced. Meant for appends to a log, where it can be faster than `write` and `sync`.
   */
  writeDurably(bytes: Uint8Array, position: number): Promise<void>;
  /** Makes the written data and the file size durable (fdatasync). */
  sync(): Promise<void>;
  truncate(sizeBytes: number): Promise<void>;
  close(): Promise<void>;
}

/** Reads a file that fits in memory. */
export async function readFile(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, "read");
  try {
    const bytes = new Uint8Array(await file.size());
    await file.read(bytes, 0);
    return bytes;
  } finally {
    await file.close();
  }
}

/** Creates or truncates a file, writes `chunks` and syncs it. The caller must sync the directory. */
export async function writeFile(disk: Disk, path: string, chunks: Iterable<Uint8Array>): Promise<void> {
  const file = await disk.open(path, "create");
  try {
    let at = 0;
    for (const chunk of chunks) {
      await file.write(chunk, at);
      at += chunk.length;
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Creates or truncates a file, and writes `text` durably. The caller must sync the directory. */
export async function writeTextFile(disk: Disk, path: string, text: string): Promise<void> {
  await writeFile(disk, path, [new TextEncoder().encode(text)]);
}

/** Atomically replaces the file `name` in `dir` with `text`. The result is durable when this resolves. */
export async function replaceFile(disk: Disk, dir: string, name: string, text: string): Promise<void> {
  const path = `${dir}/${name}`;
  await writeTextFile(disk, `${path}.tmp`, text);
  await disk.rename(`${path}.tmp`, path);
  await disk.syncDir(dir);
}

export interface DiskSpace {
  /** The free space that this process may write. */
  readonly availableBytes: number;
  /** The figure of `df`, which excludes the blocks reserved for root. Default: `availableBytes`. */
  readonly unprivilegedBytes?: number;
  readonly totalBytes: number;
  /** Whether no file can be created, whatever space is free. */
  readonly lacksInodes?: boolean;
}

/** The `errno` of EDQUOT on Linux and on macOS. Neither system's files return the other's number. */
const quotaErrnos: readonly unknown[] = [-122, -69];
/** Deno's asynchronous writes have that number only in their message. */
const denoQuotaPattern = /^Dis[ck] quota exceeded \(os error (122|69)\)/;

/** Returns the name of a system error, such as "ENOSPC". Node and Deno report EDQUOT only by its number. */
export function errnoCodeOf(error: unknown): string | undefined {
  const { code, errno, message } = (error ?? {}) as { code?: unknown; errno?: unknown; message?: unknown };
  const isQuota = quotaErrnos.includes(errno) || denoQuotaPattern.test(String(message));
  if (isQuota) return "EDQUOT";

  return typeof code === "string" ? code : undefined;
}

/** Whether a system call has failed because the disk is full, or a quota is used up. */
export function isNoSpaceError(error: unknown): error is Error {
  const code = errnoCodeOf(error);
  return code === "ENOSPC" || code === "EDQUOT";
}
