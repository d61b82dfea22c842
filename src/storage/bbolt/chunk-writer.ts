/**
 * Splits a byte stream into fixed-size chunks. Chunks start at page boundaries, so a single page never spans
 * two chunks and can be built in place.
 */
import { pageBytes } from "./format.ts";

/** A multiple of the page size. */
export const chunkBytes = 64 * 1024;

export class FileChunkWriter {
  #chunk = new Uint8Array(0);
  #view = new DataView(this.#chunk.buffer);
  #at = 0;
  #full: Uint8Array[] = [];

  /** The current chunk and the write offset in it. Valid until the next `skip`, `append` or `padToPage`. */
  get target(): { readonly bytes: Uint8Array; readonly view: DataView; readonly at: number } {
    if (this.#at === this.#chunk.length) this.#startChunk();
    return { bytes: this.#chunk, view: this.#view, at: this.#at };
  }

  /** Advances past bytes written directly into `target`. They must not extend beyond its chunk. */
  skip(count: number): void {
    this.#at += count;
  }

  append(bytes: Uint8Array): void {
    for (let done = 0; done < bytes.length;) {
      const { bytes: chunk, at } = this.target;
      const count = Math.min(bytes.length - done, chunk.length - at);
      chunk.set(bytes.subarray(done, done + count), at);
      this.#at += count;
      done += count;
    }
  }

  /** Pads with zeros to the next page boundary. */
  padToPage(): void {
    this.#at = Math.ceil(this.#at / pageBytes) * pageBytes;
  }

  /** Returns the full chunks and transfers their ownership to the caller. */
  takeFull(): Uint8Array[] {
    const full = this.#full;
    if (this.#at === this.#chunk.length && this.#at > 0) {
      full.push(this.#chunk);
      this.#reset();
    }
    this.#full = [];
    return full;
  }

  /** Returns all remaining chunks, including a partial last one. */
  takeRest(): Uint8Array[] {
    const rest = this.takeFull();
    if (this.#at > 0) rest.push(this.#chunk.subarray(0, this.#at));
    this.#reset();
    return rest;
  }

  #startChunk(): void {
    if (this.#at > 0) this.#full.push(this.#chunk);
    // Chunks are never reused: the consumer may still be sending an earlier one.
    this.#chunk = new Uint8Array(chunkBytes);
    this.#view = new DataView(this.#chunk.buffer);
    this.#at = 0;
  }

  #reset(): void {
    this.#chunk = new Uint8Array(0);
    this.#view = new DataView(this.#chunk.buffer);
    this.#at = 0;
  }
}
