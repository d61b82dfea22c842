/**
 * Delivers one slice of history to the watchers of a cursor. Each change is first matched with the groups
 * that watch its key, which also reads the previous values that they need. Then each watcher of those groups
 * receives its events.
 */

import { EtcdError, hasReason } from "../../../codec/errors/etcd-error.ts";
import type { Revision } from "../../../lib/ids.ts";
import { jumpRevisions } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { ChangeSlice } from "../types.ts";
import type { EventBatch } from "./event-batch.ts";
import { PinnedRevision } from "./large-revision.ts";
import {
  type GroupMatch,
  type Matches,
  matchSlice,
  type SliceReader,
  sliceBytes,
  sliceRows,
  stepWeight,
} from "./match-slice.ts";
import { isFull, type StoreWatcher, type WatcherGroup, type WatcherStream } from "./watcher.ts";

/**
 * A stream is crowded if one slice has more responses for it than this, beyond one per revision. etcd queues
 * this many responses for a stream (`chanBufLen`), and combines revisions once that queue overflows.
 */
const crowdedAbove = 128;
/**
 * The pause of a crowded stream. etcd retries a full queue after 10 ms, and serves unsynced watchers every
 * 100 ms.
 */
const pauseMs = { min: 10, max: 100, perSavedResponse: 0.2 };

/**
 * The watchers of one stream that receive events of a slice, and their responses if no revisions are
 * combined.
 */
interface StreamLoad {
  watchers: number;
  responses: number;
}

/** Events that a watcher has yet to be sent. */
interface PendingBatch {
  readonly watcher: StoreWatcher;
  readonly matched: GroupMatch;
  readonly batch: EventBatch;
  /** The watcher then has all its events up to this revision. */
  readonly upTo: Revision;
}

export interface SliceDelivery extends SliceReader {
  /** The part of a full slice to read, at most 1. */
  readonly share: number;
  /**
   * Removes a watcher whose stream is full from the cursor. Its `minRevision` is the first revision that it
   * missed.
   */
  readonly fallBehind: (watcher: StoreWatcher) => void;
  /**
   * Moves a watcher whose events or previous values were not kept to a catch-up cursor. Its `minRevision` is
   * the first revision that it missed.
   */
  readonly defer: (watcher: StoreWatcher) => void;
  /** Cancels a watcher that needs a corrupt row, or whose large revision cannot be read. */
  readonly cancel: (watcher: StoreWatcher, error: unknown) => void;
  /** Cancels a watcher as if the history before `revision` were compacted. */
  readonly compacted: (watcher: StoreWatcher, revision: Revision) => void;
  /** Whether the revisions that a paused stream would miss can be read later. */
  readonly mayPause: () => boolean;
  /** Receives the number of events that a watcher was sent. */
  readonly sent: (events: number) => void;
}

/** Advances `cursor` by one slice. Watchers may be added and removed between steps. */
export function* deliverSlice(delivery: SliceDelivery): Steps<void> {
  const { source, cursor, isSynced } = delivery;
  const from = cursor.position;
  const lastRevision = source.revision;

  // Previous values take about half of a slice, and `matchSlice` discards the rows that do not fit.
  const share = delivery.share * (!isSynced && cursor.index.prevKvWatchers > 0 ? 0.5 : 1);
  const slice = yield* source.changes(from, share * sliceRows, share * sliceBytes);

  // A compaction during those steps may have removed part of the slice. The synced cursor pins its history.
  const isCompacted = !isSynced && source.compactRevision > cursor.position + 1;
  if (isCompacted) return;

  cursor.position = slice.upTo;
  if (slice.corruption !== undefined) return cancelAll(delivery, slice.corruption);
  if (!isSynced) cancelLost(delivery, slice);

  let matches: Matches;
  try {
    matches = yield* matchSlice(delivery, slice);
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;
    return cancelAll(delivery, error);
  }

  // The pages of a large revision are read during the match, so a compaction may have removed some of them.
  const mayBeIncomplete = slice.rest !== undefined && !isSynced && source.compactRevision > slice.upTo;
  if (mayBeIncomplete) {
    cursor.position = from;
    return;
  }

  const sender = new SliceSender(delivery, cursor.position - from, lastRevision);
  yield* sender.sendAll(matches);
}

