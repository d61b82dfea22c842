/**
 * Sends the dirty pages of a file to the disk in paced chunks (lib/disk-pacer.ts). A sync would queue all
 * of them at once.
 *
 * This makes nothing durable, so every sync stays where it is, and merely has less left to write. It needs
 * Linux's sync_file_range(2), and therefore Bun or Deno.
 */
import { DiskPacer, diskPageBytes } from "../../lib/disk-pacer.ts";
import { openLibc } from "../libc.ts";
import { waitForDisk } from "./disk-wait.ts";
import { WalActivity } from "./wal-activity.ts";

/** sync_file_range(2). Returns 0 or -1. */
export type SyncFileRange = (fd: number, offset: number, bytes: number, flags: number) => number;

/** SYNC_FILE_RANGE_WAIT_BEFORE, _WRITE and _WAIT_AFTER. */
const writeAndWait = 7;

/**
 * The share of a slow disk, beside the Raft WAL. "low" pauses after each chunk, and "equal" does not. "high"
 * also uses the largest chunks, which slows the WAL's writers down.
 */
export type Priority = "low" | "equal" | "high";

/** The changed parts of a file. A chunk counts only these, however far apart they are. */
export class DirtyPages {
  readonly #numbers = new Set<number>();

  get bytes(): number {
    return this.#numbers.size * diskPageBytes;
  }

  /** Adds the pages that contain the file offsets [start, end). */
  add(start: number, end: number): this {
    const first = Math.floor(start / diskPageBytes);
    for (let number = first; number * diskPageBytes < end; number++) this.#numbers.add(number);
    return this;
  }

  /** Returns the file offsets of the pages, in ascending order. */
  offsets(): Float64Array {
    return Float64Array.from(this.#numbers, (number) => number * diskPageBytes).sort();
  }
}

/** Resolves to undefined where the system call cannot be made. */
export async function loadWriteBack(
  suspensions?: SharedArrayBuffer,
  pacer?: DiskPacer,
): Promise<WriteBack | undefined> {
  if (process.platform !== "linux") return undefined;

  const libc = await openLibc({
    sync_file_range: { parameters: ["i32", "u64", "u64", "u32"], result: "i32" },
  }).catch(() => undefined);
  return libc && new WriteBack(libc.sync_file_range, suspensions, pacer);
}

/**
 * Suspends the write-back that has `suspensions`, from any thread and also in the middle of a file. The syncs
 * then write everything at once, which is faster once nothing else waits for the disk.
 * @returns A function that ends this suspension. Call it at most once.
 */
export function suspendWriteBack(suspensions: SharedArrayBuffer): () => void {
  const count = new Int32Array(suspensions);
  Atomics.add(count, 0, 1);
  Atomics.notify(count, 0);
  return () => void Atomics.sub(count, 0, 1);
}

export function isWriteBackSuspended(suspensions: SharedArrayBuffer): boolean {
  return Atomics.load(new Int32Array(suspensions), 0) !== 0;
}

export class WriteBack {
  priority: Priority = "low";
  /** The total duration of all calls of `write`. */
  waitedMs = 0;
  readonly #syncFileRange: SyncFileRange;
  readonly #pacer: DiskPacer;
  readonly #suspensions: Int32Array;

  /** @param suspensions Four bytes, in which `suspendWriteBack` counts. */
  constructor(
    syncFileRange: SyncFileRange,
    suspensions = new SharedArrayBuffer(4),
    pacer = new DiskPacer(new WalActivity()),
  ) {
    this.#pacer = pacer;
    this.#suspensions = new Int32Array(suspensions);
    this.#syncFileRange = syncFileRange;
  }

  /** Whether the disk can take this many bytes at once. */
  fitsOneChunk(bytes: number): boolean {
    return bytes <= this.#pacer.chunkBytes;
  }

  /**
   * Leaves pages that fit one chunk to the sync. Blocks the thread, so do not call it on the main thread.
   * @throws Error with the code EIO. Treat it as a failed sync: the data may be lost, and the next sync may
   *   not report that.
   */
  write(fd: number, pages: DirtyPages): void {
    if (this.fitsOneChunk(pages.bytes)) return;

    // Without flags the call does no I/O, so it fails only if the kernel lacks it or a sandbox forbids it.
    const isSupported = this.#syncFileRange(fd, 0, 0, 0) === 0;
    if (!isSupported) return;

    const offsets = pages.offsets();
    this.#pacer.start();
    for (let at = 0; at < offsets.length;) {
      if (Atomics.load(this.#suspensions, 0) !== 0) return;

      const bytes = this.#pacer.nextBytes(this.priority === "high");
      const chunk = offsets.subarray(at, at + bytes / diskPageBytes);
      const start = chunk[0]!;
      const end = chunk.at(-1)! + diskPageBytes;
      at += chunk.length;

      const startMs = performance.now();
      const result = waitForDisk(() => this.#syncFileRange(fd, start, end - start, writeAndWait));
      if (result !== 0) throw writeBackError();

      const pauseMs = this.#pacer.pauseAfter(chunk.length * diskPageBytes, performance.now() - startMs);
      if (this.priority === "low" && pauseMs > 0) Atomics.wait(this.#suspensions, 0, 0, pauseMs);
      this.waitedMs += performance.now() - startMs;
    }
  }
}

/** The FFI does not return errno. */
function writeBackError(): NodeJS.ErrnoException {
  const syscall = "sync_file_range";
  return Object.assign(new Error(`EIO: the disk failed a write, ${syscall}`), { code: "EIO", syscall });
}
