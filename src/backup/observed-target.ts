/** Shows whether a target makes progress, for a caller that waits only as long as it does. */
import type { BackupContent, BackupTarget, ListOptions, OutageWait, ReadOptions } from "./target.ts";

export interface TargetActivity {
  /**
   * Rises with each chunk that an upload takes, and with its end. Other responses count only between uploads,
   * or periodic checks would hide one that has stalled.
   */
  readonly steps: number;
  readonly hasResponded: boolean;
  /** Whether a call is waiting for the target. */
  readonly isBusy: boolean;
  /** The content that the unfinished uploads have taken so far. */
  readonly uploadingBytes: number;
}

export class ObservedTarget implements BackupTarget, TargetActivity {
  readonly location: string;
  steps = 0;
  hasResponded = false;
  uploadingBytes = 0;
  readonly #inner: BackupTarget;
  #pendingCalls = 0;
  #pendingUploads = 0;

  constructor(inner: BackupTarget) {
    this.location = inner.location;
    this.#inner = inner;
  }

  get isBusy(): boolean {
    return this.#pendingCalls > 0;
  }

  readonly directories = () => this.#call(this.#inner.directories());
  readonly has = (name: string) => this.#call(this.#inner.has(name));
  readonly remove = (name: string) => this.#call(this.#inner.remove(name));
  readonly removeUnfinished = (olderThanMs: number) => this.#call(this.#inner.removeUnfinished(olderThanMs));
  readonly scan = (prefix: string, options?: ListOptions) => this.#stream(this.#inner.scan(prefix, options));
  readonly read = (name: string, options?: ReadOptions) => this.#stream(this.#inner.read(name, options));

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
    wait?: OutageWait,
  ): Promise<void> {
    let takenBytes = 0;
    const onChunk = ({ length }: Uint8Array) => {
      takenBytes += length;
      this.uploadingBytes += length;
      this.steps++;
    };
    async function* counted(): AsyncGenerator<Uint8Array, void, undefined> {
      for await (const chunk of content) {
        onChunk(chunk);
        yield chunk;
      }
    }

    this.#pendingUploads++;
    try {
      await this.#call(this.#inner.create(name, counted(), totalBytes, signal, wait));
      this.steps++;
    } finally {
      this.#pendingUploads--;
      this.uploadingBytes -= takenBytes;
    }
  }

  async #call<T>(response: Promise<T>): Promise<T> {
    this.#pendingCalls++;
    try {
      const result = await response;
      this.#noteResponse();
      return result;
    } finally {
      this.#pendingCalls--;
    }
  }

  async *#stream<T>(chunks: AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
    this.#pendingCalls++;
    try {
      for await (const chunk of chunks) {
        this.#noteResponse();
        yield chunk;
      }
      this.#noteResponse();
    } finally {
      this.#pendingCalls--;
    }
  }

  #noteResponse(): void {
    this.hasResponded = true;
    if (this.#pendingUploads === 0) this.steps++;
  }
}
