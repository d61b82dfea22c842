/**
 * The cursors of unsynced watchers: those that start in the past or have fallen behind. Many watchers share a
 * cursor. It starts at the earliest revision that one of them needs, and each receives events from its own
 * revision on.
 */
import type { Revision } from "../../../lib/ids.ts";
import { Cursor } from "./cursor.ts";
import type { StoreWatcher } from "./watcher.ts";

/**
 * Maximum number of cursors. More would read the same history more often; fewer would make a watcher that is
 * slightly behind wait for one that is far behind.
 */
const cursorsMax = 8;
/**
 * A watcher shares an idle cursor that is at most this many revisions behind it, even if it could have its
 * own.
 */
const joinDistance = 1024;
/**
 * Bounds the duration of a merge. With more watchers, a cursor spends its time on them and not on reading.
 */
const mergedWatchersMax = 2048;

export class CatchUps {
  #cursors: Cursor[] = [];
  /** Watchers that need revisions before the position of every cursor. */
  #waiting = new Set<StoreWatcher>();
  #nextIndex = 0;

  get isEmpty(): boolean {
    return this.#cursors.length === 0;
  }

  /** The number of watchers. */
  get size(): number {
    return this.#cursors.reduce((sum, cursor) => sum + cursor.index.size, this.#waiting.size);
  }

  get recoveringCursors(): number {
    return this.#cursors.filter((cursor) => cursor.isRecovering).length;
  }

  /**
   * Returns the cursors in round-robin order, so that a long history or a large revision does not delay other
   * cursors.
   */
  next(): Cursor | undefined {
    if (this.#cursors.length === 0) return undefined;
    this.#nextIndex = (this.#nextIndex + 1) % this.#cursors.length;
    return this.#cursors[this.#nextIndex];
  }

  /**
   * Moves the watchers of an idle cursor back to an earlier one, if that lengthens their way to `head` by at
   * most half. The rest of the history is then read once instead of twice. Returns false if there is no such
   * cursor.
   */
  merge(cursor: Cursor, head: Revision): boolean {
    // Writers wait for a recovering cursor.
    if (cursor.isBusy || cursor.isRecovering || cursor.index.size > mergedWatchersMax) return false;

    const { position } = cursor;
    const furthest = Math.max(position, cursor.mergedPosition);
    const earliest = furthest - (head - furthest) / 2;
    const isSuitable = (other: Cursor) =>
      other !== cursor && !other.isRecovering && other.position >= earliest && other.position <= position;
    const target = this.#cursors.find(isSuitable);
    if (target === undefined) return false;

    target.mergedPosition = Math.max(target.mergedPosition, furthest);
    for (const watcher of cursor.index.all()) {
      watcher.advanceTo(position);
      target.index.add(watcher);
      watcher.cursor = target;
    }
    this.#close(cursor);
    return true;
  }

  rewindAll(): void {
    for (const cursor of this.#cursors) cursor.rewind();
  }

  /** Adds the earliest watcher first, so that later ones can share its cursor. */
  addAll(watchers: Iterable<StoreWatcher>): void {
    const sorted = [...watchers].sort((a, b) => a.minRevision - b.minRevision);
    for (const watcher of sorted) this.add(watcher);
  }

  add(watcher: StoreWatcher): void {
    const wanted = watcher.minRevision - 1;
    let best = this.#closestAtOrBefore(wanted);
    const isNear = best !== undefined && !best.isBusy && wanted - best.position <= joinDistance;
    if (!isNear && this.#cursors.length < cursorsMax) {
      best = new Cursor(wanted as Revision);
      this.#cursors.push(best);
    }

    if (best === undefined) {
      watcher.state = "waiting";
      this.#waiting.add(watcher);
      return;
    }

    watcher.state = "catchingUp";
    best.index.add(watcher);
    watcher.cursor = best;
  }

  /** Among cursors at the same position, it prefers an idle one. */
  #closestAtOrBefore(position: number): Cursor | undefined {
    let best: Cursor | undefined;
    for (const cursor of this.#cursors) {
      if (cursor.position > position) continue;

      const isCloser = best === undefined || cursor.position > best.position;
      const replacesBusy = best?.isBusy === true && cursor.position === best.position;
      if (isCloser || replacesBusy) best = cursor;
    }
    return best;
  }

  remove(watcher: StoreWatcher): void {
    const cursor = this.#cursors.find((one) => one === watcher.cursor);
    if (cursor === undefined) {
      this.#waiting.delete(watcher);
      return;
    }
    watcher.cursor = undefined;
    cursor.index.remove(watcher);
    if (cursor.index.size === 0) this.#close(cursor);
  }

  #close(cursor: Cursor): void {
    this.#cursors = this.#cursors.filter((other) => other !== cursor);
    const waiting = this.#waiting;
    this.#waiting = new Set();
    this.addAll(waiting);
  }
}
