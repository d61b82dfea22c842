/**
 * Sends the dirty pages of a file to the disk in paced chunks (../../disk-pacer.ts). A sync would queue all
 * of them at once.
 *
 * This makes nothing durable, so every sync stays where it is, and merely has less left to write. It needs
 * Linux's sync_file_range(2), and therefore Bun or Deno.
 */
import { chunkBytesMax, DiskPacer } from "../../disk-pacer.ts";
import { openLibc } from "../libc.ts";

/** sync_file_range(2). Returns 0 or -1. */
export type SyncFileRange = (fd: number, offset: number, bytes: number, flags: number) => number;

/** SYNC_FILE_RANGE_WAIT_BEFORE, _WRITE and _WAIT_AFTER. */
const writeAndWait = 7;

/**
 * The share of a slow disk, beside the Raft WAL. "low" pauses after each chunk, and "equal" does not. "high"
 * also uses the largest chunks, which slows the WAL's writers down.
 */
export type Priority = "low" | "equal" | "high";

export interface DirtyRange {
  /** File offsets, [start, end). */
  readonly start: number;
  readonly end: number;
  /** A lower bound of the dirty bytes in the range, from which the disk's speed is measured. Default 0. */
  readonly dirtyBytes?: number;
}

/** Resolves to undefined where the system call cannot be made. */
export async function loadWriteBack(suspensions?: SharedArrayBuffer): Promise<WriteBack | undefined> {
  if (process.platform !== "linux") return undefined;

  const libc = await openLibc({
    sync_file_range: { parameters: ["i32", "u64", "u64", "u32"], result: "i32" },
  }).catch(() => undefined);
  return libc && new WriteBack(libc.sync_file_range, suspensions);
}

/**
 * Suspends the write-back that has `suspensions`, from any thread and also in the middle of a file. The syncs
 * then write everything at once, which is faster once nothing else waits for the disk.
 * @returns A function that ends this suspension. Call it at most once.
 */
export function suspendWriteBack(suspensions: SharedArrayBuffer): () => void {
  const count = new Int32Array(suspensions);
  Atomics.add(count, 0, 1);
  return () => void Atomics.sub(count, 0, 1);
}

export class WriteBack {
  priority: Priority = "low";
  /** The total duration of all calls of `write`. */
  waitedMs = 0;
  readonly #syncFileRange: SyncFileRange;
  readonly #pacer = new DiskPacer();
  readonly #suspensions: Int32Array;

  /** @param suspensions Four bytes, in which `suspendWriteBack` counts. */
  constructor(syncFileRange: SyncFileRange, suspensions = new SharedArrayBuffer(4)) {
    this.#suspensions = new Int32Array(suspensions);
    this.#syncFileRange = syncFileRange;
  }

  /** Whether the disk can take this many bytes at once. */
  fitsOneChunk(bytes: number): boolean {
    return bytes <= this.#pacer.chunkBytes;
  }

  /**
   * Blocks the thread, so do not call it on the main thread.
   * @throws Error with the code EIO. Treat it as a failed sync: the data may be lost, and the next sync may
   *   not report that.
   */
  write(fd: number, { start, end, dirtyBytes = 0 }: DirtyRange): void {
    // Without flags the call does no I/O, so it fails only if the kernel lacks it or a sandbox forbids it.
    const isSupported = this.#syncFileRange(fd, 0, 0, 0) === 0;
    if (!isSupported) return;

    const isMeasurable = !this.fitsOneChunk(dirtyBytes);
    let busyMs = 0;
    for (let at = start; at < end; ) {
      if (Atomics.load(this.#suspensions, 0) !== 0) return;

      const bytes = this.priority === "high" ? chunkBytesMax : this.#pacer.chunkBytes;
      const startMs = performance.now();
      const result = this.#syncFileRange(fd, at, bytes, writeAndWait);
      if (result !== 0) throw writeBackError();

      const tookMs = performance.now() - startMs;
      busyMs += tookMs;
      at += bytes;

      const pauseMs = this.#pacer.pauseAfter(bytes, tookMs);
      if (this.priority === "low" && pauseMs > 0) Atomics.wait(this.#suspensions, 0, 0, pauseMs);
      this.waitedMs += performance.now() - startMs;
    }
    if (isMeasurable) this.#pacer.measured(dirtyBytes, busyMs);
  }
}

/** The FFI does not return errno. */
function writeBackError(): NodeJS.ErrnoException {
  const syscall = "sync_file_range";
  return Object.assign(new Error(`EIO: the disk failed a write, ${syscall}`), { code: "EIO", syscall });
}
