/** One watcher, and those that share its key or range. */
import type { BinaryKey, KeySpan } from "../../backend/backend.ts";
import type { Revision } from "../../lib/ids.ts";
import type { StoreEvent } from "../types.ts";
import type { WatcherInfo, WatchOptions, WatchSink } from "./types.ts";

/**
 * Where a watcher stands:
 *
 *     synced       gets events as they happen
 *     catchingUp   in a catch-up that reads the history
 *     waiting      for a catch-up to take it
 *     lagging      its stream is full; events are not even looked at
 *     ended        cancelled, or compacted and not yet cancelled by the client
 */
export type WatcherState = "synced" | "catchingUp" | "waiting" | "lagging" | "ended";

/** What the watchers of one client stream share. */
export interface WatcherStream {
  readonly sink: WatchSink;
  /** The sink has enough; set by whoever sent. */
  full: boolean;
  /** Watchers with events that the full sink could not take. */
  readonly lagging: Set<Watcher>;
  /** Watchers that are not synced, those that ended left out. */
  notSynced: number;
  /** The client asked for progress, and could not be answered yet. */
  progressWanted: boolean;
  /** A tick came while events were on their way. */
  tickWanted: boolean;
  /** Tells progress that is wanted. Nothing may be on its way to a synced watcher. */
  sendProgress(): void;
}

export class Watcher implements WatcherInfo {
  readonly id: bigint;
  readonly stream: WatcherStream;
  /** The key, or the first key of the range. */
  readonly from: BinaryKey;
  /** The key after the range; undefined if it has no end, and for one key. */
  readonly to: BinaryKey | undefined;
  /** True for one key. */
  readonly single: boolean;
  readonly startRevision: Revision;
  readonly prevKv: boolean;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  state: WatcherState = "waiting";
  /** Events before this revision are not for it: it has had them, or never asked for them. */
  minRevision: Revision;
  /** Events were sent since the last tick, so that no progress need be told. */
  sentSinceTick = false;
  replayUpTo = 0;
  /** When it last started lagging, and how long it has lagged in total since it was last synced. */
  laggingSinceMs = 0;
  laggedMs = 0;
  /** Its catch-up cursor, if it has one. */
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

  /** Whether all events from `minRevision` on are wanted. */
  get unfiltered(): boolean {
    return !this.noPut && !this.noDelete;
  }

  /** Records that the watcher needs no events up to `revision`. */
  advanceTo(revision: Revision): void {
    if (this.minRevision <= revision) this.minRevision = (revision + 1) as Revision;
  }

  wants(event: StoreEvent): boolean {
    if (event.modRevision < this.minRevision) return false;
    return event.kind === "put" ? !this.noPut : !this.noDelete;
  }
}

/** Watchers of the same key or range: events are matched for all of them at once. */
export class WatcherGroup {
  /** Most watchers are alone with their key. A set for each of them would take up as much as everything else here. */
  #watchers: Watcher | Set<Watcher> | undefined = undefined;

  get isEmpty(): boolean {
    return this.#watchers === undefined;
  }

  add(watcher: Watcher): void {
    const before = this.#watchers;
    if (before === undefined) this.#watchers = watcher;
    else if (before instanceof Set) before.add(watcher);
    else this.#watchers = new Set([before, watcher]);
  }

  /** False if it was not there. */
  delete(watcher: Watcher): boolean {
    const before = this.#watchers;
    if (before instanceof Set) {
      const wasThere = before.delete(watcher);
      if (before.size === 0) this.#watchers = undefined;
      return wasThere;
    }
    if (before !== watcher) return false;
    this.#watchers = undefined;
    return true;
  }

  /** Those who come or leave while the caller goes through them are in it, or are not. */
  get watchers(): Iterable<Watcher> {
    const watchers = this.#watchers;
    if (watchers === undefined) return [];
    return watchers instanceof Set ? watchers : [watchers];
  }
}
