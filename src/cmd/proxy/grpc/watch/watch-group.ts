/**
 * All client watches with the same token, range and filters, which share one upstream watch. A watch that
 * starts at an earlier revision has its own upstream watch until it catches up.
 */

import type { ProxyMetrics } from "../proxy-metrics.ts";
import { Broadcast } from "./broadcast.ts";
import type { Receiver } from "./receiver.ts";
import type { UpstreamResponse } from "./upstream-response.ts";
import type { GroupOptions } from "./watch-session.ts";

interface GroupHub {
  readonly metrics: ProxyMetrics;
  join(receiver: Receiver): void;
  removeGroup(group: WatchGroup): void;
}

export function groupName(options: GroupOptions): string {
  const { key, rangeEnd, noPut, noDelete, prevKv, session } = options;
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1");
  const flags = [noPut, noDelete, prevKv].map(Number).join("");
  return `${session} ${flags} ${key.length} ${text(key)}${text(rangeEnd)}`;
}

export class WatchGroup {
  readonly name: string;
  readonly options: GroupOptions;
  readonly broadcasts = new Set<Broadcast<Receiver>>();
  readonly #hub: GroupHub;

  constructor(hub: GroupHub, name: string, options: GroupOptions) {
    this.#hub = hub;
    this.name = name;
    this.options = options;
  }

  /**
   * Returns the start revision for a watch that specifies none: the one after `revision`, or after the latest
   * that the group has seen if that is later.
   */
  startFromNow(revision: number): number {
    let start = revision + 1;
    for (const { seenRevision } of this.broadcasts) start = Math.max(start, seenRevision + 1);
    return start;
  }

  /** Attaches a receiver to a broadcast that delivers from its next revision, creating one if necessary. */
  join(receiver: Receiver): void {
    let best: Broadcast<Receiver> | undefined;
    for (const broadcast of this.broadcasts) {
      if (broadcast.nextRevision > receiver.nextRevision) continue;
      if (best === undefined || broadcast.nextRevision > best.nextRevision) best = broadcast;
    }
    if (best === undefined) {
      best = new Broadcast(this, receiver.owner.session, receiver.from);
      this.broadcasts.add(best);
      best.session.create(best);
      if (this.broadcasts.size > 1) best.session.startProgressPolling();
    } else if (best.receivers.size > 0) this.#hub.metrics.watchersCoalescing.inc();
    best.receivers.add(receiver);
    receiver.broadcast = best;
  }

  /** Detaches a receiver because its watch ended or its client is paused. */
  leave(receiver: Receiver): void {
    const { broadcast } = receiver;
    if (broadcast === undefined) return;
    receiver.broadcast = undefined;
    broadcast.receivers.delete(receiver);
    if (broadcast.receivers.size > 0) this.#hub.metrics.watchersCoalescing.inc(-1);
    else this.#drop(broadcast);
  }

  #drop(broadcast: Broadcast<Receiver>): void {
    this.broadcasts.delete(broadcast);
    broadcast.session.cancel(broadcast);
    if (this.broadcasts.size === 0) this.#hub.removeGroup(this);
  }

  /**
   * Merges `broadcast`, which has just advanced from revision `before`, into a broadcast that it has caught
   * up with.
   */
  onAdvance(broadcast: Broadcast<Receiver>, before: number): void {
    if (this.broadcasts.size < 2 || !this.broadcasts.has(broadcast)) return;
    let ahead: Broadcast<Receiver> | undefined;
    for (const other of this.broadcasts) {
      const { nextRevision } = other;
      if (other === broadcast || nextRevision < before || nextRevision > broadcast.nextRevision) continue;
      if (ahead === undefined || nextRevision > ahead.nextRevision) ahead = other;
    }
    if (ahead === undefined) return;
    // Each receiver tracks what it has been sent, so no event is delivered twice.
    for (const receiver of broadcast.receivers) {
      receiver.from = receiver.reached;
      receiver.broadcast = ahead;
      ahead.receivers.add(receiver);
    }
    broadcast.receivers.clear();
    this.#hub.metrics.watchersCoalescing.inc();
    this.#drop(broadcast);
  }

  onCanceled(broadcast: Broadcast<Receiver>, response: UpstreamResponse): void {
    const receivers = [...broadcast.receivers];
    const { compactRevision } = response;
    this.#hub.metrics.watchersCoalescing.inc(-Math.max(0, receivers.length - 1));
    for (const receiver of receivers) receiver.broadcast = undefined;
    broadcast.receivers.clear();
    this.#drop(broadcast);
    for (const receiver of receivers) {
      // This receiver needs none of the compacted revisions, so it can continue on another broadcast.
      const isPastCompaction = compactRevision > 0 && receiver.nextRevision > compactRevision;
      if (isPastCompaction) receiver.from = Math.max(receiver.from, compactRevision + 1);
      if (isPastCompaction) this.#hub.join(receiver);
      else receiver.sendCanceled(response);
    }
  }

  countEvents(receivers: number): void {
    this.#hub.metrics.eventsCoalescing.inc(Math.max(0, receivers - 1));
  }
}