const isEncoded = ({ watcher, batch }: PendingBatch): boolean => batch.encoded(watcher.prevKv) !== undefined;

/** What prevents a watcher from receiving its events of a slice. */
type Obstacle = "fullStream" | "unreadPrevKvs";

function obstacleFor({ watcher, matched, batch }: PendingBatch): Obstacle | undefined {
  const { stream } = watcher;
  if (isFull(stream) && stream.sink.keeps?.(batch) !== true) return "fullStream";
  if (watcher.prevKv && !matched.hasPrevKvsOf(watcher)) return "unreadPrevKvs";
  return undefined;
}

/**
 * Passes the matched events of one slice to their watchers, and measures the load that this puts on each
 * stream.
 */
class SliceSender {
  readonly #delivery: SliceDelivery;
  /** The number of revisions in the slice. */
  readonly #revisions: number;
  /** The store's revision when the slice was read. */
  readonly #lastRevision: Revision;
  readonly #loads = new Map<WatcherStream, StreamLoad>();
  /** The batches of the streams whose watchers need a common order. */
  readonly #unordered = new Map<WatcherStream, PendingBatch[]>();
  /** The streams that are full only because they have taken this slice as a large revision. */
  readonly #readingStreams = new Set<WatcherStream>();
  /** The memory of all groups' batches. */
  #keptBytes = 0;
  /** The work since the last pause. */
  #weight = 0;

  constructor(delivery: SliceDelivery, revisions: number, lastRevision: Revision) {
    this.#delivery = delivery;
    this.#revisions = revisions;
    this.#lastRevision = lastRevision;
  }

  *sendAll(matches: Matches): Steps<void> {
    for (const { keptBytes } of matches.values()) this.#keptBytes += keptBytes;

    for (const [group, matched] of matches) {
      // Otherwise the encoded events of all groups would be in memory together.
      matches.delete(group);
      if (matched.keepsEvents) yield* this.#sendBatches(group, matched);
      else yield* this.#serveWithoutEvents(group, matched);
    }

    for (const stream of this.#unordered.keys()) yield* this.#sendInOrder(stream);
    this.#pauseCrowded();
  }

  *#sendBatches(group: WatcherGroup, matched: GroupMatch): Steps<void> {
    const { cursor, isSynced } = this.#delivery;
    const needsOrder = isSynced && this.#revisions > 1;

    for (const watcher of group.watchers) {
      const batch = matched.batchFor(watcher);
      if (batch === undefined) continue;

      const pending = { watcher, matched, batch, upTo: cursor.position };
      if (needsOrder && watcher.stream.size > 1) this.#postpone(pending);
      else if (isEncoded(pending)) this.#serve(pending, obstacleFor(pending));
      else yield* this.#encodeAndServe(pending);

      if (this.#weight < stepWeight) continue;
      this.#weight = 0;
      yield;
    }
  }

  #postpone(pending: PendingBatch): void {
    const { stream } = pending.watcher;
    const batches = this.#unordered.get(stream);
    if (batches === undefined) this.#unordered.set(stream, [pending]);
    else batches.push(pending);
    this.#weight++;
  }

  *#sendInOrder(stream: WatcherStream): Steps<void> {
    // Each batch is dropped once it is sent, with its encoded events.
    const remaining = this.#takeOrdered(stream).reverse();
    while (remaining.length > 0) {
      const pending = remaining.pop()!;
      const { watcher, upTo } = pending;

      // The watcher may have ended or fallen behind since, and may even have caught up again.
      const isDue = watcher.state === "synced" && watcher.minRevision <= upTo;
      if (!isDue) continue;

      if (isEncoded(pending)) this.#serve(pending, obstacleFor(pending));
      else yield* this.#encodeAndServe(pending);

      if (this.#weight < stepWeight) continue;
      this.#weight = 0;
      yield;
    }
  }

