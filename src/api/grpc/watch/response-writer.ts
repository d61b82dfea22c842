/** Writes the WatchResponses of one stream, with etcd's message boundaries. */

import { type EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import {
  emptyWatchResponse,
  encodeWatchHead,
  encodeWatchResponse,
  type WatchResponse,
} from "../../../codec/watch.ts";
import type { ResponseEvents } from "../../../codec/watch-events.ts";
import type { Timer } from "../../../lib/clock.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { EventBatch } from "../../../state/mvcc/watch/event-batch.ts";
import {
  type LargeRevision,
  type LargeRevisionSink,
  noWatchId,
  type WatcherInfo,
  type WatchSink,
} from "../../../state/mvcc/watch/types.ts";
import { StreamBudget } from "../../../transport/admission/backpressure.ts";
import { type GrpcCall, grpcOverheadBytes } from "../../../transport/grpc.ts";
import type { WatchService } from "../server-view.ts";
import { type WriteSteps, writeLargeResponse } from "./large-response.ts";

/** A smaller response would use much more memory in the send queue than it is charged for. */
const largeResponseBytesMin = 1024;
/** The size from which a revision is large for an in-process caller, which has no send budget. */
const localBatchBytesMax = 4 * 1024 * 1024;

/**
 * The responses of one watcher to one batch. They are shared with other watchers and only get a header when
 * written.
 */
interface EventResponses {
  readonly watchId: bigint;
  readonly responses: readonly ResponseEvents[];
  /** The revision in the header of the last response. */
  readonly lastRevision: number;
  /** See `WatcherInfo`. */
  readonly replayUpTo: number;
  /** The index of the next response to write. */
  next: number;
}

/** The responses of one watcher to a large revision. */
interface LargeOutput {
  readonly events: LargeRevision;
  readonly steps: WriteSteps;
}

/** A queued item: responses with events, or one encoded response without events. */
type Output = EventResponses | LargeOutput | Uint8Array;

export class WatchResponseWriter implements WatchSink {
  readonly large: LargeRevisionSink;
  readonly #server: WatchService;
  readonly #call: GrpcCall;
  readonly #onEnd: () => void;
  readonly #onCapacity: () => void;
  readonly #sendBudget: StreamBudget;
  #pauseTimer: Timer | undefined;
  #isFlushScheduled = false;
  /** The call's send buffer is above its high-water mark, or a large revision is being sent. */
  isFull = false;
  #queue: Output[] = [];
  /**
   * The batch that filled the call's send buffer. Other watchers may still receive it, because it is in
   * memory anyway. The reference is weak, because a few events may keep their whole slice of history alive.
   */
  #kept: WeakRef<EventBatch> | undefined;

  /**
   * `onCapacity` is called when the connection has send budget again after a capacity check failed or a pause
   * ends, and `onEnd` before this writer fails the call.
   */
  constructor(server: WatchService, call: GrpcCall, onCapacity: () => void, onEnd = () => {}) {
    this.#onEnd = onEnd;
    this.#onCapacity = onCapacity;
    this.#server = server;
    this.#call = call;
    this.#sendBudget = new StreamBudget(call, onCapacity);
    this.large = {
      batchBytesMax: call.peer.sendBudget?.keptBytesMax ?? localBatchBytesMax,
      send: (watcher, events) => this.#queueLarge(watcher, events),
    };
  }

  hasCapacity(): boolean {
    return this.#sendBudget.hasCapacity;
  }

  /**
   * The next events may be a large batch from the store, for example because a watcher starts in the past.
   */
  expectReplay(): void {
    this.#sendBudget.isReplaying = true;
  }

  keeps(batch: EventBatch): boolean {
    return batch === this.#kept?.deref();
  }

  pause(delayMs: number): void {
    this.#pauseTimer?.cancel();
    this.#pauseTimer = this.#server.clock.after(delayMs, this.#onCapacity);
  }

  /** Writes queued responses after the call has drained. Returns false if they fill it again. */
  flush(): boolean {
    this.isFull = false;
    let written = 0;
    while (written < this.#queue.length && this.#write(this.#queue[written]!)) written++;
    this.#queue.splice(0, written);
    if (this.isFull) return false;
    this.#kept = undefined;
    return true;
  }

  close(): void {
    this.#pauseTimer?.cancel();
    for (const output of this.#queue) {
      // The steps may be running, because a write can end the call.
      if ("steps" in output) queueMicrotask(() => endLarge(output));
    }
    this.#queue = [];
    this.#kept = undefined;
  }

  created(watchId: bigint): void {
    this.#notify({ watchId, created: true }, this.#server.store.revision);
  }

  rejected(cancelReason: string): void {
    const response = { watchId: noWatchId, created: true, canceled: true, cancelReason };
    this.#notify(response, this.#server.store.revision);
  }

  canceled(watchId: bigint, cancelReason = ""): void {
    this.#notify({ watchId, canceled: true, cancelReason }, this.#server.store.revision);
  }

  failed(watchId: bigint, error: EtcdError): void {
    if (error.code !== GrpcCode.unavailable) {
      this.canceled(watchId, error.message);
      return;
    }
    // Clients resume the watches of a stream that fails with Unavailable, but not a canceled watch.
    this.#onEnd();
    this.#call.fail(error);
  }

  compacted(watchId: bigint, compactRevision: Revision): boolean {
    return this.#notify({ watchId, canceled: true, compactRevision }, 0);
  }

  progress(watchId: bigint, revision: Revision): boolean {
    return this.#notify({ watchId }, revision);
  }

  events(watcher: WatcherInfo, batch: EventBatch, revision: Revision, isBehind: boolean): boolean {
    const { id: watchId, prevKv, fragment, replayUpTo } = watcher;
    const fragmentBytes = fragment ? this.#fragmentBytes(watchId, revision) : Number.POSITIVE_INFINITY;
    const combineUpTo = isBehind ? revision : 0;
    const responses = batch.encoded(prevKv)!.split({ fromRevision: 0, combineUpTo, fragmentBytes });
    const last = responses.at(-1)!.revision;
    this.#sendBudget.isReplaying = last <= replayUpTo;
    // As in etcd, a synced watcher's header has the event's revision, and that of a watcher that is behind
    // may have a later one.
    this.#send({ watchId, responses, lastRevision: isBehind ? revision : last, replayUpTo, next: 0 });
    if (this.isFull) this.#kept = new WeakRef(batch);
    return !this.isFull;
  }

  #queueLarge({ id, fragment }: WatcherInfo, events: LargeRevision): void {
    const { revision } = events;
    const steps = writeLargeResponse({
      call: this.#call,
      events,
      head: (isFragment) => encodeWatchHead(this.#server.headerAt(revision), id, isFragment),
      fragmentBytes: fragment ? this.#fragmentBytes(id, revision) : Number.POSITIVE_INFINITY,
    });
    this.#queue.push({ events, steps });
    this.#flushLater();
  }

  #flushLater(): void {
    this.isFull = true;
    if (this.#isFlushScheduled) return;

    this.#isFlushScheduled = true;
    this.#server.clock.nextIteration(() => {
      this.#isFlushScheduled = false;
      this.#onCapacity();
    });
  }

  /**
   * Continues while there is capacity and time. Returns true once the revision is sent, or its watcher has
   * ended.
   */
  #writeLarge(output: LargeOutput): boolean {
    this.#sendBudget.isReplaying = true;
    try {
      const isDone = this.#runSteps(output.steps);
      if (!isDone) return false;
    } catch (error) {
      output.events.fail(error);
    }
    this.#sendBudget.isReplaying = false;
    endLarge(output);
    return true;
  }

  #runSteps(steps: WriteSteps): boolean {
    while (this.#sendBudget.hasCapacity && !this.#call.cancelled) {
      const { done, value: hasCapacity } = steps.next();
      if (done) return true;
      if (!hasCapacity) break;

      if (this.#server.clock.iterationBudget.isOver()) {
        this.#flushLater();
        break;
      }
    }
    this.isFull = true;
    return false;
  }

  /** etcd fragments a response that reaches the request size limit plus gRPC's overhead. */
  #fragmentBytes(watchId: bigint, revision: Revision): number {
    const head = encodeWatchHead(this.#server.headerAt(revision), watchId, false);
    return this.#server.settings.maxRequestBytes + grpcOverheadBytes - head.length;
  }

  #notify(response: Partial<WatchResponse>, revision: number): boolean {
    this.#send(encodeWatchResponse(this.#server.headerAt(revision), { ...emptyWatchResponse, ...response }));
    return !this.isFull;
  }

  #send(output: Output): void {
    if (!this.#write(output)) this.#queue.push(output);
  }

  /** Writes until the call's send buffer is full. Returns true if all of `output` was written. */
  #write(output: Output): boolean {
    if (this.isFull) return false;
    if (output instanceof Uint8Array) {
      this.isFull = !this.#call.writeSharedPayload(output, []);
      return true;
    }
    if ("steps" in output) return this.#writeLarge(output);

    const { watchId, responses, lastRevision, replayUpTo } = output;
    const last = responses.at(-1)!.revision;
    while (!this.isFull && output.next < responses.length) {
      const { revision, parts, fragment } = responses[output.next++]!;
      const header = this.#server.headerAt(revision === last ? lastRevision : revision);
      const head = encodeWatchHead(header, watchId, fragment);
      this.isFull =
        !this.#call.writeSharedPayload(head, parts) && !(revision > replayUpTo && this.#absorbs(parts));
    }
    return output.next === responses.length;
  }

  /**
   * Whether the stream continues above its high-water mark after a new event. One group commit of large
   * values exceeds that mark, and a watcher that falls behind has to read them from the backend again.
   */
  #absorbs(parts: readonly Uint8Array[]): boolean {
    if (this.#call.peer.sendBudget?.isNearlyEmpty !== true) return false;
    return parts.reduce((sum, { length }) => sum + length, 0) >= largeResponseBytesMin;
  }
}

function endLarge({ events, steps }: LargeOutput): void {
  steps.return();
  events.release();
}
