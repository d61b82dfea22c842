/**
 * Tracks whether a peer is reachable. The latest success or failure on any connection to it determines the
 * status.
 */
import type { Clock } from "../lib/clock.ts";
import type { MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import { formatId } from "../state/membership/member.ts";
import type { PeerSeries } from "./peer-metrics.ts";

/** Identifies a failure: the channel (a stream, the pipeline or a snapshot) and the operation. */
export interface Failure {
  readonly source: string;
  readonly action: string;
}

export class PeerStatus {
  readonly #id: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #series: PeerSeries;
  #sinceMs: number | undefined;
  #checkingSeenMs: number | undefined;
  /** The first start that the peer has announced since it was last active. */
  #awaitedStartId: string | undefined;

  constructor(id: MemberId, clock: Clock, logger: Logger, series: PeerSeries) {
    this.#id = formatId(id);
    this.#clock = clock;
    this.#logger = logger;
    this.#series = series;
  }

  get isActive(): boolean {
    return this.#sinceMs !== undefined;
  }

  /** Monotonic time at which the peer became active; undefined while it is inactive. */
  get activeSinceMs(): number | undefined {
    return this.#sinceMs;
  }

  /** Monotonic time at which the peer last announced a check of its database. */
  get checkingSeenMs(): number | undefined {
    return this.#checkingSeenMs;
  }

  /** A peer that fails one start after another makes no progress, so only the first one counts. */
  noteCheck(startId: string): void {
    this.#awaitedStartId ??= startId;
    if (startId === this.#awaitedStartId) this.#checkingSeenMs = this.#clock.monotonicMs();
  }

  activate(): void {
    if (this.isActive) return;
    this.#awaitedStartId = undefined;
    this.#logger.info("peer became active", { "peer-id": this.#id });
    this.#sinceMs = this.#clock.monotonicMs();
    this.#series.active.inc();
  }

  deactivate({ source, action }: Failure, reason: string): void {
    const error = `failed to ${action} ${this.#id} on ${source} (${reason})`;
    if (!this.isActive) {
      this.#logger.debug("peer deactivated again", { "peer-id": this.#id, error });
      return;
    }
    this.#logger.warn("peer became inactive (message send to peer failed)", { "peer-id": this.#id, error });
    this.#sinceMs = undefined;
    this.#series.active.inc(-1);
    this.#series.disconnected.inc();
  }

  /** Called when the member was removed from the cluster, or this transport stops. */
  forget(): void {
    if (this.isActive) this.#series.active.inc(-1);
    this.#sinceMs = undefined;
  }
}
