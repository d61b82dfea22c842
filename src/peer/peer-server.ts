/** The HTTP server on the peer port. */
import type { Socket } from "node:net";
import type { TlsOptions } from "node:tls";
import type { Clock } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import { openFilesMax } from "../runtime/process/process-stats.ts";
import {
  Admission,
  type AdmissionLimits,
  type AdmittingServer,
  peerConnectionsMaxFor,
} from "../transport/admission/admission.ts";
import type { Peer } from "../transport/grpc.ts";
import { Listener } from "../transport/listen/listener.ts";
import type { TlsGate } from "../transport/listen/tls-gate.ts";
import { CoarseTimers } from "../transport/timers/coarse-timers.ts";
import type { Exchange } from "./exchange.ts";
import { defaultPeerLimits, type PeerLimits } from "./limits.ts";
import { PeerConnection } from "./peer-connection.ts";
import type { PeerRoutes } from "./routes.ts";
import { snapshotPath } from "./snapshot/snapshot-uploader.ts";

export interface PeerServerOptions {
  readonly routes: PeerRoutes;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<PeerLimits>;
  /**
   * The port's own limits, which clients cannot use up. The connection limit defaults to a share of the open
   * file limit.
   */
  readonly admission?: Partial<AdmissionLimits> | undefined;
  /** Whether a request gives its connection an identity. Default: every request. */
  readonly isFromMember?: ((exchange: Exchange) => boolean) | undefined;
  /** Whether a request without TLS may have this Host header. Default: any. */
  readonly allowsHost?: ((host: string) => boolean) | undefined;
}

/**
 * Browsers add one of these headers to every POST and every cross-origin fetch, and scripts cannot remove
 * them. Members send neither.
 */
const isFromBrowser = ({ request }: Exchange): boolean =>
  request.headers.has("origin") || request.headers.has("sec-fetch-site");

export class PeerServer implements AdmittingServer {
  readonly #options: PeerServerOptions;
  readonly #limits: PeerLimits;
  readonly #logger: Logger;
  readonly #timers = new CoarseTimers();
  readonly #listeners = new Set<Listener>();
  /** Open connections, oldest first. */
  readonly #connections = new Set<PeerConnection>();
  readonly #admission: Admission;
  #isClosing = false;
  #onIdle: (() => void) | undefined;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    this.#limits = { ...defaultPeerLimits, ...options.limits };
    const connectionsMax = peerConnectionsMaxFor(openFilesMax());
    this.#admission = new Admission({ connectionsMax, ...options.admission }, this.#timers);
    this.#admission.join(this);
    this.#logger = options.logger.at("peer");
  }

  get openConnections(): number {
    return this.#connections.size;
  }

  /** Listens on all `urls`. If one fails, closes the others and rejects with the system error. */
  async listenAll(
    urls: readonly string[],
    tls?: TlsOptions | TlsGate,
    reusePort?: boolean,
  ): Promise<Listener[]> {
    const opened = await Listener.openAll(urls, {
      tls,
      alpnProtocols: ["http/1.1"],
      reusePort,
      sink: {
        // Peers use HTTP/1.1, as in etcd.
        onHttp2: (socket) => socket.destroy(),
        onHttp1: (socket, peer, first) => this.accept(socket, peer, first),
        onTlsError: (cause, remoteAddress) => {
          const fields = { "remote-addr": remoteAddress, error: cause.message };
          this.#logger.warn("rejected connection on peer endpoint", fields);
        },
        onProtocolMismatch: (error, remoteAddress) => {
          const fields = { "remote-addr": remoteAddress, error };
          this.#logger.warn("rejected connection on peer endpoint", fields);
        },
      },
      timers: this.#timers,
      admission: this.#admission,
      prefaceTimeoutMs: this.#limits.http.headTimeoutMs,
    });
    for (const listener of opened) this.#listeners.add(listener);
    return opened;
  }

  get undecidedConnections(): number {
    let count = 0;
    for (const { undecided } of this.#listeners) count += undecided.size;
    return count;
  }

  closeOldestUndecided(minAgeMs: number): boolean {
    return [...this.#listeners].some(({ undecided }) => undecided.closeOldest(minAgeMs));
  }

  /**
   * Closes the oldest connection that carries neither a Raft stream nor a snapshot. Rejecting a new
   * connection instead would let anyone who fills the port lock the members out. Recent activity is ignored,
   * because an attacker can fake it.
   */
  closeOldestIdle(minAgeMs: number): boolean {
    for (const connection of this.#connections) {
      const { account, isStreaming } = connection.http;
      const carriesRaft = isStreaming || connection.path === snapshotPath;
      if (account.isAnonymous || account.isClosed || carriesRaft) continue;

      if (this.#timers.now() - account.openedMs < minAgeMs) return false;
      connection.http.destroy();
      return true;
    }
    return false;
  }

  /** Serves an already accepted socket. `first` holds the bytes read from it so far. */
  accept(socket: Socket, peer: Peer, first: Buffer): void {
    if (this.#isClosing) {
      socket.destroy();
      return;
    }
    const allowsHost = peer.secure ? undefined : this.#options.allowsHost;
    const connection = new PeerConnection({
      socket,
      peer,
      admission: this.#admission,
      timers: this.#timers,
      logger: this.#logger,
      limits: this.#limits.http,
      clock: this.#options.clock,
      onRequest: (exchange) => {
        if (isFromBrowser(exchange))
          exchange.sendError(403, "the peer port does not accept requests from browsers");
        // After DNS rebinding, a page's GET requests have neither of those headers.
        else if (allowsHost?.(exchange.header("host")) === false)
          exchange.sendError(421, "the Host header is neither a peer URL's host nor in --host-whitelist");
        else {
          if (this.#options.isFromMember?.(exchange) !== false) connection.trust();
          this.#options.routes(exchange);
        }
      },
      onClosed: (closed) => {
        this.#connections.delete(closed);
        if (this.#connections.size === 0) this.#onIdle?.();
      },
    });
    this.#connections.add(connection);
    connection.start(first);
  }

  /**
   * Stops accepting connections, closes idle ones, and gives requests in progress `graceMs` to complete. Stop
   * the transport first, which closes the streams.
   */
  async close(graceMs: number): Promise<void> {
    this.#isClosing = true;
    for (const listener of this.#listeners) listener.close();
    this.#listeners.clear();
    for (const connection of this.#connections) connection.close();
    if (this.#connections.size > 0) {
      await new Promise<void>((resolve) => {
        const timer = this.#options.clock.after(graceMs, resolve);
        this.#onIdle = () => {
          timer.cancel();
          resolve();
        };
      });
    }
    for (const connection of this.#connections) connection.http.destroy();
  }
}
