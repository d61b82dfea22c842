/**
 * Matches the changes of one slice of history with the groups that watch their keys, and reads the previous
 * values that they need.
 */

import { keyValueFieldSize } from "../../../codec/key-value.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { unlessCorrupt } from "../../../storage/backend/errors.ts";
import type { ChangeSlice, StoreEvent, VersionPages } from "../types.ts";
import type { Cursor } from "./cursor.ts";
import { EventBatch } from "./event-batch.ts";
import { EventList } from "./event-list.ts";
import type { WatchSource } from "./types.ts";
import { VersionEvent } from "./version-event.ts";
import { isFull, type StoreWatcher, type WatcherGroup } from "./watcher.ts";

/** A slice ends at the first revision boundary after this many changes or bytes, previous values included. */
export const sliceRows = 512;
export const sliceBytes = 256 * 1024;
/** The amount of work per step, in units of weight. Matching a change and sending an event each weigh 1. */
export const stepWeight = 256;
/** The weight of a previous value: a backend read, plus its size. */
const prevKvWeight = (bytes: number) => 4 + bytes / 1024;
/**
 * Maximum weight of the previous values that the synced cursor reads for one slice: about 2,000 values or 8
 * MiB.
 */
const syncedPrevKvWeightMax = 32 * stepWeight;
/**
 * Once the events of all groups take this much, further previous values are only measured, and read again for
 * their batch.
 */
const sliceKeptBytesMax = 4 * 1024 * 1024;
/** The memory of an encoded and listed event, besides its keys and values. */
const eventOverheadBytes = 32;

export interface SliceReader {
  readonly source: WatchSource;
  readonly cursor: Cursor;
  readonly isSynced: boolean;
}

export type Matches = Map<WatcherGroup, GroupMatch>;

/**
 * Matches the changes of the slice with watcher groups. If previous values reach the size limit first, ends
 * the slice early and moves the cursor back. It does the same so that a revision that is large for any group
 * is the only one of its slice.
 */
export function* matchSlice(reader: SliceReader, slice: ChangeSlice): Steps<Matches> {
  const matcher = new SliceMatcher(reader);
  let revision = 0;

  for (const version of versionsOf(slice)) {
    if (version === undefined) {
      yield;
      continue;
    }

    const startsRevision = version.modRevision !== revision;
    if (startsRevision && matcher.isFull) {
      reader.cursor.position = (version.modRevision - 1) as Revision;
      break;
    }
    revision = version.modRevision;
    matcher.add(version);

    const hasEarlierRevision = (slice.versions[0]?.modRevision ?? revision) < revision;
    if (matcher.hasLargeGroup && hasEarlierRevision) return yield* matchBefore(reader, slice, revision);

    if (matcher.weight < stepWeight) continue;
    matcher.weight = 0;
    yield;
  }
  return matcher.matches;
}

function matchBefore(reader: SliceReader, slice: ChangeSlice, revision: number): Steps<Matches> {
  const upTo = (revision - 1) as Revision;
  reader.cursor.position = upTo;
  return matchSlice(reader, {
    versions: slice.versions.filter(({ modRevision }) => modRevision <= upTo),
    upTo,
  });
}

class SliceMatcher {
  readonly matches: Matches = new Map();
  /** The work since the last pause. */
  weight = 0;
  hasLargeGroup = false;
  readonly #reader: SliceReader;
  #prevKvBytes = 0;
  #prevKvsWeight = 0;
  /** Counts each event once, but includes those that a group has dropped. */
  #keptBytes = 0;
  /** Excludes dropped events, but counts an event once per group. */
  #groupBytes = 0;
  #hasDeferredGroup = false;
  /** The groups that keep the current change. */
  readonly #keepers: GroupMatch[] = [];

  constructor(reader: SliceReader) {
    this.#reader = reader;
  }

  /** Whether the slice must end with the current revision. */
  get isFull(): boolean {
    return this.#prevKvBytes >= sliceBytes || this.hasLargeGroup || this.#hasDeferredGroup;
  }

