/** One upstream watch and the client watches that receive its events. */
import type { UpstreamResponse } from "./upstream-response.ts";
import type { GroupOptions, WatchSession } from "./watch-session.ts";

interface BroadcastReceiver {
  readonly broadcast: object | undefined;
  sendEvents(response: UpstreamResponse): void;
  sendProgress(response: UpstreamResponse): void;
}

interface BroadcastGroup<Receiver extends BroadcastReceiver> {
  readonly options: GroupOptions;
  readonly broadcasts: { readonly size: number };
  countEvents(receivers: number): void;
  onAdvance(broadcast: Broadcast<Receiver>, before: number): void;
  onCanceled(broadcast: Broadcast<Receiver>, response: UpstreamResponse): void;
}

export class Broadcast<Receiver extends BroadcastReceiver> {
  readonly group: BroadcastGroup<Receiver>;
  readonly receivers = new Set<Receiver>();
  readonly session: WatchSession;
  /** The upstream watch ID; undefined until the server has created the watch. */
  watchId: bigint | undefined;
  /** All events before this revision have been received. */
  nextRevision: number;
  /** The latest revision that the server has reported through events or progress; initially 0. */
  seenRevision = 0;

  constructor(group: BroadcastGroup<Receiver>, session: WatchSession, nextRevision: number) {
    this.group = group;
    this.session = session;
    this.nextRevision = nextRevision;
  }

  /** Handles a response with events or a progress notification. */
  onResponse(response: UpstreamResponse): void {
    const { events, header } = response;
    const last = events.lastRevision ?? header.revision;
    const before = this.nextRevision;
    if (events.count > 0) this.group.countEvents(this.receivers.size);
    for (const receiver of [...this.receivers]) {
      // A receiver leaves during this loop if its client's stream fills up.
      if (receiver.broadcast !== this) continue;
      if (events.count > 0) receiver.sendEvents(response);
      else receiver.sendProgress(response);
    }
    // Advance only after delivery, because a receiver that left during the loop was not sent this response.
    // Use the last event's revision: a long history arrives in several responses, whose headers already carry
    // the latest revision.
    this.seenRevision = Math.max(this.seenRevision, last);
    this.nextRevision = Math.max(before, last + 1);
    this.group.onAdvance(this, before);
  }

  /** Records that the server has sent all events up to `revision`. */
  onProgress(revision: number): void {
    const before = this.nextRevision;
    this.seenRevision = Math.max(this.seenRevision, revision);
    this.nextRevision = Math.max(before, revision + 1);
    this.group.onAdvance(this, before);
  }

  /** The server canceled the watch, because of a compaction or a lost permission. */
  onCanceled(response: UpstreamResponse): void {
    this.watchId = undefined;
    this.group.onCanceled(this, response);
  }
}
