/** A sink that records its responses and signals backpressure when the test configures it to. */
import { concatBytes } from "../../../lib/bytes.ts";
import type { Revision } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import type { StoreEvent } from "../types.ts";
import { EventBatch } from "../watch/event-batch.ts";
import { EventList } from "../watch/event-list.ts";
import type { WatcherInfo, WatchSink } from "../watch/types.ts";
import type { WatchHub } from "../watch/watch-hub.ts";

export type Received =
  | {
      readonly kind: "events";
      readonly id: bigint;
      readonly events: readonly StoreEvent[];
      readonly revision: Revision;
      readonly isBehind: boolean;
    }
  | { readonly kind: "progress"; readonly id: bigint; readonly revision: Revision }
  | { readonly kind: "compacted"; readonly id: bigint; readonly revision: Revision };

/** Runs the hub's steps, synced watchers first, until it has no work left. */
export function deliverAll(hub: WatchHub): void {
  while (hub.hasWork) {
    if (hub.hasSyncedWork) hub.stepSynced();
    else hub.stepCatchUp();
  }
}

/** Returns a batch without a store, so a long run of deletions must have no previous values. */
export function eventBatchOf(events: readonly StoreEvent[]): EventBatch {
  const list = new EventList({ keyValueAt: () => undefined });
  for (const event of events) list.push(event);
  return new EventBatch(list);
}

/** Returns the bytes that a client receives for `events`, without the response headers. */
export function wireOf(events: readonly StoreEvent[], withPrevKv: boolean): Uint8Array {
  const batch = eventBatchOf(events);
  finish(batch.encode(withPrevKv));
  const options = { fromRevision: 0, combineUpTo: 0, fragmentBytes: Number.POSITIVE_INFINITY };
  return concatBytes(
    batch
      .encoded(withPrevKv)!
      .split(options)
      .flatMap(({ parts }) => parts),
  );
}

export class RecordingSink implements WatchSink {
  readonly received: Received[] = [];
  /** The number of responses that the sink accepts before it reports that it is full. */
  capacity = Number.POSITIVE_INFINITY;
  /** Called with each response. */
  onReceived: (received: Received) => void = () => {};
  /** If set, the hub pauses the stream when it is crowded. */
  pause?: (delayMs: number) => void;
  #last: EventBatch | undefined;
  #lastEvents: readonly StoreEvent[] = [];

  events(watcher: WatcherInfo, batch: EventBatch, revision: Revision, isBehind: boolean): boolean {
    if (batch !== this.#last) this.#lastEvents = [...batch.events];
    this.#last = batch;
    return this.#take({ kind: "events", id: watcher.id, events: this.#lastEvents, revision, isBehind });
  }

  keeps(batch: EventBatch): boolean {
    return batch === this.#last;
  }

  progress(id: bigint, revision: Revision): boolean {
    return this.#take({ kind: "progress", id, revision });
  }

  failed(id: bigint, error: Error): void {
    throw new Error(`watcher ${id} was canceled: ${error.message}`);
  }

  compacted(id: bigint, revision: Revision): boolean {
    return this.#take({ kind: "compacted", id, revision });
  }

  /** Returns the responses since the last call, one line each: `id: revision [put key=value@revision …]`. */
  take(): string[] {
    return this.received.splice(0).map((one) => {
      if (one.kind !== "events") return `${one.id}: ${one.kind} ${one.revision}`;
      const events = one.events.map((event) => {
        const value = event.kind === "put" ? `=${String.fromCharCode(...event.kv.value)}` : "";
        return `${event.kind} ${event.binaryKey}${value}@${event.modRevision}`;
      });
      return `${one.id}: ${one.revision} [${events.join(", ")}]`;
    });
  }

  #take(received: Received): boolean {
    this.received.push(received);
    this.onReceived(received);
    this.capacity--;
    return this.capacity > 0;
  }
}
