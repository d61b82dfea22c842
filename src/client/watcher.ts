/**
 * Multiplexes watches over one stream. If the stream breaks, it is reopened and each watch resumes after the
 * last revision that it received. A response always holds all events of its revisions, so none is lost or
 * repeated. A watch that the server cancels is not resumed. A watch that is not read pauses the stream.
 */

import type { PlainInit } from "../codec/message-table.ts";
import { EtcdError, GrpcCode } from "../errors/etcd-error.ts";
import { parseReason } from "../errors/reasons.ts";
import { errors } from "../errors/table.ts";
import type {
  ResponseHeader,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../gen/tables/etcdserverpb/rpc.ts";
import type { Event } from "../gen/tables/mvccpb/kv.ts";
import { ClientError, CompactedError } from "./client-error.ts";
import type { MessageStream } from "./message-stream.ts";
import { range as rangeMethod } from "./methods/kv.ts";
import { watch as watchMethod } from "./methods/watch.ts";
import type { RpcClient } from "./rpc-client.ts";
import { childController, pause } from "./waiting.ts";

export interface WatchEvent {
  readonly header: ResponseHeader | undefined;
  readonly events: readonly Event[];
  /** True where clientv3 would have a nil event list rather than an empty one. */
  readonly hasNoEvents: boolean;
  /** The compact revision if the watch's start revision was compacted, otherwise 0. */
  readonly compactRevision: bigint;
  /** Whether this is the watch's last event. */
  readonly isCanceled: boolean;
  readonly isCreated: boolean;
  readonly cancelReason: string;
  /** Why the watch ended, in clientv3's wording. */
  readonly error: string | undefined;
  /** Why the watch ended, as a typed error. */
  readonly failure?: Error | undefined;
}

/** Whether the event is a progress notification. */
export function isProgress({ events, isCanceled, isCreated, compactRevision, header }: WatchEvent): boolean {
  const revision = header?.revision ?? 0n;
  return events.length === 0 && !isCanceled && !isCreated && compactRevision === 0n && revision !== 0n;
}

export interface WatchRange {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array | undefined;
  /** 0 starts after the current revision. */
  readonly startRevision?: bigint;
  /**
   * A revision that the cluster is known to have reached; may be 0. If set, the watch fails with a `CompactedError`
   * when the cluster is rolled back. By default it waits for its revision to be reached again, as in clientv3.
   */
  readonly knownRevision?: bigint;
  readonly prevKv?: boolean;
  readonly progressNotify?: boolean;
}

export interface WatcherOptions {
  /** Whether to leave a member that has no leader, and so may not receive new events. Default: true. */
  readonly requireLeader?: boolean | undefined;
  /** Closes the watcher. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Requests progress at this interval, which keeps the resume revision of an idle watch ahead of
   * compaction. Default: never.
   */
  readonly progressIntervalMs?: number;
}

/** The delay before reopening a stream. It doubles while streams fail without a response. */
const resumeMs = { first: 25, max: 400 } as const;
/** The number of unread responses of one watch at which the stream is paused. */
const unreadMax = 2;
/** A watch fails after this many consecutive token rejections. */
const tokenRetriesMax = 10;
const noRevision: ResponseHeader = { cluster_id: 0n, member_id: 0n, revision: 0n, raft_term: 0n };

/** One watch, consumed by iterating. Leaving the loop cancels it. */
export class Watch implements AsyncIterable<WatchEvent> {
  readonly request: WatchCreateRequest;
  /**
   * The revision to resume from. Without a start revision, it is 0 until the server has created the watch.
   */
  nextRevision: bigint;
  /** The latest existing revision that the consumer depends on. Undefined if rollbacks are not detected. */
  knownRevision: bigint | undefined;
  id: bigint | undefined;
  /** Whether the server has created the watch at least once. */
  isCreated = false;
  readonly #created = Promise.withResolvers<void>();
  /** Resolves when the server has created the watch, or when the watch has ended without that. */
  readonly created: Promise<void> = this.#created.promise;
  readonly #queue: WatchEvent[] = [];
  #onRead: (() => void) | undefined;
  #isEnded = false;
  #wake: (() => void) | undefined;
  readonly #cancel: (watch: Watch) => void;

  constructor(range: WatchRange, cancel: (watch: Watch) => void) {
    const { key, rangeEnd, startRevision = 0n, prevKv = false, progressNotify = false } = range;
    this.#cancel = cancel;
    this.nextRevision = startRevision;
    this.knownRevision = range.knownRevision;
    // The keys are sent again on every resumption, and the caller may reuse its arrays.
    this.request = {
      key: new Uint8Array(key),
      range_end: new Uint8Array(rangeEnd ?? []),
      start_revision: startRevision,
      progress_notify: progressNotify,
      filters: [],
      prev_kv: prevKv,
      watch_id: 0n,
      fragment: false,
    };
  }

  push(event: WatchEvent): void {
    if (this.#isEnded) return;
    this.#queue.push(event);
    if (event.isCanceled) this.end();
    this.#wake?.();
  }

  onCreated(id: bigint, revision: bigint): void {
    this.id = id;
    this.isCreated = true;
    if (this.nextRevision === 0n) this.nextRevision = revision + 1n;
    this.onReached(revision < this.nextRevision ? revision : this.nextRevision - 1n);
    this.#created.resolve();
  }

  onReached(revision: bigint): void {
    if (this.knownRevision !== undefined && revision > this.knownRevision) this.knownRevision = revision;
  }

  get isFull(): boolean {
    return this.#queue.length >= unreadMax && !this.#isEnded;
  }

  /** Resolves when the consumer has read a response or the watch has ended. */
  nextRead(): Promise<void> {
    return new Promise((resolve) => {
      this.#onRead = resolve;
    });
  }

  end(): void {
    this.#isEnded = true;
    this.#created.resolve();
    this.#onRead?.();
    this.#wake?.();
  }

  async next(): Promise<WatchEvent | undefined> {
    for (;;) {
      const event = this.#queue.shift();
      this.#onRead?.();
      if (event !== undefined || this.#isEnded) return event;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void, undefined> {
    try {
      for (let event = await this.next(); event !== undefined; event = await this.next()) yield event;
    } finally {
      this.cancel();
    }
  }

  cancel(): void {
    this.end();
    this.#cancel(this);
  }
}

type Stream = MessageStream<WatchRequest, WatchResponse>;

export class Watcher {
  readonly #client: RpcClient;
  readonly #options: WatcherOptions;
  readonly #closed: AbortController;
  readonly #watches = new Set<Watch>();
  /** Watches that await their create response on this stream, in request order. */
  #pendingCreates: Watch[] = [];
  #stream: Stream | undefined;
  #isRunning = false;
  #isProgressPending = false;

  constructor(client: RpcClient, options: WatcherOptions = {}) {
    this.#client = client;
    this.#options = options;
    this.#closed = childController(options.signal);
    this.#closed.signal.addEventListener("abort", () => this.#onClosed());
  }

  watch(range: WatchRange): Watch {
    const watch = new Watch(range, (ended) => this.#remove(ended));
    if (this.#closed.signal.aborted) {
      watch.end();
      return watch;
    }
    this.#watches.add(watch);
    if (this.#stream !== undefined) this.#create(this.#stream, watch);
    this.#start();
    return watch;
  }

  /** Requests a progress notification for all watches, which the server sends once they have caught up. */
  requestProgress(): void {
    if (this.#stream === undefined) this.#isProgressPending = true;
    else this.#stream.send({ progress_request: {} });
    this.#start();
  }

  close(): void {
    this.#closed.abort();
  }

  #onClosed(): void {
    this.#stream?.cancel();
    for (const watch of this.#watches) watch.end();
    this.#watches.clear();
  }

  #start(): void {
    if (this.#isRunning || this.#closed.signal.aborted) return;
    this.#isRunning = true;
    void this.#run().finally(() => {
      this.#isRunning = false;
    });
  }

  async #run(): Promise<void> {
    const { signal } = this.#closed;
    const { requireLeader = true } = this.#options;
    let tokenRetries = 0;
    let waitMs = 0;
    while (!signal.aborted) {
      let progressTimer: ReturnType<typeof setInterval> | undefined;
      try {
        const stream = await this.#client.duplex(watchMethod, { requireLeader, signal, keepsToken: true });
        this.#attach(stream);
        progressTimer = this.#startProgressTimer();
        for await (const response of stream) {
          // All watches move to a new stream if a new one is rejected because the stream's token has expired.
          if (response.canceled && tokenRetries < tokenRetriesMax) {
            const failure = failureOf(response);
            if (this.#client.needsNewToken(failure.reason)) throw failure;
          }
          tokenRetries = 0;
          waitMs = 0;
          this.#onResponse(stream, response);
          if (response.created) await this.#detectRollback(response);
          for (const watch of this.#watches) while (watch.isFull) await watch.nextRead();
        }
      } catch (error) {
        const isToken = error instanceof ClientError && this.#client.needsNewToken(error.reason);
        if (isToken && ++tokenRetries <= tokenRetriesMax) this.#client.discardToken();
        else if (!this.#client.isTransient(error)) return this.#endAll(error as Error);
      } finally {
        clearInterval(progressTimer);
        this.#stream = undefined;
      }
      await pause(waitMs, signal);
      waitMs = Math.min(resumeMs.max, 2 * waitMs || resumeMs.first);
    }
  }

  #startProgressTimer(): ReturnType<typeof setInterval> | undefined {
    const { progressIntervalMs } = this.#options;
    if (progressIntervalMs === undefined) return undefined;
    return setInterval(() => {
      if (![...this.#watches].some(({ isFull }) => isFull)) this.requestProgress();
    }, progressIntervalMs);
  }

  #attach(stream: Stream): void {
    this.#stream = stream;
    this.#pendingCreates = [];
    for (const watch of this.#watches) this.#create(stream, watch);
    if (this.#isProgressPending) stream.send({ progress_request: {} });
    this.#isProgressPending = false;
  }

  #create(stream: Stream, watch: Watch): void {
    watch.id = undefined;
    this.#pendingCreates.push(watch);
    const request: PlainInit<WatchCreateRequest> = { ...watch.request, start_revision: watch.nextRevision };
    stream.send({ create_request: request });
  }

  #remove(watch: Watch): void {
    this.#watches.delete(watch);
    if (watch.id !== undefined) this.#stream?.send({ cancel_request: { watch_id: watch.id } });
  }

  #onResponse(stream: Stream, response: WatchResponse): void {
    if (response.created) {
      this.#onCreated(stream, response);
      return;
    }
    const progressForAll = response.watch_id === -1n;
    for (const watch of [...this.#watches]) {
      if (watch.id === undefined || !(progressForAll || watch.id === response.watch_id)) continue;
      // The header has the store's revision, which is ahead of the events while history is replayed.
      const last = response.events.at(-1)?.kv?.mod_revision ?? response.header?.revision ?? 0n;
      if (!response.canceled && last >= watch.nextRevision) {
        watch.nextRevision = last + 1n;
        watch.onReached(last);
      }
      if (response.canceled) this.#watches.delete(watch);
      watch.push(eventFrom(response));
    }
  }

  #onCreated(stream: Stream, response: WatchResponse): void {
    const watch = this.#pendingCreates.shift();
    if (watch === undefined) return;
    if (response.canceled && response.cancel_reason !== "") {
      this.#watches.delete(watch);
      watch.push(canceledEvent(response.cancel_reason, failureOf(response)));
    } else if (!this.#watches.has(watch)) {
      stream.send({ cancel_request: { watch_id: response.watch_id } });
    } else {
      watch.onCreated(response.watch_id, response.header?.revision ?? 0n);
    }
  }

  /**
   * Fails a watch that was just created in a cluster that has been restored or reset. The server accepts a future
   * revision, and would skip all changes before it. A linearizable read rules out a member that only lags.
   */
  async #detectRollback({ watch_id, header }: WatchResponse): Promise<void> {
    const watch = [...this.#watches].find(({ id }) => id === watch_id);
    const known = watch?.knownRevision;
    if (watch === undefined || known === undefined || (header?.revision ?? 0n) >= known) return;
    const request = { key: watch.request.key, count_only: true };
    const options = { signal: this.#closed.signal, requireLeader: true, failsOver: true };
    const { revision } = (await this.#client.unary(rangeMethod, request, options)).header!;
    if (revision >= known) return;
    const message = `the cluster was rolled back to revision ${revision}, but the watch had reached ${known}`;
    watch.push(canceledEvent(message, new CompactedError(undefined, message)));
    this.#remove(watch);
  }

  #endAll(error: Error): void {
    for (const watch of this.#watches) watch.push(canceledEvent(error.message, error));
    this.#watches.clear();
  }
}

function canceledEvent(error: string, failure: Error): WatchEvent {
  return {
    header: noRevision,
    events: [],
    hasNoEvents: true,
    compactRevision: 0n,
    isCanceled: true,
    isCreated: false,
    cancelReason: "",
    error,
    failure,
  };
}

function eventFrom(response: WatchResponse): WatchEvent {
  return {
    header: response.header,
    events: response.events,
    // clientv3 synthesizes the final response of a compacted watch, without an event list.
    hasNoEvents: response.compact_revision !== 0n,
    compactRevision: response.compact_revision,
    isCanceled: response.canceled,
    isCreated: false,
    cancelReason: response.cancel_reason,
    error: reasonOf(response),
    failure: response.canceled ? failureOf(response) : undefined,
  };
}

function failureOf({ compact_revision, cancel_reason }: WatchResponse): ClientError {
  if (compact_revision !== 0n) return new CompactedError(compact_revision);
  const text = cancel_reason.replace(/^rpc error: code = \w+ desc = /, "") || errors.watchCanceled.text;
  const reason = parseReason(text);
  return new ClientError(reason ? errors[reason]() : new EtcdError(GrpcCode.failedPrecondition, text));
}

function reasonOf({ canceled, compact_revision, cancel_reason }: WatchResponse): string | undefined {
  if (compact_revision !== 0n) return errors.compacted.text;
  if (!canceled) return undefined;
  if (cancel_reason === "") return errors.futureRev.text;
  return parseReason(cancel_reason)
    ? cancel_reason
    : `rpc error: code = FailedPrecondition desc = ${cancel_reason}`;
}
