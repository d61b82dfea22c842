/**
 * Reads ranges of a file through a small block cache. A bucket's pages are mostly consecutive, so one read
 * usually serves sixteen pages.
 */
import { unclearedBytes } from "../../lib/arena.ts";
import type { DiskFile } from "../../lib/disk.ts";

export const blockBytes = 64 * 1024;
/** 4 MiB in total. A tree traversal only revisits the ancestors of the current leaf. */
const blocksMax = 64;

export class FileBlockCache {
  readonly #file: Pick<DiskFile, "read">;
  readonly #sizeBytes: number;
  /** In insertion order, oldest first. */
  readonly #blocks = new Map<number, Uint8Array>();

  constructor(file: Pick<DiskFile, "read">, sizeBytes: number) {
    this.#file = file;
    this.#sizeBytes = sizeBytes;
  }

  /**
   * Returns the range if it is cached. The range must be within the file. The returned bytes are never
   * overwritten.
   */
  peek(position: number, length: number): Uint8Array | undefined {
    const at = Math.floor(position / blockBytes);
    const block = this.#blocks.get(at);
    if (block === undefined) return undefined;
    const offset = position - at * blockBytes;
    return offset + length <= block.length ? block.subarray(offset, offset + length) : undefined;
  }

  /**
   * Like `peek`, but reads from the file.
   * @throws The system error, or an Error if the file was truncated after it was opened.
   */
  async read(position: number, length: number): Promise<Uint8Array> {
    const at = Math.floor(position / blockBytes);
    const offset = position - at * blockBytes;
    if (offset + length > blockBytes) return await this.#readFile(position, length);
    const start = at * blockBytes;
    const block = await this.#readFile(start, Math.min(blockBytes, this.#sizeBytes - start));
    this.#blocks.delete(at);
    this.#blocks.set(at, block);
    if (this.#blocks.size > blocksMax) this.#blocks.delete(this.#blocks.keys().next().value!);
    return block.subarray(offset, offset + length);
  }

  async #readFile(position: number, length: number): Promise<Uint8Array> {
    const bytes = unclearedBytes(length);
    const count = await this.#file.read(bytes, position);
    if (count < length) throw new Error(`unexpected end of file at offset ${position + count}`);
    return bytes;
  }
}
