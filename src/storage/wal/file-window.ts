/** A sliding read-ahead buffer over a file. */
import type { DiskFile } from "../../lib/disk.ts";
import { withIoContext } from "./wal.ts";

/**
 * Size of one read. Decoding it takes under 1 ms, or a few ms while the code is cold. Each read yields to the
 * event loop.
 */
const defaultReadBytes = 256 * 1024;

/**
 * The file shrank during a read. This happens on rotation, when the full segment's trailing zeros are
 * truncated.
 */
export class FileTruncatedError extends Error {
  constructor(path: string) {
    super(`wal: ${path} was truncated while being read`);
  }
}

export type ReadableFile = Pick<DiskFile, "size" | "read">;

export class FileWindow {
  readonly path: string;
  readonly sizeBytes: number;
  readonly #file: ReadableFile;
  readonly #readBytes: number;
  /** The backing buffer. `#bytes` is the part that is in use. */
  #buffer = new Uint8Array(0);
  #bytes = this.#buffer;
  #from = 0;
  #pinned = false;

  private constructor(file: ReadableFile, path: string, sizeBytes: number, readBytes: number) {
    this.#file = file;
    this.path = path;
    this.sizeBytes = sizeBytes;
    this.#readBytes = readBytes;
  }

  static async create(file: ReadableFile, path: string, readBytes = defaultReadBytes): Promise<FileWindow> {
    return new FileWindow(file, path, await withIoContext("read", path, file.size()), readBytes);
  }

  /** Returns `count` bytes at `position`, or fewer at the end of the file. */
  async bytes(position: number, count: number): Promise<Uint8Array> {
    const end = Math.min(position + count, this.sizeBytes);
    const start = position - this.#from;
    if (start < 0 || end - this.#from > this.#bytes.length) await this.#move(position, end);
    return this.#bytes.subarray(position - this.#from, Math.max(end, position) - this.#from);
  }

  /** Prevents reuse of the current buffer, so that views returned by `bytes` stay valid. */
  pin(): void {
    this.#pinned = true;
  }

  async #move(position: number, end: number): Promise<void> {
    const count = Math.min(Math.max(end - position, this.#readBytes), this.sizeBytes - position);
    const old = this.#bytes;
    const start = position - this.#from;
    const buffered =
      start >= 0 && start < old.length ? old.subarray(start, start + count) : old.subarray(0, 0);
    if (this.#pinned || count > this.#buffer.length) {
      this.#buffer = new Uint8Array(Math.max(count, Math.min(this.#readBytes, this.sizeBytes)));
      this.#pinned = false;
    }
    const next = this.#buffer.subarray(0, count);
    next.set(buffered);
    this.#bytes = next;
    this.#from = position;
    const missing = next.subarray(buffered.length);
    if (missing.length === 0) return;
    const bytesRead = await withIoContext(
      "read",
      this.path,
      this.#file.read(missing, position + buffered.length),
    );
    if (bytesRead !== missing.length) throw new FileTruncatedError(this.path);
  }
}