  add(version: Version): void {
    const { source, cursor } = this.#reader;
    const { key } = version;
    const keepers = this.#keepers;
    keepers.length = 0;
    this.weight++;

    cursor.index.match(key, (group) => {
      const matched = this.matches.get(group) ?? this.#addGroup(group, version.modRevision);
      matched.count(version);
      if (matched.keepsEvents) keepers.push(matched);
      this.weight++;
    });
    if (keepers.length === 0) return;

    const event = new VersionEvent(version, source);
    const isOverBudget = this.#keptBytes > sliceKeptBytesMax;
    let bytes = eventOverheadBytes + 2 * key.length;
    if (this.#needsPrevKv(event))
      bytes += this.#readPrevKv(isOverBudget ? new VersionEvent(version, source) : event);
    else bytes += version.valueBytes ?? version.value.length;
    this.#keptBytes += bytes;

    for (const matched of keepers) {
      matched.events.packsAll = isOverBudget;
      this.#groupBytes -= matched.keptBytes;
      matched.keep(event, bytes);
      this.#groupBytes += matched.keptBytes;
      if (matched.largeRevision !== undefined) this.hasLargeGroup = true;
    }
  }

  /**
   * Each of many groups may fit into a batch although they do not fit together. The later ones are left to
   * another cursor.
   */
  #addGroup(group: WatcherGroup, revision: Revision): GroupMatch {
    const { source } = this.#reader;
    const matched = new GroupMatch(group, source);
    this.matches.set(group, matched);

    const canDefer = revision >= source.compactRevision;
    const heldBytes = Math.min(this.#keptBytes, this.#groupBytes);
    if (canDefer && heldBytes > matched.batchBytesMax) {
      matched.deferredRevision = revision;
      this.#hasDeferredGroup = true;
    }
    return matched;
  }

  /**
   * Whether a group needs the previous value now. The synced cursor leaves too many of them to a catch-up
   * cursor.
   */
  #needsPrevKv(event: StoreEvent): boolean {
    const { source, isSynced } = this.#reader;
    // Never defer a revision before the compact revision, because a catch-up cursor could not read it.
    const canDefer = isSynced && event.modRevision >= source.compactRevision;
    const defers = canDefer && this.#prevKvsWeight >= syncedPrevKvWeightMax;

    let isNeeded = false;
    for (const matched of this.#keepers) {
      if (!matched.needsPrevKv(event)) continue;
      if (defers) matched.skipPrevKvs();
      else isNeeded = true;
    }
    return isNeeded;
  }

  #readPrevKv(event: StoreEvent): number {
    const { source } = this.#reader;
    const { slowReads } = source;
    const length = readPrevKv(event);
    this.#prevKvBytes += length;
    this.#prevKvsWeight += prevKvWeight(length);

    const wasSlow = source.slowReads !== slowReads;
    this.weight += wasSlow ? stepWeight : prevKvWeight(length);
    return length;
  }
}

/** Returns the versions of a slice. Undefined stands for a pause. */
function versionsOf({ versions, rest }: ChangeSlice): Iterable<Version | undefined> {
  return rest ? withPauses(versions, rest) : versions;
}

/** Yields the versions, and undefined after each page of `rest`. */
function* withPauses(first: readonly Version[], rest: VersionPages): Generator<Version | undefined> {
  yield* first;
  for (const page of rest) {
    yield* page;
    yield;
  }
}

/**
 * Reads the event's previous value, and returns the encoded size of both key-value pairs. Returns 0 if one is
 * corrupt, which the encoding then reports to the watchers that need it.
 */
function readPrevKv(event: StoreEvent): number {
  return unlessCorrupt(() => bytesWithPrevKv(event)) ?? 0;
}

function bytesWithPrevKv({ kv, prevKv }: StoreEvent): number {
  return keyValueFieldSize(kv) + (prevKv === undefined ? 0 : keyValueFieldSize(prevKv));
}

