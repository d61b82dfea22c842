/**
 * A local copy of a range of keys that follows the cluster: list, watch, and list again if events were lost.
 */

import { CompactedError } from "../client-error.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { type Bytes, toByteString } from "../text.ts";
import { childController, repeat } from "../waiting.ts";
import type { Watch } from "../watch-multiplexer.ts";
import { bytesOf, checkOptions, leaseIdOf, numberOf } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";
import {
  asPrefix,
  type CallOptions,
  callRules,
  type KeyRange,
  type Keyspace,
  rangeRules,
} from "./keyspace.ts";
import { KeyValues } from "./kv.ts";
import { deleted, untilCreated } from "./watcher.ts";

/**
 * `timeoutMs` applies to each request of every load. `signal` closes the view, and its loops throw the
 * reason.
 */
export interface ViewOptions extends KeyRange, CallOptions {}

interface Entry {
  readonly kv: KeyValue;
  /** Set for a key with a TTL in an embedded store, whose deletion can arrive after its time of expiry. */
  readonly isOverdue: (() => boolean) | undefined;
}

const unlessOverdue = (entry: Entry | undefined): KeyValue | undefined =>
  entry?.isOverdue?.() ? undefined : entry?.kv;

/**
 * The current keys of a range, in memory. It always shows the range as it was at one revision, never a part
 * of a transaction. During an outage it keeps its keys, and it catches up afterwards, also after a compaction
 * or a restore.
 */
export class View implements AsyncIterable<KeyValue[]>, AsyncDisposable {
  readonly #space: Keyspace;
  readonly #key: Uint8Array;
  readonly #range: KeyRange;
  readonly #signal: AbortSignal | undefined;
  readonly #closed: AbortController;
  #entries = new Map<string, Entry>();
  #revision = 0;
  #watch: Watch | undefined;
  /** Resolved and replaced whenever the entries change. */
  #changed = Promise.withResolvers<void>();

  private constructor(space: Keyspace, key: Bytes, { prefix, end, signal }: ViewOptions) {
    this.#signal = signal;
    this.#space = space;
    // The keys are needed for every reload, and the caller may reuse its arrays.
    this.#key = new Uint8Array(bytesOf("key", key));
    this.#range = asPrefix({ prefix, end: end && new Uint8Array(bytesOf("end", end)) });
    this.#closed = childController(signal, space.connection.closing);
    this.#closed.signal.addEventListener("abort", () => this.#changed.resolve());
  }

  /** Use `client.view()`. */
  static async open(space: Keyspace, key: Bytes, options: ViewOptions = {}): Promise<View> {
    checkOptions(options, { ...callRules, ...rangeRules });
    const view = new View(space, key, options);
    const { signal } = view.#closed;
    const { timeoutMs } = options;
    await view.#load(options).catch((error: unknown) => {
      view.close();
      throw error;
    });
    const step = async () => view.#follow(view.#watch ?? (await view.#load({ timeoutMs, signal })));
    void repeat(step, signal, (error) => space.rpc.reportRetry(error));
    return view;
  }

  /** The revision of the latest load or change. */
  get revision(): number {
    return this.#revision;
  }

  /**
   * Whether the view receives changes. False from when an outage is noticed until it is over, and after
   * `close`.
   */
  get isLive(): boolean {
    return this.#watch?.id !== undefined;
  }

  /** Returns a key as `kv.get` would, without a request. */
  get(key: Bytes): KeyValue | undefined {
    return unlessOverdue(this.#entries.get(toByteString(bytesOf("key", key))));
  }

  /** Returns all keys, in key order. */
  list(): KeyValue[] {
    return [...this.#entries.keys()]
      .sort()
      .map((id) => unlessOverdue(this.#entries.get(id)))
      .filter((kv) => kv !== undefined);
  }

  /**
   * Yields `list()` now and after every change, until the view or its client is closed. A slow loop skips to
   * the latest state. A view can have any number of loops, and leaving one does not close it.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<KeyValue[], void, undefined> {
    while (!this.#closed.signal.aborted) {
      const changed = this.#changed.promise;
      yield this.list();
      await changed;
    }
    this.#signal?.throwIfAborted();
  }

  /** Stops following the cluster, and ends all loops. Idempotent. */
  close(): void {
    this.#closed.abort();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** Replaces the entries, and returns a watch of all later changes. The timeout applies to each request. */
  async #load({ timeoutMs, signal }: CallOptions): Promise<Watch> {
    const space = this.#space;
    const start = (): RequestOptions => space.start({ timeoutMs, signal });
    const { key, range_end: rangeEnd } = space.range(this.#key, this.#range);
    const revision = await space.currentRevision(key, start());
    const entries = new Map<string, Entry>();
    try {
      const options = { ...this.#range, revision: numberOf(revision), timeoutMs, signal };
      for await (const kv of new KeyValues(space).scan(this.#key, options))
        entries.set(toByteString(kv.keyBytes), this.#entryOf(kv));
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      space.rpc.reportRetry(error);
      return this.#load({ timeoutMs, signal });
    }
    const call = start();
    const watch = space.connection.watcher.watch({
      key,
      rangeEnd,
      startRevision: revision + 1n,
      knownRevision: revision,
      progressNotify: true,
      signal: this.#closed.signal,
    });
    await untilCreated(space, watch, call);
    this.#entries = entries;
    this.#watch = watch;
    this.#publish(revision);
    return watch;
  }

  async #follow(watch: Watch): Promise<void> {
    const space = this.#space;
    try {
      for await (const { events, failure } of watch) {
        if (failure !== undefined) throw failure;
        for (const { type, kv } of events) {
          const id = toByteString(kv!.key.subarray(space.prefix.length));
          if (type === deleted) this.#entries.delete(id);
          else this.#entries.set(id, this.#entryOf(space.keyValue(kv!)));
        }
        if (events.length > 0) this.#publish(events.at(-1)!.kv!.mod_revision);
      }
    } finally {
      this.#watch = undefined;
    }
  }

  #entryOf(kv: KeyValue): Entry {
    const space = this.#space;
    const { embedding } = space.connection;
    if (kv.lease === undefined || embedding === undefined) return { kv, isOverdue: undefined };
    return { kv, isOverdue: embedding.overdueTest(space.key(kv.keyBytes), leaseIdOf(kv.lease)) };
  }

  #publish(revision: bigint): void {
    this.#revision = numberOf(revision);
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}
