/** The watchers of one client stream. */

import { errors } from "../../../codec/errors/table.ts";
import { fromBinaryKey, toBinaryKey } from "../../../lib/binary-key.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { KeySpan } from "../../../storage/backend/backend.ts";
import { spanOf } from "../read/read-view.ts";
import type { WatchCreated, WatchOptions, WatchSink } from "./types.ts";
import { noWatchId } from "./types.ts";
import type { WatcherStream } from "./watcher.ts";
import { StoreWatcher } from "./watcher.ts";

/** The smallest key. A watch on the empty key uses it instead. */
const firstKey = "\0";

/** The measured memory of a watcher of the keys from `from` to `to`. */
export const watcherBytes = (from: ArrayLike<unknown>, to: ArrayLike<unknown> | undefined): number =>
  384 + from.length + (to?.length ?? 0);

/** The part of the hub that a stream calls. */
export interface StreamOwner {
  /** The store's revision. */
  readonly revision: Revision;
  start(watcher: StoreWatcher): void;
  end(watcher: StoreWatcher): void;
  /** Called when the stream is no longer full. */
  resume(stream: WatchStream): void;
  /** Calls the stream's `sendProgress` as soon as that is safe, synchronously if it is safe now. */
  scheduleProgress(stream: WatchStream): void;
  removeStream(stream: WatchStream): void;
}

export class WatchStream implements WatcherStream {
  readonly sink: WatchSink;
  readonly #hub: StreamOwner;
  readonly #watchers = new Map<bigint, StoreWatcher>();
  #nextId = 0n;
  #closed = false;
  /** The approximate memory of the watchers. */
  heldBytes = 0;
  full = false;
  isCrowded = false;
  isPaused = false;
  readonly lagging = new Set<StoreWatcher>();
  notSynced = 0;
  progressWanted = false;
  tickWanted = false;

  constructor(hub: StreamOwner, sink: WatchSink) {
    this.#hub = hub;
    this.sink = sink;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** The number of watchers, including compacted ones that the client has not canceled yet. */
  get size(): number {
    return this.#watchers.size;
  }

  /** The range of each watcher, as `key` and `range_end` of a request. */
  *ranges(): Generator<{ id: bigint; key: Uint8Array; rangeEnd: Uint8Array }> {
    for (const { id, from, to, single } of this.#watchers.values()) {
      yield { id, key: fromBinaryKey(from), rangeEnd: fromBinaryKey(single ? "" : (to ?? "\0")) };
    }
  }

  /**
   * Adds a watcher. Its events are sent later, from the steps of `WatchHub`, so the caller can send the
   * client its ID first.
   */
  create(options: WatchOptions): WatchCreated {
    if (this.#closed) throw new Error("mvcc: the watch stream is closed");
    if ((options.startRevision ?? 0) < 0) return { cancelReason: errors.compacted.text };
    const key = toBinaryKey(options.key);
    const span = watchedSpan(key, options.rangeEnd);
    if (span === undefined) return { cancelReason: errors.emptyWatcherRange.text };
    const requestedId = options.watchId ?? 0n;
    if (requestedId !== 0n && this.#watchers.has(requestedId))
      return { cancelReason: errors.watcherDuplicateId.text };
    const id = requestedId === 0n ? this.#chooseId() : requestedId;
    const watcher = new StoreWatcher(this, id, span, options);
    this.#watchers.set(id, watcher);
    this.heldBytes += watcherBytes(watcher.from, watcher.to);
    this.#hub.start(watcher);
    return { id };
  }

  /**
   * Cancels a watcher. Returns false if there is no such watcher, in which case etcd sends no response. A
   * compacted watcher exists until its client cancels it.
   */
  cancel(id: bigint): boolean {
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return false;
    this.#watchers.delete(id);
    this.heldBytes -= watcherBytes(watcher.from, watcher.to);
    this.#hub.end(watcher);
    return true;
  }

  /**
   * Handles a manual progress request. The response has watch ID -1 and is sent as soon as all watchers of
   * the stream are synced. As in etcd, there is no response if the stream has no watchers, or has one that
   * starts at a future revision.
   */
  requestProgress(): void {
    this.progressWanted = true;
    this.#hub.scheduleProgress(this);
  }

  /**
   * Call this at every progress notify interval. Notifies the watchers that requested it, are synced, and
   * have had no events since the last call.
   */
  tick(): void {
    this.tickWanted = true;
    this.#hub.scheduleProgress(this);
  }

  /** Like `tick`, but also notifies the watchers that have had events since the last call. */
  notifyProgress(): void {
    for (const watcher of this.#watchers.values()) watcher.sentSinceTick = false;
    this.tick();
  }

  /** Signals that the sink accepts responses again. */
  drained(): void {
    if (!this.full || this.#closed) return;
    this.full = false;
    this.isPaused = false;
    this.#hub.resume(this);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const watcher of this.#watchers.values()) this.#hub.end(watcher);
    this.#watchers.clear();
    this.heldBytes = 0;
    this.#hub.removeStream(this);
  }

  sendProgress(): void {
    const { revision } = this.#hub;
    if (this.tickWanted) {
      this.tickWanted = false;
      for (const watcher of this.#watchers.values()) this.#notifyIfIdle(watcher);
    }
    if (!this.progressWanted || this.notSynced > 0) return;
    this.progressWanted = false;
    let live = 0;
    for (const watcher of this.#watchers.values()) {
      if (watcher.state === "ended") continue;
      if (watcher.startRevision > revision) return;
      live++;
    }
    if (live > 0 && !this.sink.progress(noWatchId, revision)) this.full = true;
  }

  #notifyIfIdle(watcher: StoreWatcher): void {
    if (!watcher.progressNotify) return;
    const due = !watcher.sentSinceTick;
    watcher.sentSinceTick = false;
    const { revision } = this.#hub;
    if (!due || this.full || watcher.state !== "synced" || watcher.startRevision > revision) return;
    if (!this.sink.progress(watcher.id, revision)) this.full = true;
  }

  #chooseId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }
}

/** Returns the span to watch, or undefined if the range cannot contain any key. */
function watchedSpan(key: string, rangeEndBytes: Uint8Array | undefined): KeySpan | undefined {
  const rangeEnd = rangeEndBytes === undefined ? "" : toBinaryKey(rangeEndBytes);
  const from = key === "" ? firstKey : key;
  if (rangeEnd !== "" && rangeEnd !== "\0" && rangeEnd <= from) return undefined;
  return spanOf(from, rangeEnd);
}
