/**
 * Schedules the delivery of watch events, and applies backpressure to writers when delivery cannot keep up.
 *
 * In each event-loop iteration synced watchers are served first, then watchers that are catching up; neither
 * queues behind bulk reads. Backpressure depends only on the server's own backlog. A watcher whose client
 * does not read leaves the synced set, so it never slows a writer.
 */

import { toError } from "../lib/caught.ts";
import type { Clock } from "../lib/clock.ts";
import type { Steps } from "../lib/steps.ts";
import type { WatchHub } from "./mvcc/watch/watch-hub.ts";

/** Time that synced watchers get in an iteration even if other work has used up its budget. */
const syncedMinMs = 3;
/** Time that catch-ups get in an iteration. */
const catchUpMs = 2;
/** No proposals are admitted while a delivery has been running for longer than this. */
const lagMaxMs = 10;
/** Proposals are admitted in groups whose events are expected to take this long to deliver. */
const groupDeliveryMs = 20;
const groupSizeMin = 16;
/**
 * One group is admitted after this long in any case: the backlog may stem from writes through other members.
 */
const holdMaxMs = 100;
/** Proposals admitted per revision that recovering watchers advance. Below 1, so that they catch up. */
const recoveryPace = 0.5;
/**
 * How long a compaction waits for watchers that a pause has delayed. They may share a cursor with a long
 * replay.
 */
const compactionDelayMaxMs = 500;

export interface WatchDriverOptions {
  readonly hub: WatchHub;
  readonly clock: Clock;
  /** Called in each iteration that ends with undelivered events for synced watchers. */
  readonly onBacklog: () => void;
  readonly onFatal: (error: Error) => void;
}

export class WatchDriver {
  readonly #options: WatchDriverOptions;
  #isScheduled = false;
  #isRunning = false;
  #hasFailed = false;
  /**
   * The time and revision at which the current delivery to synced watchers started; undefined while they have
   * received every event.
   */
  #backlog: { readonly sinceMs: number; readonly revision: number } | undefined;
  /**
   * When recovering watchers started waiting for the server, and the proposal credit that their progress has
   * earned.
   */
  #recovery: { readonly sinceMs: number; credit: number } | undefined;
  #groupSize = Number.POSITIVE_INFINITY;
  #admittedMs = 0;

  constructor(options: WatchDriverOptions) {
    this.#options = options;
    // Schedule the delivery instead of running it now: the client must receive its watch ID before the first
    // event.
    options.hub.onWork = () => this.#schedule();
  }

  /**
   * Delivers the events of the entries just applied, so that they are sent together with the responses to the
   * writes.
   */
  applied(): void {
    if (this.#backlog !== undefined) return;
    if (this.#options.hub.hasSyncedWork) this.#run(false);
    // Entries that change no keys, such as lease grants, must not stay limited by an old estimate.
    else this.#groupSize *= 2;
  }

  /**
   * Returns the maximum number of the `waiting` proposals that may enter the log now. The caller retries the
   * rest shortly.
   */
  admit(waiting: number): number {
    const nowMs = this.#options.clock.monotonicMs();
    const isBehind = this.#backlog !== undefined && nowMs - this.#backlog.sinceMs > lagMaxMs;
    if (isBehind && nowMs - this.#admittedMs < holdMaxMs) return 0;
    this.#admittedMs = nowMs;
    const recovery = this.#recovery;
    if (recovery === undefined || nowMs - recovery.sinceMs <= lagMaxMs) return this.#groupSize;
    const count = Math.max(1, Math.floor(Math.min(recovery.credit, this.#groupSize)));
    recovery.credit = Math.max(0, recovery.credit - Math.min(count, waiting));
    return count;
  }

  /**
   * Delivers the events that pauses have held back. Run it directly before a compaction, which would cancel
   * their watchers.
   */
  *deliverDelayed(): Steps<void> {
    const { hub, clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + compactionDelayMaxMs;
    while (hub.endPauses() && !this.#hasFailed && clock.monotonicMs() < deadlineMs) {
      this.#run(true);
      yield;
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#options.clock.nextIteration(() => {
      this.#isScheduled = false;
      this.#run(true);
    });
  }

  #run(withCatchUps: boolean): void {
    const { hub, onFatal } = this.#options;
    if (this.#hasFailed || this.#isRunning) return;
    this.#isRunning = true;
    try {
      this.#deliverSynced();
      if (withCatchUps) this.#catchUp();
    } catch (error) {
      this.#hasFailed = true;
      onFatal(toError(error));
      return;
    } finally {
      this.#isRunning = false;
    }
    if (hub.hasWork) this.#schedule();
  }

  #deliverSynced(): void {
    const { hub, clock, onBacklog } = this.#options;
    const startMs = clock.monotonicMs();
    const backlog = this.#backlog ?? { sinceMs: startMs, revision: hub.deliveredRevision };
    let nowMs = startMs;
    while (hub.hasSyncedWork) {
      if (nowMs - startMs >= syncedMinMs && clock.iterationBudget.isOver(nowMs)) {
        this.#backlog = backlog;
        onBacklog();
        break;
      }
      hub.stepSynced();
      nowMs = clock.monotonicMs();
    }
    if (!hub.hasSyncedWork) this.#backlog = undefined;
    const revisions = hub.deliveredRevision - backlog.revision;
    if (revisions <= 0) return;
    const revisionsPerMs = revisions / (nowMs - backlog.sinceMs);
    this.#groupSize = Math.max(groupSizeMin, Math.floor(revisionsPerMs * groupDeliveryMs));
  }

  #catchUp(): void {
    const { hub, clock } = this.#options;
    const startMs = clock.monotonicMs();
    let revisions = 0;
    while (hub.hasCatchUpWork) {
      revisions += hub.stepCatchUp();
      if (this.#backlog !== undefined || clock.monotonicMs() - startMs >= catchUpMs) break;
    }
    const cursors = hub.recoveringCursors;
    if (cursors === 0) {
      this.#recovery = undefined;
      return;
    }
    this.#recovery ??= { sinceMs: startMs, credit: 0 };
    this.#recovery.credit += (recoveryPace * revisions) / cursors;
  }
}
