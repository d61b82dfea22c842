/** Writes a snapshot to a file as it arrives, and verifies the SHA-256 that ends it. */
import { createHash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { unclearedBytes } from "../../../lib/arena.ts";

/** A snapshot's size is a multiple of the sector size, plus the hash. */
const sectorBytes = 512;
const hashBytes = 32;
/** A write for each message would cost more than copying the messages into a buffer of this size. */
const bufferBytes = 1024 * 1024;

export class SnapshotWriter {
  readonly #file: Pick<FileHandle, "writeFile">;
  readonly #hash = createHash("sha256");
  /** The bytes that are neither written nor hashed. The last of them may turn out to be the hash. */
  readonly #buffer = unclearedBytes(bufferBytes + hashBytes);
  #bufferedBytes = 0;
  #writtenBytes = 0;

  constructor(file: Pick<FileHandle, "writeFile">) {
    this.#file = file;
  }

  async add(blob: Uint8Array): Promise<void> {
    const buffer = this.#buffer;
    for (let at = 0; at < blob.length;) {
      const part = blob.subarray(at, at + buffer.length - this.#bufferedBytes);
      buffer.set(part, this.#bufferedBytes);
      this.#bufferedBytes += part.length;
      at += part.length;
      if (this.#bufferedBytes < buffer.length) return;

      await this.#writeData(bufferBytes);
      buffer.copyWithin(0, bufferBytes);
      this.#bufferedBytes = hashBytes;
    }
  }

  /** @throws Error with etcdctl's message if the hash is missing or does not match. */
  async finish(): Promise<void> {
    const end = this.#bufferedBytes;
    if (end % sectorBytes !== hashBytes)
      throw new Error(`sha256 checksum not found [bytes: ${this.#writtenBytes + end}]`);

    const expected = this.#buffer.subarray(end - hashBytes, end);
    await this.#writeData(end - hashBytes);
    const found = this.#hash.digest();
    if (!found.equals(expected))
      throw new Error(`expected sha256 [${expected.join(" ")}], got [${found.join(" ")}]`);

    await this.#file.writeFile(expected);
  }

  async #writeData(bytes: number): Promise<void> {
    const data = this.#buffer.subarray(0, bytes);
    this.#hash.update(data);
    // This continues at the current offset. Unlike `write`, it does not stop after a short write.
    await this.#file.writeFile(data);
    this.#writtenBytes += bytes;
  }
}
