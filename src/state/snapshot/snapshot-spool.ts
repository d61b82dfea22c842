/**
 * The unsent part of a snapshot in a temporary file, so that the snapshot's reader no longer depends on the
 * store.
 */

import { crc32c } from "../../lib/crc32c.ts";
import type { DiskFile } from "../../lib/disk.ts";
import { type DiskSteps, isPause, type Pause } from "../../lib/steps.ts";
import { chunkBytes } from "../../storage/bbolt/chunk-writer.ts";

export type SnapshotChunks = Generator<Uint8Array | Pause, void, undefined>;

/** Approximate size of each write and read. */
const blockBytes = 1024 * 1024;

export class SnapshotSpool {
  readonly #file: DiskFile;
  /**
   * The blocks that were written but not read yet. Each needs a CRC, because the snapshot's own checksum is
   * computed from the bytes read back.
   */
  readonly #blocks: { readonly position: number; readonly length: number; readonly crc: number }[] = [];
  #isComplete = false;
  #changed = Promise.withResolvers<void>();

  constructor(file: DiskFile) {
    this.#file = file;
  }

  /**
   * Copies the rest of `source` to the file. `run` schedules the steps that produce it. Rejects with their
   * errors or the disk's.
   */
  async fill(source: SnapshotChunks, run: <T>(steps: DiskSteps<T>) => Promise<T>): Promise<void> {
    for (let position = 0; ;) {
      const block = await run(nextBlock(source));
      if (block.length === 0) break;
      await this.#file.write(block, position);
      this.#blocks.push({ position, length: block.length, crc: crc32c(block) });
      position += block.length;
      this.#notify();
    }
    this.#isComplete = true;
    this.#notify();
  }

  /**
   * Yields the spooled bytes, also while `fill` is running. Throws if the file cannot be read back intact.
   */
  *chunks(): SnapshotChunks {
    while (this.#blocks.length > 0 || !this.#isComplete) {
      const block = this.#blocks.shift();
      if (block === undefined) {
        yield this.#changed.promise;
        continue;
      }
      const bytes = new Uint8Array(block.length);
      let problem = "checksum mismatch";
      yield this.#file.read(bytes, block.position).then(
        () => {},
        (error: Error) => {
          problem = error.message;
        },
      );
      if (crc32c(bytes) !== block.crc)
        throw new Error(`cannot read the snapshot's temporary file: ${problem}`);
      for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
    }
  }

  /** Releases the file and wakes a reader that waits for data. */
  close(): void {
    this.#notify();
    this.#file.close().catch(() => {});
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }
}

/**
 * Returns about 1 MiB of `source`, after `headerBytes` for the caller's use. At its end, returns only the
 * header.
 */
export function* nextBlock(source: SnapshotChunks, headerBytes = 0): DiskSteps<Uint8Array> {
  const block = new Uint8Array(blockBytes + chunkBytes);
  let length = headerBytes;
  while (length < blockBytes) {
    const { done, value } = source.next();
    if (done) break;
    if (isPause(value)) {
      yield value;
    } else {
      block.set(value, length);
      length += value.length;
    }
  }
  return block.subarray(0, length);
}
