/** A watcher, and the group of watchers that share a key or range. */

import type { Revision } from "../../../lib/ids.ts";
import type { BinaryKey, KeySpan } from "../../../storage/backend/backend.ts";
import type { StoreEvent } from "../types.ts";
import type { WatcherInfo, WatchOptions, WatchSink } from "./types.ts";

/**
 * The state of a watcher:
 *
 * synced       receives events as they occur
 *     catchingUp   reads the history with a catch-up cursor
 *     waiting      waits for a catch-up cursor
 *     lagging      its stream is full, so no events are matched for it
 *     ended        canceled, or compacted and not yet canceled by the client
 */
export type WatcherState = "synced" | "catchingUp" | "waiting" | "lagging" | "ended";

/** The state shared by the watchers of one client stream. */
export interface WatcherStream {
  readonly sink: WatchSink;
  /** The number of its watchers. */
  readonly size: number;
  /** The sink has signaled backpressure. Set by the sender. */
  full: boolean;
  /** The latest events were too many responses at once. Set by the sender. */
  isCrowded: boolean;
  /** `full` was set by a pause, not by backpressure. */
  isPaused: boolean;
  /** Watchers with events that were not sent because the sink was full. */
  readonly lagging: Set<StoreWatcher>;
  /** The number of unsynced watchers, excluding ended ones. */
  notSynced: number;
  /** The client's progress request is still pending. */
  progressWanted: boolean;
  /** A tick occurred while events were being delivered. */
  tickWanted: boolean;
  /** Sends the pending progress notifications. All events must have been delivered to synced watchers. */
  sendProgress(): void;
}

/** Whether the stream has signaled backpressure, or its connection has no send budget left. */
export function isFull(stream: WatcherStream): boolean {
  if (!stream.full && stream.sink.hasCapacity?.() === false) stream.full = true;
  return stream.full;
}

export class StoreWatcher implements WatcherInfo {
  readonly id: bigint;
  readonly stream: WatcherStream;
  /** The key, or the first key of the range. */
  readonly from: BinaryKey;
  /** The exclusive end of the range. Undefined for an unbounded range and for a single key. */
  readonly to: BinaryKey | undefined;
  /** Whether a single key is watched. */
  readonly single: boolean;
  readonly startRevision: Revision;
  readonly prevKv: boolean;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  state: WatcherState = "waiting";
  /** The next revision that the watcher needs. Earlier events were either delivered or never requested. */
  minRevision: Revision;
  /** Events were sent since the last tick, so no progress notification is due. */
  sentSinceTick = false;
  replayUpTo = 0;
  /** When the watcher last started lagging, and how long it has lagged in total since it was last synced. */
  laggingSinceMs = 0;
  laggedMs = 0;
  /** The watcher's catch-up cursor, if it has one. */
  cursor: { isRecovering: boolean } | undefined = undefined;

  constructor(stream: WatcherStream, id: bigint, span: KeySpan, options: WatchOptions) {
    this.stream = stream;
    this.id = id;
    this.single = (options.rangeEnd?.length ?? 0) === 0;
    this.from = span.from;
    this.to = this.single ? undefined : span.to;
    this.startRevision = (options.startRevision ?? 0) as Revision;
    this.minRevision = this.startRevision;
    this.prevKv = options.prevKv ?? false;
    this.fragment = options.fragment ?? false;
    this.progressNotify = options.progressNotify ?? false;
    this.noPut = options.noPut ?? false;
    this.noDelete = options.noDelete ?? false;
  }

  /** Whether the watcher has no event filters. */
  get unfiltered(): boolean {
    return !this.noPut && !this.noDelete;
  }

  /** Records that the watcher needs no events up to `revision`. */
  advanceTo(revision: Revision): void {
    if (this.minRevision <= revision) this.minRevision = (revision + 1) as Revision;
  }

  wants(event: Pick<StoreEvent, "kind" | "modRevision">): boolean {
    if (event.modRevision < this.minRevision) return false;
    return event.kind === "put" ? !this.noPut : !this.noDelete;
  }
}

/** Watchers of the same key or range. Each event is matched once for the entire group. */
export class WatcherGroup {
  /** Most groups have a single watcher. A Set for each would double the memory used by watchers. */
  #watchers: StoreWatcher | Set<StoreWatcher> | undefined = undefined;
  /** The key has no change between the position of the group's catch-up cursor and this revision. */
  unchangedUpTo = -1;

  get isEmpty(): boolean {
    return this.#watchers === undefined;
  }

  add(watcher: StoreWatcher): void {
    const before = this.#watchers;
    if (before === undefined) this.#watchers = watcher;
    else if (before instanceof Set) before.add(watcher);
    else this.#watchers = new Set([before, watcher]);
  }

  /** Returns false if the watcher was not in the group. */
  delete(watcher: StoreWatcher): boolean {
    const before = this.#watchers;
    if (before instanceof Set) {
      const wasMember = before.delete(watcher);
      if (before.size === 0) this.#watchers = undefined;
      return wasMember;
    }
    if (before !== watcher) return false;
    this.#watchers = undefined;
    return true;
  }

  /** Watchers that are added or removed during iteration may or may not be visited. */
  get watchers(): Iterable<StoreWatcher> {
    const watchers = this.#watchers;
    if (watchers === undefined) return [];
    return watchers instanceof Set ? watchers : [watchers];
  }
}
