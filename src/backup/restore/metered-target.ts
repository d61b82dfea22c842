/** Estimates the traffic to a target, and fails its transfers once a signal is aborted. */
import type { BackupContent, BackupTarget, ListOptions, ReadOptions } from "../target.ts";

/** The size of one name in an S3 listing. */
const listedFileBytes = 350;

export class MeteredTarget implements BackupTarget {
  readonly location: string;
  /** Bytes listed, read and written so far. */
  bytes = 0;
  readonly directories = () => this.inner.directories();
  readonly remove = (name: string) => this.inner.remove(name);
  readonly has = (name: string) => this.inner.has(name);
  readonly removeUnfinished = (olderThanMs: number) => this.inner.removeUnfinished(olderThanMs);
  readonly scan = (prefix: string, options?: ListOptions) =>
    this.#count(this.inner.scan(prefix, options), listedFileBytes);
  readonly read = (name: string, options?: ReadOptions) => this.#count(this.inner.read(name, options));
  readonly create = (name: string, content: BackupContent, totalBytes: number, signal?: AbortSignal) =>
    this.inner.create(name, this.#count(content), totalBytes, signal);
  readonly inner: BackupTarget;
  readonly #signal: AbortSignal;

  constructor(inner: BackupTarget, signal: AbortSignal) {
    this.location = inner.location;
    this.inner = inner;
    this.#signal = signal;
  }

  async *#count<T extends ArrayLike<unknown>>(chunks: AsyncIterable<T> | Iterable<T>, elementBytes = 1) {
    this.#signal.throwIfAborted();
    for await (const chunk of chunks) {
      this.#signal.throwIfAborted();
      this.bytes += chunk.length * elementBytes;
      yield chunk;
    }
  }
}
