/**
 * bbolt's pages have no checksums, so an import would store whatever a bad read of the file returns. These
 * checksums are taken while the file is written or verified, and checked when it is read again.
 */
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { crc32 } from "../../runtime/crc32.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { blockBytes } from "./block-cache.ts";

export class BlockChecksums {
  readonly #sums: number[] = [];
  #sizeBytes = 0;

  /** Appends the next bytes of the file. */
  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const block = Math.floor(this.#sizeBytes / blockBytes);
      const leftInBlock = (block + 1) * blockBytes - this.#sizeBytes;
      const part = bytes.subarray(at, at + leftInBlock);
      this.#sums[block] = crc32(part, this.#sums[block] ?? 0);
      this.#sizeBytes += part.length;
      at += part.length;
    }
  }

  /** Returns the added part of `file`. Its reads reject if a block repeatedly differs from what was added. */
  verifying(file: DiskFile, disk: Disk, path: string): Pick<DiskFile, "read" | "size" | "close"> {
    const readBlock = async (block: Uint8Array, start: number) => {
      const count = await file.read(block, start);
      if (count === block.length && crc32(block, 0) === this.#sums[start / blockBytes]) return;
      throw new Error(`checksum mismatch at offset ${start} of ${path}; check the disk`);
    };

    const read = async (into: Uint8Array, position: number) => {
      const end = Math.min(position + into.length, this.#sizeBytes);
      for (let start = position - (position % blockBytes); start < end; start += blockBytes) {
        const blockEnd = Math.min(start + blockBytes, this.#sizeBytes);
        const isWhollyWanted = start >= position && blockEnd <= end;
        const block = isWhollyWanted
          ? into.subarray(start - position, blockEnd - position)
          : new Uint8Array(blockEnd - start);
        await confirmRead(() => readBlock(block, start), { dropCaches: () => disk.dropCache?.(path, start) });
        if (isWhollyWanted) continue;

        const from = Math.max(start, position);
        into.set(block.subarray(from - start, end - start), from - position);
      }
      return Math.max(0, end - position);
    };

    return { read, size: async () => this.#sizeBytes, close: () => file.close() };
  }
}
