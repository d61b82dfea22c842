/** One client watch: its options and its delivery position. */
import { emptyWatchResponse, encodeWatchHead, encodeWatchResponse } from "../../../../codec/watch.ts";
import type { Broadcast } from "./broadcast.ts";
import type { UpstreamResponse } from "./upstream-response.ts";
import type { GroupOptions, WatchSession } from "./watch-session.ts";

interface ReceiverOwner {
  readonly session: WatchSession;
  send(head: Uint8Array, events?: readonly Uint8Array[]): void;
  onCanceled(receiver: Receiver, message: Uint8Array): void;
}

interface ReceiverGroup {
  readonly options: GroupOptions;
  join(receiver: Receiver): void;
  leave(receiver: Receiver): void;
}

/** Maximum fragment size for clients that request fragments: etcd's default `--max-request-bytes`. */
const fragmentBytesMax = 1.5 * 1024 * 1024;

export interface ReceiverOptions {
  readonly id: bigint;
  readonly owner: ReceiverOwner;
  readonly group: ReceiverGroup;
  /** The first revision to deliver. */
  readonly nextRevision: number;
  /** The latest known store revision. */
  readonly knownRevision: number;
  readonly wantsProgress: boolean;
  readonly wantsFragments: boolean;
}

export class Receiver {
  readonly id: bigint;
  readonly owner: ReceiverOwner;
  /** Updated by `ProxyWatchHub.join`. */
  group: ReceiverGroup;
  readonly #wantsProgress: boolean;
  readonly #wantsFragments: boolean;
  /** Only revisions from before the watch was created may share a response, as in etcd. */
  readonly #replayUpTo: number;
  /** No events before this revision are delivered. It may be far in the future. */
  nextRevision: number;
  /**
   * The revision at which an upstream watch for this receiver would start; all earlier events were delivered
   * or are not wanted. Unlike `nextRevision`, it starts at most one past the known store revision, because a
   * server sends no progress notifications on a stream that watches a future revision.
   */
  from: number;
  /** The source of its events; undefined while its client is paused. */
  broadcast: Broadcast<Receiver> | undefined;

  constructor(options: ReceiverOptions) {
    this.id = options.id;
    this.owner = options.owner;
    this.group = options.group;
    this.nextRevision = options.nextRevision;
    this.from = Math.min(options.nextRevision, options.knownRevision + 1);
    this.#wantsProgress = options.wantsProgress;
    this.#wantsFragments = options.wantsFragments;
    this.#replayUpTo = options.knownRevision;
  }

  /** Like `from`, but including the progress of the current broadcast. */
  get reached(): number {
    return Math.max(this.from, this.broadcast?.nextRevision ?? 0);
  }

  /** Sends the events that the client has not seen, stopping after the revision that fills its stream. */
  sendEvents({ header, events }: UpstreamResponse): void {
    const fragmentBytes = this.#wantsFragments ? fragmentBytesMax : Number.POSITIVE_INFINITY;
    const replayUpTo = this.#replayUpTo;
    for (const response of events.split({
      fromRevision: this.nextRevision,
      combineUpTo: replayUpTo,
      fragmentBytes,
    })) {
      const { revision, parts, fragment } = response;
      if (!fragment) {
        this.nextRevision = revision + 1;
        this.from = this.nextRevision;
      }
      const isReplayEnd = revision <= replayUpTo && revision === events.lastRevision;
      this.owner.send(
        encodeWatchHead(isReplayEnd ? header : { ...header, revision }, this.id, fragment),
        parts,
      );
      if (!fragment && this.broadcast === undefined) return;
    }
  }

  sendProgress({ header }: UpstreamResponse): void {
    // After a reconnect, the server may lag behind the one on which the watch started.
    if (!this.#wantsProgress || header.revision < this.nextRevision - 1) return;
    this.owner.send(encodeWatchResponse(header, { ...emptyWatchResponse, watchId: this.id }));
  }

  /** Forwards the server's cancellation and its reason. */
  sendCanceled({ header, compactRevision, cancelReason }: UpstreamResponse): void {
    const end = { ...emptyWatchResponse, watchId: this.id, canceled: true, compactRevision, cancelReason };
    this.owner.onCanceled(this, encodeWatchResponse(header, end));
  }
}