/** The events of the slice in one group's range, and their subsets for watchers with filters. */
export class GroupMatch {
  /** Empty if there is a `largeRevision`. */
  events: EventList;
  /** Set once the events exceed what all sinks of the group take as a batch. */
  largeRevision: Revision | undefined = undefined;
  /** Set if the group's first event, in this revision, came too late to be kept. */
  deferredRevision: Revision | undefined = undefined;
  /** The largest batch that a sink of the group takes. */
  readonly batchBytesMax: number = 0;
  /** The memory of `events`, once they are encoded. */
  keptBytes = 0;
  readonly #source: WatchSource;
  #puts = 0;
  #deletes = 0;
  /**
   * The first revision for which previous values are read, by kind of event. Watchers whose stream is full
   * are not considered.
   */
  readonly #prevKvsFrom = { put: Number.POSITIVE_INFINITY, delete: Number.POSITIVE_INFINITY };
  /** By first revision and filters. Undefined if there are no such events. */
  #subsets: Map<number, EventBatch | undefined> | undefined;
  #all: EventBatch | undefined;

  constructor(group: WatcherGroup, source: WatchSource) {
    this.events = new EventList(source);
    this.#source = source;
    const from = this.#prevKvsFrom;
    for (const { prevKv, stream, noPut, noDelete, minRevision } of group.watchers) {
      const batchBytesMax = stream.sink.large?.batchBytesMax ?? Number.POSITIVE_INFINITY;
      this.batchBytesMax = Math.max(this.batchBytesMax, batchBytesMax);

      if (!prevKv || isFull(stream)) continue;
      if (!noPut) from.put = Math.min(from.put, minRevision);
      if (!noDelete) from.delete = Math.min(from.delete, minRevision);
    }
  }

  get keepsEvents(): boolean {
    return this.largeRevision === undefined && this.deferredRevision === undefined;
  }

  count({ version }: Version): void {
    if (version === 0) this.#deletes++;
    else this.#puts++;
  }

  /** The number of events that pass the watcher's filters. */
  countFor({ noPut, noDelete }: StoreWatcher): number {
    return (noPut ? 0 : this.#puts) + (noDelete ? 0 : this.#deletes);
  }

  /** Adds an event that takes `bytes` of memory, or drops all events if that is too much. */
  keep(event: StoreEvent, bytes: number): void {
    this.keptBytes += bytes;
    if (this.keptBytes <= this.batchBytesMax) {
      this.events.push(event);
      return;
    }
    this.largeRevision = event.modRevision;
    this.keptBytes = 0;
    this.events = new EventList(this.#source);
  }

  needsPrevKv({ kind, modRevision }: StoreEvent): boolean {
    return modRevision >= this.#prevKvsFrom[kind];
  }

  skipPrevKvs(): void {
    this.#prevKvsFrom.put = Number.POSITIVE_INFINITY;
    this.#prevKvsFrom.delete = Number.POSITIVE_INFINITY;
  }

  /**
   * Whether the previous values of all events for the watcher were read, and therefore counted toward the
   * slice's size limit.
   */
  hasPrevKvsOf({ noPut, noDelete, minRevision }: StoreWatcher): boolean {
    const from = this.#prevKvsFrom;
    return (noPut || from.put <= minRevision) && (noDelete || from.delete <= minRevision);
  }

  /** Returns the events that the watcher needs, or undefined if there are none. */
  batchFor(watcher: StoreWatcher): EventBatch | undefined {
    if (watcher.minRevision > this.events.lastRevision) return undefined;
    const skipped = Math.max(0, watcher.minRevision - this.events.firstRevision);
    if (skipped === 0 && watcher.unfiltered) return this.#unfiltered();

    const id = 4 * skipped + (watcher.noPut ? 2 : 0) + (watcher.noDelete ? 1 : 0);
    this.#subsets ??= new Map();
    if (!this.#subsets.has(id)) this.#subsets.set(id, this.#wantedBy(watcher));
    return this.#subsets.get(id);
  }

  #unfiltered(): EventBatch {
    this.#all ??= new EventBatch(this.events);
    return this.#all;
  }

  #wantedBy(watcher: StoreWatcher): EventBatch | undefined {
    const events = this.events.filter((event) => watcher.wants(event));
    if (events.length === this.events.length) return this.#unfiltered();
    return events.length === 0 ? undefined : new EventBatch(events);
  }
}
