/** A connection to the peer port: the HTTP/1.1 server of the client ports, with timeouts. */
import type { Socket } from "node:net";
import type { Clock, Timer } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import type { Admission } from "../transport/admission/admission.ts";
import type { Peer } from "../transport/grpc.ts";
import { defaultFetchLimits } from "../transport/http/fetch-limits.ts";
import type { FetchService } from "../transport/http/respond.ts";
import type { CompleteResponse, HttpRequest } from "../transport/http.ts";
import type { Http1Limits } from "../transport/http1/limits.ts";
import { Http1Connection, type Http1Host } from "../transport/http1/server/connection.ts";
import type { CoarseTimers } from "../transport/timers/coarse-timers.ts";
import { IdleTimer } from "../transport/timers/idle-timer.ts";
import { Exchange } from "./exchange.ts";

export interface PeerConnectionOptions {
  readonly socket: Socket;
  readonly peer: Peer;
  readonly admission: Pick<Admission, "open">;
  readonly limits: Http1Limits;
  readonly clock: Clock;
  readonly timers: CoarseTimers;
  readonly logger: Logger;
  readonly onRequest: (exchange: Exchange) => void;
  readonly onClosed: (connection: PeerConnection) => void;
}

export class PeerConnection implements Http1Host {
  readonly http: Http1Connection;
  readonly service: FetchService;
  readonly timers: CoarseTimers;
  readonly clock: Clock;
  /** A snapshot that is rejected must not be transferred. */
  readonly readsOnDemand = true;
  isStopping = false;
  /** The path of the request in progress, if there is one. */
  path: string | undefined;
  readonly #options: PeerConnectionOptions;
  readonly #bodyTimer: IdleTimer;
  #headTimer: Timer | undefined;

  constructor(options: PeerConnectionOptions) {
    const { socket, peer, admission, limits, clock, logger } = options;
    this.#options = options;
    this.timers = options.timers;
    this.clock = clock;
    this.service = {
      handler: (request) => this.#handle(request),
      // Each handler limits the body that it reads.
      limits: {
        ...defaultFetchLimits,
        maxHeadBytes: limits.headBytes,
        maxBodyBytes: Number.POSITIVE_INFINITY,
      },
      inFlight: new Set(),
      onError: (cause) =>
        logger.error("peer request handler failed", { error: String((cause as Error)?.stack ?? cause) }),
      onEvicted: (error) =>
        logger.warn("closed connection on peer endpoint", { "remote-addr": peer.address, error }),
    };
    this.http = new Http1Connection(this, socket, (owner) => ({
      ...peer,
      account: admission.open(owner, true),
    }));
    this.#bodyTimer = new IdleTimer(clock, limits.bodyTimeoutMs, () => this.http.destroy());
  }

  /** Starts serving. `first` holds the bytes already read from the socket. */
  start(first: Buffer): void {
    this.#awaitHead();
    this.http.start(first);
  }

  /**
   * Gives the connection an identity. Its unread responses stay charged to it, because no handler waits for a
   * send budget.
   */
  trust(): void {
    const { account } = this.http;
    if (!account.isAnonymous) return;
    account.trust();
    account.sendBudget.chargeTo((bytes) => account.charge(bytes));
  }

  /** Closes after the current response, or immediately if idle. */
  close(): void {
    this.isStopping = true;
    if (!this.http.isBusy) this.http.closeIdle();
  }

  #handle(request: HttpRequest): Promise<CompleteResponse> {
    const { peer, onRequest } = this.#options;
    this.path = request.path;
    const response = new Promise<CompleteResponse>((send) => {
      onRequest(
        new Exchange({
          request,
          connection: this.http,
          remoteAddress: peer.address,
          bodyTimer: this.#bodyTimer,
          send,
        }),
      );
    });
    // The timeout includes the time that the client takes to read the response.
    return response.finally(() => this.#awaitHead());
  }

  #awaitHead(): void {
    this.path = undefined;
    this.#headTimer?.cancel();
    if (this.http.socket.destroyed) return;
    this.#headTimer = this.clock.after(this.#options.limits.headTimeoutMs, () => this.http.destroy());
  }

  // ---- Http1Host ----

  onBusy(): void {
    this.#headTimer?.cancel();
  }

  onIdle(): void {
    this.#awaitHead();
  }

  onDiscarded(): void {}

  onClosed(): void {
    this.#headTimer?.cancel();
    this.#options.onClosed(this);
  }
}
