/** The events of one slice of history for one range and filter. Watchers share the batch, so it is encoded once. */
import { encodeWatchEvents } from "../../../codec/watch.ts";
import { EncodedEvents } from "../../../codec/watch-events.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { StoreEvent } from "../types.ts";

/** Maximum number of events encoded in one step. Large values are not copied, so a step copies about 1 MiB at most. */
const eventsPerStep = 256;
/** A step also ends after keys of this total length. */
const keyBytesPerStep = 256 * 1024;

export class EventBatch {
  /** The events in order; never empty. */
  readonly events: readonly StoreEvent[];
  readonly revisionCount: number = 1;
  #plain: EncodedEvents | undefined;
  #withPrevKv: EncodedEvents | undefined;

  constructor(events: readonly StoreEvent[]) {
    this.events = events;
    for (let index = 1; index < events.length; index++) {
      if (events[index]!.modRevision !== events[index - 1]!.modRevision) this.revisionCount++;
    }
  }

  /** Returns the encoded events, or undefined until `encode` has completed with the same argument. */
  encoded(withPrevKv: boolean): EncodedEvents | undefined {
    return withPrevKv ? this.#withPrevKv : this.#plain;
  }

  *encode(withPrevKv: boolean): Steps<void> {
    const encoded = new EncodedEvents();
    while (encoded.count < this.events.length) {
      if (encoded.count > 0) yield;
      const events = this.#stepFrom(encoded.count);
      encoded.appendRun(events, encodeWatchEvents(events, withPrevKv));
    }
    if (withPrevKv) this.#withPrevKv = encoded;
    else this.#plain = encoded;
  }

  /** Returns the events that one step encodes, starting at index `first`. */
  #stepFrom(first: number): readonly StoreEvent[] {
    const { events } = this;
    const endMax = Math.min(events.length, first + eventsPerStep);
    let end = first;
    for (let bytes = 0; end < endMax && bytes < keyBytesPerStep; end++)
      bytes += events[end]!.binaryKey.length;
    return events.slice(first, end);
  }
}
