/**
 * Multiplexes watches over one stream. If the stream breaks, it is reopened and each watch resumes after the
 * last revision that it received. A response always holds all events of its revisions, so none is lost or
 * repeated. A watch that the server cancels is not resumed. The stream is open only while it has watches.
 */

import { EtcdError, GrpcCode, hasReason } from "../codec/errors/etcd-error.ts";
import { parseReason } from "../codec/errors/reasons.ts";
import { errors } from "../codec/errors/table.ts";
import type {
  Event,
  ResponseHeader,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../codec/gen/plain.ts";
import { ClientError, CompactedError, ConnectionClosingError } from "./client-error.ts";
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
   * A revision that the cluster is known to have reached; may be 0. If set, the watch fails with a
   * `CompactedError` when the cluster is rolled back. By default it waits for its revision to be reached
   * again, as in clientv3.
   */
  readonly knownRevision?: bigint;
  readonly prevKv?: boolean;
  readonly progressNotify?: boolean;
  /** Cancels the watch. */
  readonly signal?: AbortSignal | undefined;
}

export interface WatchMultiplexerOptions {
  /** Whether to leave a member that has no leader, and so may not receive new events. Default: true. */
  readonly requireLeader?: boolean | undefined;
  /**
   * For watches that must outlast every outage: requests progress, which keeps the resume revision of an idle
   * watch ahead of compaction, and retries on a learner, and with new tokens, without a limit.
   */
  readonly failsOver?: boolean;
}

