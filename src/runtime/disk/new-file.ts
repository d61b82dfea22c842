/**
 * A file that is written once, sequentially, and not read again soon, such as a backup.
 *
 * Large files use direct I/O (O_DIRECT), which leaves the page cache to other data and needs a quarter of the
 * CPU time: writing and syncing 16 MiB on ext4 takes 6 ms instead of 26 ms. Linux requires block alignment
 * for it, in the file and in memory, so the rest goes through a second descriptor. Only local file systems
 * get direct I/O: mounts of object stores accept just one descriptor that writes in sequence.
 *
 * Direct writes are paced (../../lib/disk-pacer.ts), because the Raft WAL may be on the same disk.
 */

import { close, constants, open, write } from "node:fs";
import { type FileHandle, open as openHandle } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { DiskPacer } from "../../lib/disk-pacer.ts";
import { alignedMemory, largeArraysAreAligned, pageBytes } from "./aligned-memory.ts";
import { writeAll } from "./disk.ts";
import { syncData } from "./drive-cache.ts";
import { type FileSystem, fileSystemOf } from "./file-system.ts";
import { walActivity } from "./wal-activity.ts";

/** The largest block size of any drive. */
const blockBytes = 4096;
/** Size of the write buffer, in 64 KiB WebAssembly pages. */
const pages = 16;
/** Smaller files do not justify allocating the buffer. */
const largeBytes = 256 * 1024;

/** On Deno, `fs.write` would block the event loop until the drive responds. */
const canUseDirectIo = process.platform === "linux" && process.versions["deno"] === undefined;

/** The file systems on which the `power-cut` suite shows that `fdatasync` makes direct writes durable. */
const directFileSystems: readonly FileSystem[] = ["ext4", "xfs", "btrfs", "f2fs", "overlayfs"];

/** The buffer of the last closed file, for reuse. Allocating one is a tenth of the total cost of a file. */
let spareMemory: Uint8Array | undefined;

interface Direct {
  readonly fd: number;
  /** Aligned buffer for the next write. */
  readonly memory: Uint8Array;
}

export class NewFile {
  /** For changing the owner and the mode. */
  readonly handle: FileHandle;
  readonly #direct: Direct | undefined;
  readonly #pacer = new DiskPacer(walActivity);
  #bufferedBytes = 0;
  /** File offset of the next write. */
  #position = 0;

  private constructor(file: FileHandle, direct: Direct | undefined) {
    this.handle = file;
    this.#direct = direct;
  }

  /** Creates the file, whose name must be unused. Like all methods, rejects with `node:fs` errors. */
  static async create(path: string, expectedBytes: number): Promise<NewFile> {
    const file = await openHandle(path, "wx", 0o600);
    const wantsDirectIo = canUseDirectIo && expectedBytes >= largeBytes;
    const direct = wantsDirectIo ? await openDirect(`/proc/self/fd/${file.fd}`) : undefined;
    return new NewFile(file, direct);
  }

  #write(bytes: Uint8Array, position: number): Promise<void> {
    const writeSome = async (_: Uint8Array, offset: number, at: number) =>
      (await this.handle.write(bytes, offset, bytes.length - offset, at)).bytesWritten;
    return writeAll(writeSome, bytes, position);
  }

  /** Appends bytes. Calls must not overlap. */
  async add(bytes: Uint8Array): Promise<void> {
    if (this.#direct === undefined) {
      await this.#write(bytes, this.#position);
      this.#position += bytes.length;
      return;
    }

    const { memory } = this.#direct;
    let taken = await this.#writeInPlace(this.#direct, bytes);
    while (taken < bytes.length) {
      const part = bytes.subarray(taken, taken + memory.length - this.#bufferedBytes);
      memory.set(part, this.#bufferedBytes);
      this.#bufferedBytes += part.length;
      taken += part.length;
      if (this.#bufferedBytes === memory.length) await this.#flushBuffer(this.#direct);
    }
  }

  /**
   * Writes the complete blocks of a large aligned array without copying. Returns the number of bytes written,
   * which may be 0.
   */
  async #writeInPlace({ fd }: Direct, bytes: Uint8Array): Promise<number> {
    const isAligned =
      largeArraysAreAligned && bytes.length >= pageBytes && bytes.byteOffset % blockBytes === 0;
    if (!isAligned || this.#bufferedBytes > 0) return 0;

    const alignedBytes = bytes.length - (bytes.length % blockBytes);
    const written = await this.#writePaced(fd, bytes.subarray(0, alignedBytes));
    this.#position += written;
    return written;
  }

  /**
   * Writes complete blocks at the current position. Resolves to the number of bytes written, which may be
   * fewer.
   */
  async #writePaced(fd: number, blocks: Uint8Array): Promise<number> {
    let written = 0;
    while (written < blocks.length) {
      const chunk = blocks.subarray(written, written + this.#pacer.nextBytes());
      const startMs = performance.now();
      const count = await writeBlocks(fd, chunk, this.#position + written);
      written += count;
      if (count < chunk.length) break;

      const tookMs = performance.now() - startMs;
      const pauseMs = this.#pacer.pauseAfter(count, tookMs);
      if (pauseMs > 0) await sleep(pauseMs);
    }
    return written;
  }

  /** Resolves when the file's contents are durable. Nothing may be appended afterwards. */
  async finish(): Promise<void> {
    if (this.#direct !== undefined) await this.#flushBuffer(this.#direct);
    await syncData(this.handle.fd);
  }

  async #flushBuffer({ fd, memory }: Direct): Promise<void> {
    const alignedBytes = this.#bufferedBytes - (this.#bufferedBytes % blockBytes);
    const written = await this.#writePaced(fd, memory.subarray(0, alignedBytes));
    if (written < this.#bufferedBytes) {
      await this.#write(memory.subarray(written, this.#bufferedBytes), this.#position + written);
    }
    this.#position += this.#bufferedBytes;
    this.#bufferedBytes = 0;
  }

  async close(): Promise<void> {
    if (this.#direct !== undefined) {
      const { fd, memory } = this.#direct;
      await new Promise<void>((resolve) => close(fd, () => resolve()));
      spareMemory = memory;
    }
    await this.handle.close();
  }
}

/** Resolves to undefined if direct I/O is unavailable. */
async function openDirect(path: string): Promise<Direct | undefined> {
  const fileSystem = await fileSystemOf(path);
  if (!directFileSystems.includes(fileSystem)) return undefined;

  const memory = spareMemory ?? alignedMemory(pages);
  spareMemory = undefined;
  if (memory === undefined) return undefined;
  return new Promise((resolve) => {
    open(path, constants.O_WRONLY | constants.O_DIRECT, (error, fd) =>
      resolve(error ? undefined : { fd, memory }),
    );
  });
}

/** Resolves to the number of bytes written, rounded down to complete blocks. */
function writeBlocks(fd: number, memory: Uint8Array, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    write(fd, memory, 0, memory.length, position, (error, count) => {
      if (!error) resolve(count - (count % blockBytes));
      // The kernel rejects the alignment, so the caller writes these bytes without direct I/O.
      else if (error.code === "EINVAL") resolve(0);
      else reject(error);
    });
  });
}
