import type { Socket } from "node:net";
import type { YieldClock } from "../../lib/yielding-queue.ts";
import { collectSoon } from "../../runtime/release-memory.ts";
import type { Peer } from "../grpc.ts";
import { IdleSockets } from "../listen/idle-sockets.ts";
import type { CoarseTimers } from "../timers/coarse-timers.ts";
import { Http1Connection, type Http1Host } from "./http1-connection.ts";
import type { FetchService } from "./respond.ts";

const collectAfterBytes = 32 * 1024 * 1024;

/**
 * Serves the sockets that the listener has identified as HTTP/1.1. No timeouts apply: clients keep idle
 * connections for later use, and a head that arrives byte by byte costs no more than an idle connection.
 */
export class Http1Server implements Http1Host {
  readonly service: FetchService;
  readonly timers: CoarseTimers;
  readonly clock: YieldClock;
  /** Connections that have not yet sent a request head. */
  readonly newConnections: IdleSockets;
  /** Connections that are idle between requests. */
  readonly idle: IdleSockets;
  isStopping = false;
  readonly #connections = new Set<Http1Connection>();
  readonly #onEmpty: () => void;
  #discardedBytes = 0;
  /** Set by `closeIdle`: connections are closed as soon as they become idle. */
  #closesWhenIdle = false;

  /** `onEmpty` is called when the last connection is closed. */
  constructor(service: FetchService, timers: CoarseTimers, clock: YieldClock, onEmpty: () => void) {
    this.service = service;
    this.timers = timers;
    this.clock = clock;
    this.#onEmpty = onEmpty;
    this.newConnections = new IdleSockets(service.limits.newConnectionsMax, timers);
    this.idle = new IdleSockets(service.limits.idleMax, timers);
  }

  /** Takes ownership of a socket. `first` holds the bytes already read from it. */
  accept(socket: Socket, peer: Peer, first: Buffer): void {
    const connection = new Http1Connection(this, socket, peer);
    this.#connections.add(connection);
    this.newConnections.add(socket);
    connection.start(first);
  }

  get openConnections(): number {
    return this.#connections.size;
  }

  /** Adds `Connection: close` to all further responses. */
  stop(): void {
    this.isStopping = true;
  }

  /** Closes idle connections now, and the others after their current response. */
  closeIdle(): void {
    this.#closesWhenIdle = true;
    for (const connection of this.#connections) if (!connection.isBusy) connection.closeIdle();
  }

  destroyAll(): void {
    for (const connection of this.#connections) connection.destroy();
  }

  // ---- Http1Host ----

  onBusy({ socket }: Http1Connection): void {
    this.newConnections.delete(socket);
    this.idle.delete(socket);
  }

  onIdle(connection: Http1Connection): void {
    if (this.#closesWhenIdle) connection.closeIdle();
    else this.idle.add(connection.socket);
  }

  /**
   * Periodically triggers garbage collection, because the bodies of rejected requests arrive faster than Bun
   * would collect them by itself.
   */
  onDiscarded(bytes: number): void {
    this.#discardedBytes += bytes;
    if (this.#discardedBytes < collectAfterBytes) return;
    this.#discardedBytes = 0;
    collectSoon();
  }

  onClosed(connection: Http1Connection): void {
    this.newConnections.delete(connection.socket);
    this.idle.delete(connection.socket);
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onEmpty();
  }
}
