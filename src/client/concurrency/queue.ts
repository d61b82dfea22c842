/**
 * Locks and elections: a queue made of the keys under a name, ordered by create revision. The first key holds
 * the lock or is the leader.
 */

import { errors } from "../../codec/errors/table.ts";
import type { Event, KeyValue, RangeRequest, RangeResponse } from "../../codec/gen/plain.ts";
import type { PlainInit } from "../../codec/services.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import { ClientError, CompactedError, LeaseLostError } from "../client-error.ts";
import { range, txn } from "../methods/kv.ts";
import { withRepeatable } from "../methods/method.ts";
import { type RequestOptions, type RpcClient, throwIfContextDone } from "../rpc-client.ts";
import { toText } from "../text.ts";
import { WatchMultiplexer, type WatchRange } from "../watch-multiplexer.ts";
import type { Session } from "./session.ts";
import { before, createdAt, keyOf, oldest, prefixOf } from "./waiter-keys.ts";

/** For transactions that only read, or whose comparison fails once they have been applied. */
const idempotentTxn = withRepeatable(txn, true);
/** The DELETE value of `mvccpb.Event.type`. */
const deleted = 1;
const slash = 0x2f;

interface QueueOptions {
  /** Counts the keys of "a/b" as keys of "a" too, as clientv3 and etcdctl do. */
  readonly includesNested: boolean;
  /** The stream to share. By default, the queue has its own, which does not require a leader. */
  readonly watcher?: WatchMultiplexer;
}

export class Queue {
  readonly client: RpcClient;
  readonly prefix: Uint8Array;
  readonly watcher: WatchMultiplexer;
  readonly #includesNested: boolean;

  constructor(client: RpcClient, name: Uint8Array, { includesNested, watcher }: QueueOptions) {
    this.watcher = watcher ?? new WatchMultiplexer(client, { requireLeader: false });
    this.client = client;
    this.prefix = prefixOf(name);
    this.#includesNested = includesNested;
  }

  has({ key }: KeyValue): boolean {
    return this.#includesNested || !key.includes(slash, this.prefix.length);
  }

  /** Reads the first key. `kvs` is empty if there is none. */
  async head(options: RequestOptions): Promise<RangeResponse> {
    let request: PlainInit<RangeRequest> = oldest(this.prefix);
    for (;;) {
      const response = await this.client.unary(range, request, options);
      const [first] = response.kvs;
      if (first === undefined || this.has(first)) return response;
      request = { ...request, min_create_revision: first.create_revision + 1n };
    }
  }

  /** Yields the first key, and again whenever it or its value changes. Ends only by throwing. */
  async *observe(options: RequestOptions): AsyncGenerator<RangeResponse, never, undefined> {
    let reported: bigint | undefined;
    for (let head = await this.head(options); ;) {
      const [first] = head.kvs;
      const modRevision = first?.mod_revision ?? 0n;
      if (modRevision !== reported) yield head;
      reported = modRevision;
      const keys = first ? { key: first.key } : { key: this.prefix, rangeEnd: prefixEnd(this.prefix) };
      const isMember = ({ kv }: Event): boolean => this.has(kv!);
      const event = await nextEvent(this.watcher, keys, head.header!.revision, options, isMember);
      if (event === undefined || event.type === deleted) head = await this.head(options);
      else {
        const header = { ...head.header!, revision: event.kv!.mod_revision };
        head = { header, kvs: [event.kv!], more: false, count: 0n };
      }
    }
  }
}

/**
 * Waits for the first event after `revision` that `matches`, by default a deletion. Returns undefined if the
 * history has been compacted or rolled back, in which case the caller must read the current state.
 */
export async function nextEvent(
  watcher: WatchMultiplexer,
  keys: Pick<WatchRange, "key" | "rangeEnd">,
  revision: bigint,
  { signal }: RequestOptions,
  matches = ({ type }: Event): boolean => type === deleted,
): Promise<Event | undefined> {
  const watch = watcher.watch({ ...keys, startRevision: revision + 1n, knownRevision: revision, signal });
  for await (const { events, failure } of watch) {
    if (failure instanceof CompactedError) return undefined;
    if (failure !== undefined) throw failure;
    const event = events.find(matches);
    if (event !== undefined) return event;
  }
  throw new ClientError(errors.contextCanceled());
}

