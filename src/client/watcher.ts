/**
 * Multiplexes watches over one stream. If the stream breaks, it is reopened and each watch resumes after the
 * last revision that it received. A watch that the server cancels is not resumed.
 */

import { setTimeout as delay } from "node:timers/promises";
import type { PlainInit } from "../codec/message-table.ts";
import { GrpcCode } from "../errors/etcd-error.ts";
import { parseReason } from "../errors/reasons.ts";
import { errors } from "../errors/table.ts";
import type {
  ResponseHeader,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../gen/tables/etcdserverpb/rpc.ts";
import type { Event } from "../gen/tables/mvccpb/kv.ts";
import type { Client } from "./client.ts";
import { ClientError } from "./client-error.ts";
import type { MessageStream } from "./message-stream.ts";
import { watch as watchMethod } from "./methods/watch.ts";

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
  readonly prevKv?: boolean;
  readonly progressNotify?: boolean;
}

const resumeMs = 25;
/** A watch fails after this many consecutive token rejections. */
const tokenRetriesMax = 100;
const noRevision: ResponseHeader = { cluster_id: 0n, member_id: 0n, revision: 0n, raft_term: 0n };

/** One watch, consumed by iterating. Leaving the loop cancels it. */
export class Watch implements AsyncIterable<WatchEvent> {
  readonly request: WatchCreateRequest;
  /**
   * The revision to resume from. Without a start revision, it is 0 until the server has created the watch.
   */
  nextRevision: bigint;
  id: bigint | undefined;
  readonly #queue: WatchEvent[] = [];
  #isEnded = false;
  #wake: (() => void) | undefined;
  readonly #cancel: (watch: Watch) => void;

  constructor(range: WatchRange, cancel: (watch: Watch) => void) {
    const { key, rangeEnd, startRevision = 0n, prevKv = false, progressNotify = false } = range;
    this.#cancel = cancel;
    this.nextRevision = startRevision;
    this.request = {
      key,
      range_end: rangeEnd ?? new Uint8Array(0),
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
    if (event.isCanceled) this.#isEnded = true;
    this.#wake?.();
  }

  end(): void {
    this.#isEnded = true;
    this.#wake?.();
  }

  async next(): Promise<WatchEvent | undefined> {
    for (;;) {
      const event = this.#queue.shift();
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
  readonly #client: Client;
  readonly #requireLeader: boolean;
  readonly #watches = new Set<Watch>();
  /** Watches that await their create response on this stream, in request order. */
  #pendingCreates: Watch[] = [];
  #stream: Stream | undefined;
  #isRunning = false;
  #isClosed = false;
  #isProgressPending = false;

  constructor(client: Client, { requireLeader = true }: { readonly requireLeader?: boolean } = {}) {
    this.#client = client;
    this.#requireLeader = requireLeader;
  }

  watch(range: WatchRange): Watch {
    const watch = new Watch(range, (ended) => this.#remove(ended));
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
    this.#isClosed = true;
    this.#stream?.cancel();
    for (const watch of this.#watches) watch.end();
    this.#watches.clear();
  }

  #start(): void {
    if (this.#isRunning || this.#isClosed) return;
    this.#isRunning = true;
    void this.#run().finally(() => {
      this.#isRunning = false;
    });
  }

  async #run(): Promise<void> {
    let tokenRetries = 0;
    while (!this.#isClosed) {
      let receivedNothing = true;
      try {
        const stream = await this.#client.duplex(watchMethod, { requireLeader: this.#requireLeader });
        this.#attach(stream);
        for await (const response of stream) {
          if (this.#needsNewToken(response) && ++tokenRetries < tokenRetriesMax) break;
          tokenRetries = 0;
          receivedNothing = false;
          this.#onResponse(stream, response);
        }
      } catch (error) {
        if (!isResumable(error)) {
          this.#endAll((error as Error).message);
          return;
        }
      } finally {
        this.#stream = undefined;
      }
      if (receivedNothing) await delay(resumeMs);
    }
  }

  /**
   * Whether the server rejected a new watch because the stream's token is no longer valid. All watches then
   * move to a new stream.
   */
  #needsNewToken({ created, canceled, cancel_reason }: WatchResponse): boolean {
    const text = cancel_reason.replace(/^rpc error: code = \w+ desc = /, "");
    return created && canceled && this.#client.needsNewToken(parseReason(text));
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
      const last = response.events.at(-1)?.kv?.mod_revision ?? response.header?.revision ?? 0n;
      if (!response.canceled && last >= watch.nextRevision) watch.nextRevision = last + 1n;
      if (response.canceled) this.#watches.delete(watch);
      watch.push(eventFrom(response));
    }
  }

  #onCreated(stream: Stream, response: WatchResponse): void {
    const watch = this.#pendingCreates.shift();
    if (watch === undefined) return;
    if (response.canceled && response.cancel_reason !== "") {
      this.#watches.delete(watch);
      watch.push(canceledEvent(response.cancel_reason));
    } else if (!this.#watches.has(watch)) {
      stream.send({ cancel_request: { watch_id: response.watch_id } });
    } else {
      watch.id = response.watch_id;
      if (watch.nextRevision === 0n) watch.nextRevision = (response.header?.revision ?? 0n) + 1n;
    }
  }

  #endAll(reason: string): void {
    for (const watch of this.#watches) watch.push(canceledEvent(reason));
    this.#watches.clear();
  }
}

/** Whether the error indicates a broken connection or a lost leader. Other errors are permanent. */
function isResumable(error: unknown): boolean {
  return (
    error instanceof ClientError && (error.code === GrpcCode.unavailable || error.code === GrpcCode.internal)
  );
}

function canceledEvent(error: string): WatchEvent {
  return {
    header: noRevision,
    events: [],
    hasNoEvents: true,
    compactRevision: 0n,
    isCanceled: true,
    isCreated: false,
    cancelReason: "",
    error,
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
  };
}

function reasonOf({ canceled, compact_revision, cancel_reason }: WatchResponse): string | undefined {
  if (compact_revision !== 0n) return errors.compacted.text;
  if (!canceled) return undefined;
  if (cancel_reason === "") return errors.futureRev.text;
  return parseReason(cancel_reason)
    ? cancel_reason
    : `rpc error: code = FailedPrecondition desc = ${cancel_reason}`;
}
