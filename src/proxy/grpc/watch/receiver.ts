/** One watch of a client: what it has been sent, and what it wants. */
import { emptyWatchResponse, encodeWatchHead, encodeWatchResponse } from "../../../codec/watch.ts";
import type { Broadcast } from "./broadcast.ts";
import type { ClientWatches } from "./client-watches.ts";
import type { UpstreamAnswer } from "./watch-answer.ts";
import type { WatchGroup } from "./watch-group.ts";

/** As large as a fragment of an answer may be, for clients that want fragments: etcd's `--max-request-bytes`. */
const fragmentBytesMax = 1.5 * 1024 * 1024;

export interface ReceiverOptions {
  readonly id: bigint;
  readonly owner: ClientWatches;
  readonly group: WatchGroup;
  /** The first revision whose events it wants. */
  readonly nextRevision: number;
  /** The newest revision that there is, as far as is known. */
  readonly knownRevision: number;
  readonly wantsProgress: boolean;
  readonly wantsFragments: boolean;
}

export class Receiver {
  readonly id: bigint;
  readonly owner: ClientWatches;
  /** Set by whoever lets it join. */
  group: WatchGroup;
  readonly #wantsProgress: boolean;
  readonly #wantsFragments: boolean;
  /** Only revisions that preceded the watch may share a response, as in etcd. */
  readonly #replayUpTo: number;
  /** It is sent no events before this revision, which may be far ahead. */
  nextRevision: number;
  /**
   * All events before this revision have been sent, or are not wanted: where a watch at a server would begin. Servers
   * do not say how far they are to a stream with a watch on the future, so that is never asked for.
   */
  from: number;
  /** Where its events come from; undefined while its client does not take what it is sent. */
  broadcast: Broadcast | undefined;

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

  /** As `from`, as of now. */
  get reached(): number {
    return Math.max(this.from, this.broadcast?.nextRevision ?? 0);
  }

  /** Sends the events that the client has not seen, up to the revision that fills its stream. */
  takeEvents({ header, events }: UpstreamAnswer): void {
    const fragmentBytes = this.#wantsFragments ? fragmentBytesMax : Number.POSITIVE_INFINITY;
    const replayUpTo = this.#replayUpTo;
    for (const response of events.split({ fromRevision: this.nextRevision, replayUpTo, fragmentBytes })) {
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

  takeProgress({ header }: UpstreamAnswer): void {
    // A server may be behind the one that the watch was begun with.
    if (!this.#wantsProgress || header.revision < this.nextRevision - 1) return;
    this.owner.send(encodeWatchResponse(header, { ...emptyWatchResponse, watchId: this.id }));
  }

  /** The server has ended it, and says why. */
  takeEnd({ header, compactRevision, cancelReason }: UpstreamAnswer): void {
    const end = { ...emptyWatchResponse, watchId: this.id, canceled: true, compactRevision, cancelReason };
    this.owner.ended(this, encodeWatchResponse(header, end));
  }
}