  /**
   * Returns the stream's batches, divided and sorted by revision as on etcd. A crowded stream has no common
   * order, because its revisions are combined.
   */
  #takeOrdered(stream: WatcherStream): PendingBatch[] {
    const batches = this.#unordered.get(stream)!;
    this.#unordered.delete(stream);

    const responses = batches.reduce((sum, { batch }) => sum + batch.events.revisionCount, 0);
    if (batches.length === 1 || this.#isCrowded({ responses })) return batches;

    const divided: PendingBatch[] = [];
    for (const { watcher, matched, batch: combined } of batches) {
      for (const batch of combined.byRevision()) {
        divided.push({ watcher, matched, batch, upTo: batch.events.lastRevision });
      }
    }
    return divided.sort((a, b) => a.upTo - b.upTo);
  }

  *#encodeAndServe(pending: PendingBatch): Steps<void> {
    const { watcher, matched, batch } = pending;
    // A new event may exceed the server's send budget, but many large batches must take turns.
    if (this.#keptBytes > matched.batchBytesMax) watcher.stream.sink.expectReplay?.();

    const obstacle = obstacleFor(pending);
    if (obstacle === undefined) yield* encodeFor(this.#delivery, watcher, batch);
    this.#serve(pending, obstacle);
  }

  *#serveWithoutEvents(group: WatcherGroup, matched: GroupMatch): Steps<void> {
    const { largeRevision, deferredRevision } = matched;
    const revision = (largeRevision ?? deferredRevision)!;
    for (const watcher of group.watchers) {
      const count = matched.countFor(watcher);
      if (watcher.minRevision > revision || count === 0) continue;

      watcher.minRevision = revision;
      if (largeRevision !== undefined) this.#serveLargeRevision(watcher, revision, count);
      else if (isFull(watcher.stream)) this.#delivery.fallBehind(watcher);
      else this.#delivery.defer(watcher);

      this.#weight++;
      if (this.#weight < stepWeight) continue;
      this.#weight = 0;
      yield;
    }
  }

  #serveLargeRevision(watcher: StoreWatcher, revision: Revision, count: number): void {
    const delivery = this.#delivery;
    const { source, isSynced } = delivery;
    const { stream } = watcher;

    if (isFull(stream) && !this.#readingStreams.has(stream)) {
      delivery.fallBehind(watcher);
      return;
    }
    // Only the synced cursor pins its history.
    if (!isSynced && source.compactRevision > revision) {
      delivery.compacted(watcher, source.compactRevision);
      return;
    }

    const fail = (error: unknown) => {
      const isCompacted = error instanceof EtcdError && hasReason(error, "compacted");
      if (!isCompacted) delivery.cancel(watcher, error);
      else if (watcher.state !== "ended") delivery.compacted(watcher, source.compactRevision);
    };
    stream.sink.large!.send(watcher, new PinnedRevision(source, watcher, revision, fail));
    stream.full = true;
    this.#readingStreams.add(stream);
    markSent(delivery, watcher, count, delivery.cursor.position);
  }

  /** Sends the batch to the watcher or, if there is an obstacle, removes the watcher from the cursor. */
  #serve(pending: PendingBatch, obstacle: Obstacle | undefined): void {
    const { watcher, batch } = pending;
    this.#weight++;
    if (obstacle === undefined) {
      this.#send(pending);
      this.#weight += batch.events.length;
      return;
    }

