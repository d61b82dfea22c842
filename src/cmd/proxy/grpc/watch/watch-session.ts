/**
 * One upstream watch stream, shared by all clients with the same token. If it breaks, it is reopened and each
 * watch resumes after the last revision received. Clients that require a leader get the error instead.
 */
import type { OpenCall } from "../../../../client/call-channel.ts";
import { EtcdError, GrpcCode } from "../../../../codec/errors/etcd-error.ts";
import type { WatchRequest } from "../../../../codec/gen/plain.ts";
import type { HeaderFields } from "../../../../codec/header.ts";
import { encode } from "../../../../codec/messages.ts";
import type { PlainInit } from "../../../../codec/services.ts";
import type { EncodedEvents } from "../../../../codec/watch-events.ts";
import type { Field } from "../../../../transport/hpack/encoder.ts";
import type { Upstream } from "../upstream.ts";
import { noHeader, readWatchResponse, type UpstreamResponse } from "./upstream-response.ts";

/** The parameters of the upstream watch, except for the start revision. */
export interface GroupOptions {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  readonly prevKv: boolean;
  /**
   * The name of the clients' session. Watches of different tokens are never shared, so the server authorizes
   * each one.
   */
  readonly session: string;
}

/** One watch on the upstream stream. */
interface UpstreamWatch {
  readonly group: { readonly options: GroupOptions; readonly broadcasts: { readonly size: number } };
  readonly nextRevision: number;
  watchId: bigint | undefined;
  onResponse(response: UpstreamResponse): void;
  onProgress(revision: number): void;
  onCanceled(response: UpstreamResponse): void;
}

interface SessionClient {
  onProgress(session: WatchSession, header: HeaderFields): void;
  onNoProgress(): void;
  fail(error: EtcdError): void;
}

interface SessionHub {
  readonly upstream: Upstream;
  readonly editEvent: ((bytes: Uint8Array) => Uint8Array) | undefined;
  removeSession(session: WatchSession): void;
}

const watchPath = "/etcdserverpb.Watch/Watch";
/** Backoff before reopening a broken stream. */
const resumeMs = { first: 50, max: 2_000 } as const;
/** Interval between progress requests while a group has several broadcasts that could be merged. */
const progressMs = 500;
/** A lagging server drops progress requests, so a request may be resent after this time. */
const progressRetryMs = 400;
/** The largest JavaScript number that fits in an int64. */
const revisionMax = 2 ** 63 - 1024;
const allWatchesId = -1n;

export interface SessionOptions {
  readonly name: string;
  /** The clients' identity. */
  readonly metadata: readonly Field[];
  readonly requireLeader: boolean;
}

interface PendingCreate {
  readonly broadcast: UpstreamWatch;
  isCanceled: boolean;
}

export class WatchSession {
  readonly options: SessionOptions;
  readonly clients = new Set<SessionClient>();
  /** The latest response header. */
  header: HeaderFields = noHeader;
  readonly #hub: SessionHub;
  readonly #broadcasts = new Set<UpstreamWatch>();
  readonly #live = new Map<bigint, UpstreamWatch>();
  /** Create requests that await a response, in request order. */
  #pendingCreates: PendingCreate[] = [];
  #call: OpenCall | undefined;
  /** The events received so far for a fragmented revision. A server sends its fragments consecutively. */
  #fragments: EncodedEvents | undefined;
  #isOpening = false;
  #isClosed = false;
  #waitMs: number = resumeMs.first;
  #resumeTimer: ReturnType<typeof setTimeout> | undefined;
  #progressTimer: ReturnType<typeof setInterval> | undefined;
  /**
   * The progress request in flight. The server handles requests in order, so its response covers only the
   * broadcasts whose create requests preceded it.
   */
  #progressRequest: { readonly broadcasts: ReadonlySet<UpstreamWatch>; atMs: number } | undefined;
  /** Clients that wait for progress, with the time of their request. */
  readonly #progressWaiters = new Map<SessionClient, number>();

