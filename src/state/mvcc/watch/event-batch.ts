/**
 * The events of one slice of history for one range and filter. Watchers share the batch, so it is encoded
 * once.
 */
import { encodeWatchEvents } from "../../../codec/watch.ts";
import { EncodedEvents } from "../../../codec/watch-events.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { EventList } from "./event-list.ts";

export class EventBatch {
  /** The events in order; never empty. */
  readonly events: EventList;
  #plain: EncodedEvents | undefined;
  #withPrevKv: EncodedEvents | undefined;
  #revisions: readonly EventBatch[] | undefined;

  constructor(events: EventList) {
    this.events = events;
  }

  /** Returns one batch for each revision, in order. Watchers share those too. */
  byRevision(): readonly EventBatch[] {
    if (this.events.revisionCount === 1) return [this];
    this.#revisions ??= this.events.byRevision().map((events) => new EventBatch(events));
    return this.#revisions;
  }

  /** Returns the encoded events, or undefined until `encode` has completed with the same argument. */
  encoded(withPrevKv: boolean): EncodedEvents | undefined {
    return withPrevKv ? this.#withPrevKv : this.#plain;
  }

  *encode(withPrevKv: boolean): Steps<void> {
    const encoded = new EncodedEvents();
    for (let index = 0; index < this.events.pageCount; index++) {
      if (index > 0) yield;
      const events = this.events.page(index);
      encoded.appendRun(events, encodeWatchEvents(events, withPrevKv));
    }
    if (withPrevKv) this.#withPrevKv = encoded;
    else this.#plain = encoded;
  }
}
