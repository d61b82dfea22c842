/**
 * Durable writes of a few sectors without write amplification.
 *
 * Through the page cache, a 200-byte write sends a full 4096-byte page to the drive. With O_DIRECT, only the
 * affected sectors are sent. On ext4, an individually synced record of 160 bytes then sends about 880 bytes
 * to the device instead of 4,450, at the same speed. This reduces flash wear per put.
 *
 * Linux requires sector alignment for it, in the file and in memory. Where that is not supported, as on
 * drives with 4096-byte sectors, the kernel rejects the entire call, and the caller falls back to the page
 * cache.
 *
 * Such a write is not durable on every file system. disk.ts decides where it is used.
 */
import { close, constants, open, write } from "node:fs";
import { alignedMemory } from "./aligned-memory.ts";

const sectorBytes = 512;
/**
 * The largest write worth copying to aligned memory. For larger writes, the overhead of a partial page is
 * negligible.
 */
const bytesMax = 64 * 1024;

export class SectorWriter {
  readonly #fd: number;
  readonly #memory: Uint8Array;

  private constructor(fd: number, memory: Uint8Array) {
    this.#fd = fd;
    this.#memory = memory;
  }

  /** Opens an existing file. Resolves to undefined if direct I/O is unavailable. */
  static open(path: string): Promise<SectorWriter | undefined> {
    const memory = alignedMemory(1);
    if (memory === undefined) return Promise.resolve(undefined);
    const flags = constants.O_WRONLY | constants.O_DSYNC | constants.O_DIRECT;
    return new Promise((resolve) => {
      open(path, flags, (error, fd) => resolve(error ? undefined : new SectorWriter(fd, memory)));
    });
  }

  /** Whether a write is sector-aligned and small enough. */
  static takes(bytes: Uint8Array, position: number): boolean {
    return bytes.length <= bytesMax && bytes.length % sectorBytes === 0 && position % sectorBytes === 0;
  }

  /**
   * Resolves to true once the bytes are durable. Resolves to false if direct I/O is not supported or the
   * write was short; the caller must then rewrite all bytes another way. Rejects with `node:fs` errors. Calls
   * must not overlap.
   */
  write(bytes: Uint8Array, position: number): Promise<boolean> {
    this.#memory.set(bytes);
    return new Promise((resolve, reject) => {
      write(this.#fd, this.#memory, 0, bytes.length, position, (error, count) => {
        if (error && error.code !== "EINVAL") reject(error);
        else resolve(!error && count === bytes.length);
      });
    });
  }

  close(): Promise<void> {
    return new Promise((resolve, reject) => close(this.#fd, (error) => (error ? reject(error) : resolve())));
  }
}