    watcher.minRevision = batch.events.firstRevision;
    if (obstacle === "fullStream") this.#delivery.fallBehind(watcher);
    else this.#delivery.defer(watcher);
  }

  #send(pending: PendingBatch): void {
    const { watcher, batch } = pending;
    const delivery = this.#delivery;
    const { revisionCount } = batch.events;
    const load = this.#addLoad(watcher.stream, revisionCount);

    const crowdsStream = revisionCount > 1 && this.#isCrowded(load);
    const isBehind = crowdsStream || (!delivery.isSynced && isFarBehind(watcher, batch, this.#lastRevision));
    if (watcher.state !== "ended") send(delivery, pending, isBehind);

    // If the watcher stayed, the cursor would read its next slice only to discard it.
    const hasMore = watcher.state === "catchingUp" && delivery.cursor.position < this.#lastRevision;
    if (hasMore && isFull(watcher.stream)) delivery.fallBehind(watcher);
  }

  /** Counts one watcher and its responses, and returns the stream's load so far. */
  #addLoad(stream: WatcherStream, responses: number): StreamLoad {
    let load = this.#loads.get(stream);
    if (load === undefined) {
      load = { watchers: 0, responses: 0 };
      this.#loads.set(stream, load);
    }
    load.watchers++;
    load.responses += responses;
    return load;
  }

  #isCrowded({ responses }: Pick<StreamLoad, "responses">): boolean {
    return responses > this.#revisions + crowdedAbove;
  }

  /**
   * Lets revisions accumulate for crowded streams. A client spends far more time on a response than on an
   * event.
   */
  #pauseCrowded(): void {
    const isCaughtUp = this.#delivery.cursor.position >= this.#lastRevision;
    if (!isCaughtUp || !this.#delivery.mayPause()) return;

    for (const [stream, load] of this.#loads) {
      stream.isCrowded = this.#isCrowded(load);
      if (!stream.isCrowded || stream.full || !stream.sink.pause) continue;
      // A progress request is served only while all watchers of its stream are synced.
      if (stream.progressWanted) continue;

      stream.full = true;
      stream.isPaused = true;
      const savedPerRevision = (load.responses - load.watchers) / this.#revisions;
      const wantedMs = savedPerRevision * pauseMs.perSavedResponse;
      stream.sink.pause(Math.min(Math.max(wantedMs, pauseMs.min), pauseMs.max));
    }
  }
}

/** The keys of the cursor's revision are unknown, so any watcher may need it. */
function cancelAll({ cursor, cancel }: SliceDelivery, error: BackendCorruptError): void {
  for (const watcher of cursor.index.all()) {
    if (watcher.minRevision <= cursor.position) cancel(watcher, error);
  }
}

/**
 * Whether etcd would not have kept a watcher synced. A few large values fill a stream, but not etcd's queue.
 */
function isFarBehind({ replayUpTo, stream }: StoreWatcher, batch: EventBatch, lastRevision: number): boolean {
  const first = batch.events.firstRevision;
  return first <= replayUpTo || stream.isCrowded || lastRevision - first >= crowdedAbove;
}

/**
 * The empty key marks the end of a revision jump. A watcher that starts within the jump has seen writes that
 * were lost.
 */
function cancelLost({ cursor, compacted }: SliceDelivery, { versions }: ChangeSlice): void {
  for (const { key, modRevision: end } of versions) {
    // An import from kine ends with the same marker if kine has skipped its last revisions.
    if (key !== "" || end <= jumpRevisions) continue;
    for (const watcher of cursor.index.all()) {
      const lastSeen = watcher.startRevision - 1;
      const startsInJump = lastSeen > end - jumpRevisions && lastSeen < end - 1;
      if (startsInJump) compacted(watcher, end);
    }
  }
}

/**
 * Encodes the batch for the watcher. Cancels the watcher if a value or a previous value that it needs is
 * corrupt.
 */
function* encodeFor(delivery: SliceDelivery, watcher: StoreWatcher, batch: EventBatch): Steps<void> {
  try {
    yield* batch.encode(watcher.prevKv);
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;
    delivery.cancel(watcher, error);
  }
}

function markSent({ sent }: SliceDelivery, watcher: StoreWatcher, events: number, upTo: Revision): void {
  watcher.minRevision = (upTo + 1) as Revision;
  watcher.sentSinceTick = true;
  sent(events);
}

function send(delivery: SliceDelivery, { watcher, batch, upTo }: PendingBatch, isBehind: boolean): void {
  const { stream } = watcher;
  markSent(delivery, watcher, batch.events.length, upTo);

  const hasCapacity = stream.sink.events(watcher, batch, upTo, isBehind);
  if (!hasCapacity) stream.full = true;
}