/** One session's key in a queue. */
export class QueueEntry {
  readonly key: Uint8Array;
  readonly #queue: Queue;
  readonly #session: Session;
  /** The key's create revision; 0 until it is known to be in the queue. */
  createRevision = 0n;
  /** The store revision at which the key was found to be the first; 0 before that. */
  revision = 0n;

  constructor(queue: Queue, session: Session) {
    this.#queue = queue;
    this.#session = session;
    this.key = keyOf(queue.prefix, session.lease);
  }

  /**
   * Enters the queue with `value` and waits until all earlier keys are deleted. With `waits: false`, returns
   * false instead of waiting. The key may remain after a failure: call `leave` or revoke the lease.
   * @throws LeaseLostError if the key is deleted while it waits.
   */
  async acquire(value: Uint8Array, options: RequestOptions, { waits = true } = {}): Promise<boolean> {
    if (await this.#enter(value, options)) return true;
    for (;;) {
      const { predecessor, revision } = await this.#findPredecessor(options);
      if (predecessor === undefined) {
        this.revision = revision;
        return true;
      }
      if (!waits) return false;
      // Watching only the immediate predecessor wakes one waiter per release.
      await nextEvent(this.#queue.watcher, { key: predecessor.key }, revision, options);
    }
  }

  /** Creates the key, or updates its value if it exists. Returns whether it is the first key. */
  async #enter(value: Uint8Array, options: RequestOptions): Promise<boolean> {
    const { key } = this;
    const head = { request_range: oldest(this.#queue.prefix) };
    const request = {
      compare: [createdAt(key, 0n)],
      success: [{ request_put: { key, value, lease: this.#session.lease } }, head],
      failure: [{ request_range: { key } }, head],
    };
    const { header, responses } = await this.#queue.client.unary(idempotentTxn, request, options);
    const [existing, first] = responses.map(({ response_range }) => response_range?.kvs[0]);
    this.createRevision = existing?.create_revision ?? header!.revision;
    if (existing !== undefined && !isEqual(existing.value, value)) await this.proclaim(value, options);
    if (first?.create_revision !== this.createRevision) return false;
    this.revision = header!.revision;
    return true;
  }

  /** Reads the previous key in the queue, at a revision at which this entry's key still exists. */
  async #findPredecessor(
    options: RequestOptions,
  ): Promise<{ predecessor: KeyValue | undefined; revision: bigint }> {
    const compare = [createdAt(this.key, this.createRevision)];
    for (let bound = this.createRevision; ;) {
      const success = [{ request_range: before(this.#queue.prefix, bound) }];
      const response = await this.#queue.client.unary(idempotentTxn, { compare, success }, options);
      if (!response.succeeded)
        throw new LeaseLostError(`the key ${toText(this.key)} was deleted while it waited`);
      const predecessor = response.responses[0]?.response_range?.kvs[0];
      if (predecessor === undefined || this.#queue.has(predecessor)) {
        return { predecessor, revision: response.header!.revision };
      }
      bound = predecessor.create_revision;
    }
  }

  /**
   * Replaces the key's value.
   * @throws LeaseLostError if the key has been deleted.
   */
  async proclaim(value: Uint8Array, options: RequestOptions): Promise<void> {
    const { key } = this;
    const success = [{ request_put: { key, value, lease: this.#session.lease } }];
    const compare = [createdAt(key, this.createRevision)];
    const { succeeded } = await this.#queue.client.unary(txn, { compare, success }, options);
    if (!succeeded) throw new LeaseLostError(`no longer the leader: the key ${toText(key)} was deleted`);
  }

  /** Resolves when the acquired key has been deleted. */
  async waitForDeletion(options: RequestOptions): Promise<void> {
    const { key } = this;
    for (let { revision } = this; ;) {
      if (await nextEvent(this.#queue.watcher, { key }, revision, options)) return;
      throwIfContextDone(options);
      const { kvs, header } = await this.#queue.client.unary(range, { key }, options);
      if (kvs[0]?.create_revision !== this.createRevision) return;
      revision = header!.revision;
    }
  }

  /** Deletes the key, also if the outcome of creating it is unknown. */
  async leave(options: RequestOptions = {}): Promise<void> {
    const { key, createRevision } = this;
    const compare = createRevision === 0n ? [] : [createdAt(key, createRevision)];
    const success = [{ request_delete_range: { key } }];
    await this.#queue.client.unary(idempotentTxn, { compare, success }, options);
    this.createRevision = 0n;
  }
}

const isEqual = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && a.every((byte, at) => byte === b[at]);
