/** A pull-based watch on a few keys for one call. Events are fetched on demand, so they never accumulate. */
import type { Revision } from "../../../lib/ids.ts";
import type { StoreEvent } from "../../../state/mvcc/types.ts";
import type { EventBatch } from "../../../state/mvcc/watch/event-batch.ts";
import type { WatchOptions, WatchSink } from "../../../state/mvcc/watch/types.ts";
import type { WatchHub } from "../../../state/mvcc/watch/watch-hub.ts";
import type { WatchStream } from "../../../state/mvcc/watch/watch-stream.ts";

export interface WatchedEvents {
  readonly events: readonly StoreEvent[];
  /** The watched key has been observed up to this revision. */
  readonly revision: Revision;
}

export class KeyWatch implements WatchSink {
  readonly #stream: WatchStream;
  #watched: bigint[] = [];
  #pending: WatchedEvents[] = [];
  #lost = false;
  #wake = () => {};

  constructor(hub: WatchHub) {
    this.#stream = hub.openStream(this);
  }

  /** Replaces the set of watched keys. */
  watch(keys: readonly WatchOptions[]): void {
    this.#reset();
    for (const key of keys) {
      const created = this.#stream.create(key);
      if ("id" in created) this.#watched.push(created.id);
      else this.#lost = true;
    }
  }

  /** Resolves to the next events, or to undefined if the watch was compacted, cancelled or closed. */
  async next(): Promise<WatchedEvents | undefined> {
    while (this.#pending.length === 0 && !this.#lost && !this.#stream.closed) {
      const woken = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#stream.drained();
      await woken;
    }
    return this.#pending.shift();
  }

  close(): void {
    this.#reset();
    this.#stream.close();
    this.#wake();
  }

  #reset(): void {
    for (const id of this.#watched.splice(0)) this.#stream.cancel(id);
    this.#pending = [];
    this.#lost = false;
  }

  // `WatchSink` implementation, called by the hub.

  events(_watcher: unknown, { events }: EventBatch, revision: Revision): boolean {
    this.#pending.push({ events: [...events], revision });
    this.#wake();
    return false;
  }

  progress(): boolean {
    return true;
  }

  failed(): void {
    this.compacted();
  }

  compacted(): boolean {
    this.#lost = true;
    this.#wake();
    return true;
  }
}