/** The delay before reopening a stream. It doubles while streams fail without a response. */
const resumeMs = { first: 25, max: 1_000 } as const;
const progressIntervalMs = 30_000;
/** A watch receives no more responses while this many bytes are unread. */
const unreadBytesMax = 4 * 1024 * 1024;
/** Counted for each response and event, in addition to its keys and values. */
const overheadBytes = 128;
/** A new watch fails after this many consecutive token rejections. */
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
  /** The ID on the current stream; undefined while the server does not have the watch. */
  id: bigint | undefined;
  /** The member's revision when it last created the watch; undefined until then. */
  createdRevision: bigint | undefined;
  /** The cluster that first created the watch. 0 if that is unknown: etcd's gRPC proxy may leave it out. */
  clusterId = 0n;
  /** Whether the watch was taken off the stream until its consumer has caught up. */
  isSuspended = false;
  unreadBytes = 0;
  readonly #created = Promise.withResolvers<void>();
  /** Resolves when the server has created the watch, or when the watch has ended without that. */
  readonly created: Promise<void> = this.#created.promise;
  readonly #queue: { readonly event: WatchEvent; readonly bytes: number }[] = [];
  readonly #ended: AbortController;
  readonly #onCaughtUp: () => void;
  #wake: (() => void) | undefined;

  constructor(range: WatchRange, onCaughtUp: () => void) {
    const { key, rangeEnd, startRevision = 0n, prevKv = false, progressNotify = false } = range;
    this.#onCaughtUp = onCaughtUp;
    this.#ended = childController(range.signal);
    this.ended.addEventListener("abort", () => {
      this.#created.resolve();
      this.#wake?.();
    });
    if (this.ended.aborted) this.#created.resolve();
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

  /** Aborts when no more responses will be added. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  get isFull(): boolean {
    return this.unreadBytes >= unreadBytesMax;
  }

  push(event: WatchEvent): void {
    if (this.ended.aborted) return;
    let bytes = overheadBytes;
    for (const { kv, prev_kv } of event.events) bytes += overheadBytes + sizeOf(kv) + sizeOf(prev_kv);
    this.unreadBytes += bytes;
    this.#queue.push({ event, bytes });
    if (event.isCanceled) this.cancel();
    this.#wake?.();
  }

  onCreated(id: bigint, revision: bigint): void {
    this.id = id;
    this.createdRevision = revision;
    if (this.nextRevision === 0n) this.nextRevision = revision + 1n;
    this.#onReached(revision < this.nextRevision ? revision : this.nextRevision - 1n);
    this.#created.resolve();
  }

  onResponse(response: WatchResponse): void {
    // The header has the store's revision, which is ahead of the events while history is replayed.
    const last = response.events.at(-1)?.kv?.mod_revision ?? response.header?.revision ?? 0n;
    // etcd queues create responses separately, so progress that predates this watch can follow its creation.
    const mayPredate = response.watch_id === -1n && last <= this.createdRevision!;
    if (!response.canceled && !mayPredate && last >= this.nextRevision) {
      this.nextRevision = last + 1n;
      this.#onReached(last);
    }
    this.push(eventFrom(response));
  }

  #onReached(revision: bigint): void {
    if (this.knownRevision !== undefined && revision > this.knownRevision) this.knownRevision = revision;
  }

  async next(): Promise<WatchEvent | undefined> {
    while (this.#queue.length === 0 && !this.ended.aborted) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const first = this.#queue.shift();
    this.unreadBytes -= first?.bytes ?? 0;
    if (this.#queue.length === 0 && !this.ended.aborted) this.#onCaughtUp();
    return first?.event;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void, undefined> {
    try {
      for (let event = await this.next(); event !== undefined; event = await this.next()) yield event;
    } finally {
      this.cancel();
    }
  }

  cancel(): void {
    this.#ended.abort();
  }
}

const sizeOf = (kv: Event["kv"]): number => (kv === undefined ? 0 : kv.key.length + kv.value.length);

type Stream = MessageStream<WatchRequest, WatchResponse>;

/** What the failures since the last response have cost. */
interface Retries {
  /** The delay before the next stream is opened. */
  waitMs: number;
  /** The number of rejected tokens. */
  tokens: number;
}

export class WatchMultiplexer {
  readonly #client: RpcClient;
  readonly #options: WatchMultiplexerOptions;
  readonly #watches = new Set<Watch>();
  readonly #byId = new Map<bigint, Watch>();
  /** Watches that await their create response on this stream, in request order. */
  #pendingCreates: Watch[] = [];
  #stream: Stream | undefined;
  /** Stops the loop that keeps a stream open. Undefined while there are no watches. */
  #running: AbortController | undefined;
  #resumeReading: (() => void) | undefined;
  #isProgressPending = false;

  constructor(client: RpcClient, options: WatchMultiplexerOptions = {}) {
    this.#client = client;
    this.#options = options;
  }

  watch(range: WatchRange): Watch {
    const watch: Watch = new Watch(range, () => this.#onCaughtUp(watch));
    if (watch.ended.aborted) return watch;
    watch.ended.addEventListener("abort", () => this.#remove(watch));
    this.#watches.add(watch);
    this.#create(watch);
    this.#resumeReading?.();
    if (this.#running === undefined) {
      this.#running = childController(this.#client.closed);
      void this.#run(this.#running);
    }
    return watch;
  }

  /** Requests a progress notification for all watches, which the server sends once they have caught up. */
  requestProgress(): void {
    if (this.#stream === undefined) this.#isProgressPending = true;
    else this.#stream.send({ progress_request: {} });
  }

  /** Cancels all watches. */
  close(): void {
    for (const watch of this.#watches) watch.cancel();
  }

  /** Keeps a stream open until `running` aborts. */
  async #run(running: AbortController): Promise<void> {
    const { signal } = running;
    const { requireLeader = true } = this.#options;
    const retries: Retries = { waitMs: 0, tokens: 0 };

    while (!signal.aborted) {
      try {
        const stream = await this.#client.duplex(watchMethod, { requireLeader, signal, keepsToken: true });
        if (!signal.aborted) await this.#read(stream, signal, retries);
      } catch (error) {
        this.#onStreamError(error, signal, retries);
      }
      if (signal.aborted) break;

      this.#detach();
      await pause(retries.waitMs, signal);
      retries.waitMs = Math.min(resumeMs.max, 2 * retries.waitMs || resumeMs.first);
    }

    // Removing the last watch clears `#running`, so only a closed client leaves it set.
    const isClientClosed = this.#running === running;
    if (isClientClosed) this.#fail(this.#watches, new ClientError(new ConnectionClosingError()));
  }

  /** Prepares for the next stream, or fails the watches that it would not help. */
  #onStreamError(error: unknown, signal: AbortSignal, retries: Retries): void {
    if (signal.aborted) return;
    const { failsOver } = this.#options;

    const isTokenRejected = error instanceof ClientError && this.#client.needsNewToken(error.reason);
    if (isTokenRejected) retries.tokens++;
    const mayRenewToken = retries.tokens <= tokenRetriesMax || failsOver;

    if (isTokenRejected && mayRenewToken) {
      this.#client.discardToken();
    } else if (!this.#client.isTransient(error, failsOver)) {
      this.#fail(this.#causesOf(error), error as Error);
    }

    // Failing the last watch aborts the signal, and then nothing is retried.
    if (!signal.aborted) this.#client.reportRetry(error);
  }

  /** Creates the watches on `stream`, and delivers its responses until it ends. */
  async #read(stream: Stream, signal: AbortSignal, retries: Retries): Promise<void> {
    this.#attach(stream);

    const onInterval = () => {
      const isPaused = this.#resumeReading !== undefined;
      if (!isPaused) this.requestProgress();
    };
    const timer = this.#options.failsOver ? setInterval(onInterval, progressIntervalMs) : undefined;

    /** A revision that the cluster has reached since the stream was opened. */
    let confirmed = 0n;
    try {
      for await (const response of stream) {
        if (signal.aborted) return;
        if (this.#needsNewToken(response, retries.tokens)) throw failureOf(response);
        retries.tokens = 0;
        retries.waitMs = 0;

        if (response.created) confirmed = await this.#onCreated(response, confirmed, signal);
        else this.#deliver(response);

        // Flow control would stop every watch on the stream, so it can hold back only a single one.
        while (this.#watches.size === 1 && this.#byId.get(response.watch_id)?.isFull) {
          await new Promise<void>((resolve) => {
            this.#resumeReading = resolve;
          });
          this.#resumeReading = undefined;
        }
      }
    } finally {
      clearInterval(timer);
    }
  }

  /** Whether all watches must move to a new stream, because one was rejected for this stream's token. */
  #needsNewToken(response: WatchResponse, retries: number): boolean {
    if (!response.canceled || !this.#client.needsNewToken(failureOf(response).reason)) return false;
    const isResumed = this.#pendingCreates[0]?.createdRevision !== undefined;
    return retries < tokenRetriesMax || (isResumed && this.#options.failsOver === true);
  }

  /** Sends the requests that have waited for a stream. */
  #attach(stream: Stream): void {
    this.#stream = stream;
    for (const watch of this.#watches) {
      if (!watch.isSuspended) this.#create(watch);
    }

    if (this.#isProgressPending) stream.send({ progress_request: {} });
    this.#isProgressPending = false;
  }

  #detach(): void {
    for (const watch of this.#byId.values()) watch.id = undefined;
    this.#byId.clear();
    this.#pendingCreates = [];
    this.#stream = undefined;
  }

  #create(watch: Watch): void {
    if (this.#stream === undefined) return;
    this.#pendingCreates.push(watch);
    this.#stream.send({ create_request: { ...watch.request, start_revision: watch.nextRevision } });
  }

  /**
   * Also needed after a compaction: the server keeps such a watch, and it would block progress for all
   * others.
   */
  #cancel(watch: Watch): void {
    if (watch.id === undefined) return;
    this.#stream?.send({ cancel_request: { watch_id: watch.id } });
    this.#byId.delete(watch.id);
    watch.id = undefined;
  }

  #remove(watch: Watch): void {
    this.#watches.delete(watch);
    this.#resumeReading?.();
    if (this.#watches.size > 0) {
      this.#cancel(watch);
      return;
    }
    this.#detach();
    this.#running?.abort();
    this.#running = undefined;
  }

  #onCaughtUp(watch: Watch): void {
    this.#resumeReading?.();
    if (watch.isSuspended) this.#create(watch);
    watch.isSuspended = false;
  }

  #deliver(response: WatchResponse): void {
    const { watch_id } = response;
    // A progress response for all watches has the ID -1.
    const receivers = watch_id === -1n ? [...this.#byId.values()] : [this.#byId.get(watch_id)];

    for (const watch of receivers) {
      if (watch?.isFull && !response.canceled) {
        watch.isSuspended = true;
        this.#cancel(watch);
      } else {
        watch?.onResponse(response);
      }
    }
  }

  /**
   * Handles a create response, and fails the watch if the cluster has been restored or replaced: the server
   * accepts a future revision, and would skip all changes before it. Returns the new value of `confirmed`.
   */
  async #onCreated(response: WatchResponse, confirmed: bigint, signal: AbortSignal): Promise<bigint> {
    const watch = this.#pendingCreates.shift();
    if (watch === undefined) return confirmed;
    if (response.canceled) {
      watch.push(canceledEvent(response.cancel_reason, failureOf(response)));
      return confirmed;
    }

    watch.onCreated(response.watch_id, response.header?.revision ?? 0n);
    this.#byId.set(response.watch_id, watch);
    if (watch.ended.aborted) this.#cancel(watch);

    const known = watch.knownRevision;
    if (known === undefined) return confirmed;
    const failAsCompacted = (message: string) =>
      watch.push(canceledEvent(message, new CompactedError(undefined, message)));

    const clusterId = response.header?.cluster_id || watch.clusterId;
    watch.clusterId ||= clusterId;
    if (clusterId !== watch.clusterId) failAsCompacted("the cluster was replaced by one with another ID");

    const hasReachedKnown = known <= watch.createdRevision! || known <= confirmed;
    if (watch.ended.aborted || hasReachedKnown) return confirmed;

    // A linearizable read rules out a member that only lags.
    const request = { key: watch.request.key, count_only: true };
    const options = { signal, requireLeader: true, failsOver: true };
    const { header } = await this.#client.unary(rangeMethod, request, options);
    const { revision } = header!;
    if (revision < known) {
      failAsCompacted(
        `the cluster was rolled back to revision ${revision}, but the watch had reached ${known}`,
      );
    }
    return revision;
  }

  /** The watches that a permanent error of the stream ends. The others get a new stream. */
  #causesOf(error: unknown): Iterable<Watch> {
    // etclite ends a stream when all the watches that it has are denied. Otherwise, a new request is the
    // likely cause.
    const suspects = [...this.#watches].filter(({ id, createdRevision }) =>
      hasReason(error, "permissionDenied") ? id !== undefined : createdRevision === undefined,
    );
    return suspects.length > 0 ? suspects : this.#watches;
  }

  #fail(watches: Iterable<Watch>, error: Error): void {
    for (const watch of [...watches]) watch.push(canceledEvent(error.message, error));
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
  if (compact_revision !== 0n) return new CompactedError(Number(compact_revision));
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
