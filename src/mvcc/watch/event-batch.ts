/** The events of one slice of history for one range and filter. Watchers share the batch, so it is encoded once. */
import { EncodedEvents } from "../../codec/watch-events.ts";
import type { Steps } from "../../lib/steps.ts";
import type { StoreEvent } from "../types.ts";

/** Maximum number of events, and of bytes, encoded in one step. */
const eventsPerStep = 256;
const bytesPerStep = 256 * 1024;

export class EventBatch {
  /** The events in order; never empty. */
  readonly events: readonly StoreEvent[];
  #plain: EncodedEvents | undefined;
  #withPrevKv: EncodedEvents | undefined;

  constructor(events: readonly StoreEvent[]) {
    this.events = events;
  }

  /** Returns the encoded events, or undefined until `encode` has completed with the same argument. */
  encoded(withPrevKv: boolean): EncodedEvents | undefined {
    return withPrevKv ? this.#withPrevKv : this.#plain;
  }

  *encode(withPrevKv: boolean): Steps<void> {
    const encoded = new EncodedEvents();
    let pauseAtBytes = bytesPerStep;
    for (const event of this.events) {
      encoded.append(event.modRevision, event.bytes(withPrevKv));
      if (encoded.count % eventsPerStep !== 0 && encoded.byteLength < pauseAtBytes) continue;
      pauseAtBytes = encoded.byteLength + bytesPerStep;
      yield;
    }
    if (withPrevKv) this.#withPrevKv = encoded;
    else this.#plain = encoded;
  }
}
