/** Reads the events of a large revision from the history, at the pace of one watcher's client. */

import { errors } from "../../../codec/errors/table.ts";
import { keyValueFieldSize } from "../../../codec/key-value.ts";
import { encodeWatchEvents } from "../../../codec/watch.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import type { ReadPin, ReadView } from "../read/read-view.ts";
import type { StoreEvent } from "../types.ts";
import type { EventRuns, LargeRevision, WatchSource } from "./types.ts";
import { VersionEvent } from "./version-event.ts";
import type { StoreWatcher } from "./watcher.ts";

/** One step reads this many changes, or this many bytes of them and their previous values. */
const stepRows = 256;
const stepBytes = 128 * 1024;

export class PinnedRevision implements LargeRevision {
  readonly revision: Revision;
  readonly fail: (error: unknown) => void;
  readonly #source: WatchSource;
  readonly #watcher: StoreWatcher;
  /** Decided once, so that a compaction cannot change the events between two reads. */
  readonly #hasPrevKvs: boolean;
  readonly #pin: ReadPin;

  /**
   * Pins `revision`, which must not be physically compacted, until `release`. The pin expires like that of a
   * streamed range.
   */
  constructor(source: WatchSource, watcher: StoreWatcher, revision: Revision, fail: LargeRevision["fail"]) {
    this.revision = revision;
    this.fail = fail;
    this.#source = source;
    this.#watcher = watcher;
    this.#hasPrevKvs = watcher.prevKv && revision > source.compactRevision;

    const oldest = (this.#hasPrevKvs ? revision - 1 : revision) as Revision;
    this.#pin = source.pins.hold(oldest, oldest, true);
  }

  *read(): EventRuns {
    const { pins } = this.#source;
    this.#checkPin();

    const read = { revision: this.#pin.revision, isStreamed: true };
    for (const run of pins.read(read, (view) => this.#runs(view))) {
      yield run;
      // Unlike a view, the history omits compacted versions without an error.
      this.#checkPin();
    }
  }

  release(): void {
    this.#source.pins.release(this.#pin);
  }

  #checkPin(): void {
    if (!this.#source.pins.has(this.#pin)) throw errors.compacted();
  }

  /** If there are previous values, `before` is the state that they come from. */
  *#runs(before: ReadView): EventRuns {
    const after = (this.revision - 1) as Revision;
    const { versions, rest, corruption } = yield* this.#source.changes(after, stepRows, stepBytes);
    if (corruption !== undefined) throw corruption;

    yield* this.#encode(versions, before);
    for (const page of rest ?? []) yield* this.#encode(page, before);
  }

  *#encode(versions: readonly Version[], before: ReadView): EventRuns {
    const source = this.#source;
    let events: StoreEvent[] = [];
    let bytes = 0;

    for (const version of versions) {
      if (!this.#isWanted(version)) continue;

      const { slowReads } = source;
      const event = new VersionEvent(version, before);
      const prevKv = this.#hasPrevKvs ? event.prevKv : undefined;
      events.push(event);
      bytes += keyValueFieldSize(event.kv) + (prevKv === undefined ? 0 : keyValueFieldSize(prevKv));

      const isFull = bytes >= stepBytes || events.length === stepRows;
      if (!isFull && source.slowReads === slowReads) continue;

      yield encodeWatchEvents(events, this.#hasPrevKvs);
      events = [];
      bytes = 0;
    }
    yield events.length === 0 ? undefined : encodeWatchEvents(events, this.#hasPrevKvs);
  }

  #isWanted({ key, modRevision, version }: Version): boolean {
    const { from, to, single, noPut, noDelete } = this.#watcher;
    const isFiltered = version === 0 ? noDelete : noPut;
    if (modRevision !== this.revision || isFiltered) return false;
    if (single) return key === from;
    return key >= from && (to === undefined || key < to);
  }
}
