import type { Socket } from "node:net";
import type { YieldClock } from "../../../lib/yielding-queue.ts";
import { collectSoon } from "../../../runtime/memory/release-memory.ts";
import type { FetchService } from "../../http/respond.ts";
import type { CoarseTimers } from "../../timers/coarse-timers.ts";
import { Http1Connection, type Http1Host, type OpenPeer } from "./connection.ts";

const collectAfterBytes = 32 * 1024 * 1024;

/**
 * Serves the sockets that the listener has identified as HTTP/1.1. No timeouts apply: clients keep idle
 * connections for later use, and a head that arrives byte by byte is charged to its connection.
 */
export class Http1Server implements Http1Host {
  readonly service: FetchService;
  readonly timers: CoarseTimers;
  readonly clock: YieldClock;
  isStopping = false;
  readonly drained = new WeakSet<Socket>();
  readonly #connections = new Set<Http1Connection>();
  /** Connections with an identity that wait for a request, with the time since when, oldest first. */
  readonly #idle = new Map<Http1Connection, number>();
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
  }

  /** Takes ownership of a socket. `first` holds the bytes already read from it. */
  accept(socket: Socket, openPeer: OpenPeer, first: Buffer): void {
    const connection = new Http1Connection(this, socket, openPeer);
    this.#connections.add(connection);
    if (!connection.account.isAnonymous) this.#idle.set(connection, this.timers.now());
    connection.start(first);
  }

  get openConnections(): number {
    return this.#connections.size;
  }

  /** Closes the connection that has been idle longest. Returns false if none has been idle for `minAgeMs`. */
  closeOldestIdle(minAgeMs: number): boolean {
    const [connection, sinceMs] = this.#idle.entries().next().value ?? [];
    if (connection === undefined || this.timers.now() - sinceMs! < minAgeMs) return false;
    this.#idle.delete(connection);
    connection.destroy();
    return true;
  }

  /** Adds `Connection: close` to all further responses. */
  stop(): void {
    this.isStopping = true;
  }

  /** Adds `Connection: close` to the next response on `socket`. */
  drain(socket: Socket): void {
    this.drained.add(socket);
  }

  /** Reverts `stop` and `closeIdle`. */
  resume(): void {
    this.isStopping = false;
    this.#closesWhenIdle = false;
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

  onBusy(connection: Http1Connection): void {
    this.#idle.delete(connection);
  }

  onIdle(connection: Http1Connection): void {
    if (this.#closesWhenIdle) connection.closeIdle();
    else if (!connection.account.isAnonymous) this.#idle.set(connection, this.timers.now());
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
    this.#idle.delete(connection);
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onEmpty();
  }
}
