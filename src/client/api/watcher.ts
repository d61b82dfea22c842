/** The watch API. */
import { errors } from "../../codec/errors/table.ts";
import type { Event } from "../../codec/gen/plain.ts";
import { ClientError } from "../client-error.ts";
import type { RequestOptions } from "../rpc-client.ts";
import type { Bytes } from "../text.ts";
import { childController, pauseUntil } from "../waiting.ts";
import type { Watch } from "../watch-multiplexer.ts";
import { checkOptions, numberOf, rule } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";
import { callRules, closedError, type KeyRange, type Keyspace, rangeRules } from "./keyspace.ts";

export interface WatchOptions extends KeyRange {
  /** The first revision to report, which may be in the past. By default, only future changes are reported. */
  readonly startRevision?: number | undefined;
  /** Includes the previous key-value pair in each event. */
  readonly previous?: boolean | undefined;
  /** The time limit for creating the watch. Default: the client's, 15 s. */
  readonly timeoutMs?: number | undefined;
  /** Ends the watch. The loop throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  /** The key after the change. `modRevision` is the event's revision. A deleted key has an empty value. */
  readonly kv: KeyValue;
  /** The key before the change, if `previous` was requested and that version has not been compacted. */
  readonly previous: KeyValue | undefined;
}

const watchRules = { ...callRules, ...rangeRules, startRevision: rule.natural, previous: rule.boolean };
/** The DELETE value of `mvccpb.Event.type`. */
export const deleted = 1;

/**
 * Waits until the server has created `watch`.
 * @throws ClientError if the server rejects it, or `call` ends first. The watch is then canceled.
 */
export async function untilCreated(space: Keyspace, watch: Watch, call: RequestOptions): Promise<void> {
  await pauseUntil(call, call.signal, watch.created);
  if (watch.createdRevision !== undefined) return;

  watch.cancel();
  if (space.connection.closing.aborted) throw closedError();

  const interruption = call.signal?.aborted ? errors.contextCanceled() : errors.contextDeadlineExceeded();
  const rejection = await watch.next();
  throw space.failure(rejection?.failure ?? new ClientError(interruption), call);
}

/**
 * An async iterable of changes, in revision order. After a disconnect, the watch resumes on any member that
 * has a leader, without losing or repeating an event. It ends when the loop exits, or when the watcher or its
 * client is closed.
 */
export class Watcher implements AsyncIterable<WatchEvent>, AsyncDisposable {
  /** The watch reports every change after this revision. Read at it to get the matching initial state. */
  readonly revision: number;
  readonly #space: Keyspace;
  readonly #signal: AbortSignal | undefined;
  readonly #closed: AbortController;
  readonly #watch: Watch;
  #hasLoop = false;

  private constructor(
    space: Keyspace,
    keys: ReturnType<Keyspace["range"]>,
    revision: bigint,
    options: WatchOptions,
  ) {
    this.revision = numberOf(revision);
    this.#space = space;
    this.#signal = options.signal;
    this.#closed = childController(options.signal, space.connection.closing);
    this.#watch = space.connection.watcher.watch({
      signal: this.#closed.signal,
      key: keys.key,
      rangeEnd: keys.range_end,
      startRevision: revision + 1n,
      // The caller's start revision may be in the future.
      knownRevision: options.startRevision ? 0n : revision,
      prevKv: options.previous ?? false,
      progressNotify: true,
    });
  }

  /** Use `client.watch()`. */
  static async open(space: Keyspace, key: Bytes, options: WatchOptions = {}): Promise<Watcher> {
    checkOptions(options, watchRules);
    const keys = space.range(key, options);
    const call = space.start(options);
    const revision = options.startRevision
      ? BigInt(options.startRevision) - 1n
      : await space.currentRevision(keys.key, call);
    const watcher = new Watcher(space, keys, revision, options);
    await untilCreated(space, watcher.#watch, call).catch((error: unknown) => {
      watcher.close();
      throw error;
    });
    return watcher;
  }

  /** Ends the watch. A loop over it exits without an error. Idempotent. */
  close(): void {
    this.#closed.abort();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /**
   * Yields each event in order.
   * @throws CompactedError if the next events have been compacted, or the cluster has been rolled back.
   * @throws TypeError if another loop is reading this watcher.
   * @throws ClientError if the server cancels the watch for another reason, such as a revoked permission.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void, undefined> {
    const { signal: closed } = this.#closed;
    if (this.#hasLoop && !closed.aborted) {
      throw new TypeError("expected one loop per watcher, got a second one");
    }
    this.#hasLoop = true;

    try {
      for await (const { events, failure } of this.#watch) {
        if (failure !== undefined && !closed.aborted) throw this.#space.failure(failure, {});

        for (const event of events) {
          if (closed.aborted) break;
          yield this.#eventOf(event);
        }
      }
      this.#signal?.throwIfAborted();
    } finally {
      this.close();
    }
  }

  #eventOf({ type, kv, prev_kv }: Event): WatchEvent {
    return {
      type: type === deleted ? "delete" : "put",
      kv: this.#space.keyValue(kv!),
      previous: prev_kv && this.#space.keyValue(prev_kv),
    };
  }
}