  constructor(hub: SessionHub, options: SessionOptions) {
    this.#hub = hub;
    this.options = options;
  }

  /** The first client opens the stream, so that a lost leader is detected even without watches. */
  addClient(client: SessionClient): void {
    this.clients.add(client);
    this.#open();
  }

  /** The session closes with its last client. */
  removeClient(client: SessionClient): void {
    this.clients.delete(client);
    this.#progressWaiters.delete(client);
    if (this.clients.size > 0 || this.#isClosed) return;
    this.#isClosed = true;
    this.#hub.removeSession(this);
    clearTimeout(this.#resumeTimer);
    clearInterval(this.#progressTimer);
    this.#call?.cancel();
    this.#reset();
    this.#broadcasts.clear();
  }

  create(broadcast: UpstreamWatch): void {
    this.#broadcasts.add(broadcast);
    if (this.#call !== undefined) this.#sendCreate(this.#call, broadcast);
  }

  cancel(broadcast: UpstreamWatch): void {
    this.#broadcasts.delete(broadcast);
    const waiting = this.#pendingCreates.find(
      (pending) => pending.broadcast === broadcast && !pending.isCanceled,
    );
    if (waiting !== undefined) waiting.isCanceled = true;
    const { watchId } = broadcast;
    if (watchId === undefined || this.#live.get(watchId) !== broadcast) return;
    this.#live.delete(watchId);
    this.#send({ cancel_request: { watch_id: watchId } });
  }

  /** Requests progress periodically while there are broadcasts to merge or clients waiting for it. */
  startProgressPolling(): void {
    if (this.#progressTimer !== undefined || this.#isClosed) return;
    this.#progressTimer = setInterval(() => {
      const hasLaggards = [...this.#broadcasts].some(({ group }) => group.broadcasts.size > 1);
      this.#respondToOverdue();
      if (hasLaggards || this.#progressWaiters.size > 0) this.#sendProgressRequest();
      else {
        clearInterval(this.#progressTimer);
        this.#progressTimer = undefined;
      }
    }, progressMs);
    this.#progressTimer.unref?.();
  }

  /** Requests the server's progress on behalf of `client`. */
  requestProgress(client: SessionClient): void {
    this.#progressWaiters.set(client, performance.now());
    this.#sendProgressRequest();
    this.startProgressPolling();
  }

  /**
   * Responds to overdue progress requests with the latest header received, since a silent server may simply
   * have nothing new.
   */
  #respondToOverdue(): void {
    const now = performance.now();
    for (const [client, requestedMs] of this.#progressWaiters) {
      if (now - requestedMs < 2 * progressMs || this.header.revision === 0) continue;
      this.#progressWaiters.delete(client);
      client.onProgress(this, this.header);
    }
  }

  #sendProgressRequest(): void {
    if (this.#call === undefined) return;
    const now = performance.now();
    if (this.#progressRequest !== undefined && now - this.#progressRequest.atMs < progressRetryMs) return;
    // Keep the original set: a late response to an earlier request must not be applied to newer watches.
    this.#progressRequest = {
      broadcasts: this.#progressRequest?.broadcasts ?? new Set(this.#broadcasts),
      atMs: now,
    };
    this.#send({ progress_request: {} });
  }

  #send(request: PlainInit<WatchRequest>): void {
    this.#call?.send(encode("WatchRequest", request));
  }

  #sendCreate(call: OpenCall, broadcast: UpstreamWatch): void {
    const { key, rangeEnd, noPut, noDelete, prevKv } = broadcast.group.options;
    this.#pendingCreates.push({ broadcast, isCanceled: false });
    call.send(
      encode("WatchRequest", {
        create_request: {
          key,
          range_end: rangeEnd,
          start_revision: BigInt(Math.min(broadcast.nextRevision, revisionMax)),
          progress_notify: true,
          filters: [...(noPut ? [0] : []), ...(noDelete ? [1] : [])],
          prev_kv: prevKv,
          // With fragments, a large revision is parsed incrementally and each message stays below the
          // `--max-recv-bytes` limit.
          fragment: true,
        },
      }),
    );
  }

  #open(): void {
    if (this.#isOpening || this.#call !== undefined || this.#isClosed) return;
    this.#isOpening = true;
    const listener = {
      onMessage: (message: Uint8Array) => {
        this.#onMessage(message);
        return true;
      },
      onEnd: (error: EtcdError | undefined) => this.#onEnd(error),
    };
    this.#hub.upstream.open(watchPath, listener, { metadata: this.options.metadata }).then(
      (call) => {
        this.#isOpening = false;
        if (this.#isClosed) {
          call.cancel();
          return;
        }
        this.#call = call;
        for (const broadcast of this.#broadcasts) this.#sendCreate(call, broadcast);
      },
      (error: unknown) => {
        this.#isOpening = false;
        this.#onEnd(EtcdError.from(error));
      },
    );
  }

  #reset(): void {
    this.#call = undefined;
    this.#fragments = undefined;
    this.#live.clear();
    this.#pendingCreates = [];
    this.#progressRequest = undefined;
    for (const client of this.#progressWaiters.keys()) client.onNoProgress();
    this.#progressWaiters.clear();
    for (const broadcast of this.#broadcasts) broadcast.watchId = undefined;
  }

  #onEnd(error: EtcdError | undefined): void {
    if (this.#isClosed) return;
    this.#reset();
    const endError = error ?? new EtcdError(GrpcCode.unavailable, "upstream server closed the watch stream");
    const mayResume = endError.code === GrpcCode.unavailable || endError.code === GrpcCode.internal;
    if (!mayResume || this.options.requireLeader) {
      for (const client of [...this.clients]) client.fail(endError);
      return;
    }
    this.#resumeTimer = setTimeout(() => this.#open(), this.#waitMs);
    this.#waitMs = Math.min(this.#waitMs * 2, resumeMs.max);
  }

  #onMessage(message: Uint8Array): void {
    if (this.#isClosed) return;
    this.#waitMs = resumeMs.first;
    const response = readWatchResponse(message, this.#hub.editEvent, this.#fragments);
    this.#fragments = response.fragment ? response.events : undefined;
    if (response.fragment) return;
    if (response.header.revision > 0) this.header = response.header;
    if (response.created) this.#onCreated(response);
    else if (response.watchId === allWatchesId) this.#onProgress(response);
    else {
      const broadcast = this.#live.get(response.watchId);
      if (broadcast === undefined) return; // the proxy has just canceled it
      if (!response.canceled) broadcast.onResponse(response);
      else {
        this.#live.delete(response.watchId);
        broadcast.onCanceled(response);
      }
    }
  }

  #onCreated(response: UpstreamResponse): void {
    const pending = this.#pendingCreates.shift();
    if (pending === undefined) return;
    const { broadcast, isCanceled } = pending;
    if (response.canceled) {
      if (!isCanceled) broadcast.onCanceled(response);
    } else if (isCanceled) this.#send({ cancel_request: { watch_id: response.watchId } });
    else {
      broadcast.watchId = response.watchId;
      this.#live.set(response.watchId, broadcast);
    }
  }

  #onProgress({ header }: UpstreamResponse): void {
    const covered = this.#progressRequest?.broadcasts ?? [];
    this.#progressRequest = undefined;
    for (const broadcast of covered) {
      const { watchId } = broadcast;
      const isLive = watchId !== undefined && this.#live.get(watchId) === broadcast;
      if (isLive) broadcast.onProgress(header.revision);
    }
    const waiting = [...this.#progressWaiters.keys()];
    this.#progressWaiters.clear();
    for (const client of waiting) client.onProgress(this, header);
  }
}
