/**
 * Follows the committed frames of a -wal file by their headers. It verifies no checksum, so the result
 * serves only for pacing: the syncs cover the entire files.
 * @see https://sqlite.org/fileformat2.html, "WAL File Format"
 */

import { closeSync, openSync, readSync } from "node:fs";

const fileHeaderBytes = 32;
const frameHeaderBytes = 24;
/** The salts change whenever SQLite starts the file over, so older frames no longer match the file's. */
const fileSaltsOffset = 16;
const frameSaltsOffset = 8;
/** The size of the database in pages in the last frame of a transaction, and 0 in the others. */
const pageCountOffset = 4;

export class WalFrames {
  /** The page of each committed frame. */
  readonly pageNumbers: number[] = [];
  /** The size of the database after the last of them, in pages. */
  pageCount = 0;
  /** Defined if there are frames. */
  descriptor: number | undefined;
  readonly #path: string;
  readonly #frameBytes: number;
  readonly #header = Buffer.alloc(frameHeaderBytes);
  #salts: bigint | undefined;

  constructor(path: string, pageSize: number) {
    this.#path = path;
    this.#frameBytes = frameHeaderBytes + pageSize;
  }

  /** Frames count from 0. */
  offsetOf(frame: number): number {
    return fileHeaderBytes + frame * this.#frameBytes;
  }

  /** Reads the frames that were committed since the last call. Returns whether the file has started over. */
  update(): boolean {
    const { pageNumbers } = this;
    const salts = this.#headerAt(0)?.readBigUInt64BE(fileSaltsOffset);
    const hasStartedOver = salts !== this.#salts;
    if (hasStartedOver) pageNumbers.length = 0;
    this.#salts = salts;

    let committed = pageNumbers.length;
    for (;;) {
      const header = this.#headerAt(this.offsetOf(pageNumbers.length));
      if (header === undefined || header.readBigUInt64BE(frameSaltsOffset) !== salts) break;

      pageNumbers.push(header.readUInt32BE(0));
      const pageCount = header.readUInt32BE(pageCountOffset);
      if (pageCount === 0) continue;

      this.pageCount = pageCount;
      committed = pageNumbers.length;
    }
    pageNumbers.length = committed;
    return hasStartedOver;
  }

  close(): void {
    if (this.descriptor !== undefined) closeSync(this.descriptor);
  }

  /** Undefined at the end of the file, and if it cannot be opened or read. */
  #headerAt(offset: number): Buffer | undefined {
    try {
      this.descriptor ??= openSync(this.#path, "r+");
      const count = readSync(this.descriptor, this.#header, 0, frameHeaderBytes, offset);
      return count === frameHeaderBytes ? this.#header : undefined;
    } catch {
      return undefined;
    }
  }
}
