/** Estimates the traffic to a target, and fails its transfers once a signal is aborted, also stalled ones. */
import { abortable } from "../../lib/aborted.ts";
import type { BackupContent, BackupTarget, ListOptions, ReadOptions } from "../target.ts";

/** The size of one name in an S3 listing. */
const listedFileBytes = 350;

export class MeteredTarget implements BackupTarget {
  readonly location: string;
  /** Bytes listed, read and written so far. */
  bytes = 0;
  readonly directories = () => abortable(this.inner.directories(), this.#signal);
  readonly remove = (name: string) => this.inner.remove(name);
  readonly has = (name: string) => abortable(this.inner.has(name), this.#signal);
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
    for await (const chunk of untilAborted(chunks, this.#signal)) {
      this.bytes += chunk.length * elementBytes;
      yield chunk;
    }
  }
}

/** Yields the chunks. @throws the signal's reason, without waiting for the next one. */
async function* untilAborted<T>(chunks: AsyncIterable<T> | Iterable<T>, signal: AbortSignal) {
  const source = (async function* () {
    yield* chunks;
  })();

  try {
    for (;;) {
      signal.throwIfAborted();
      const next = await abortable(source.next(), signal);
      if (next.done) return;
      yield next.value;
    }
  } finally {
    // The source is released only when its pending read has ended.
    await abortable(source.return(), signal);
  }
}
