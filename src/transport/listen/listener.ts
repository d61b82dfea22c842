import { createServer, type Server, type Socket } from "node:net";
import type { TLSSocket, TlsOptions } from "node:tls";
import { rawSocketOf, useDirectIo } from "../../runtime/net/socket-internals.ts";
import { enableKeepAlive } from "../../runtime/net/tcp-options.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { Admission } from "../admission/admission.ts";
import type { Peer } from "../grpc.ts";
import type { CoarseTimers } from "../timers/coarse-timers.ts";
import { bind } from "./bind.ts";
import { HandshakeQueue, type HelloBudget } from "./handshake-queue.ts";
import { Handshakes } from "./handshakes.ts";
import type { HeldSockets } from "./held-sockets.ts";
import { IdleSockets } from "./idle-sockets.ts";
import { type ListenAddress, parseListenUrl } from "./listen-url.ts";
import { addressOf, plainPeer, securePeer } from "./peer.ts";
import { type Protocol, sniff } from "./sniff.ts";
import { isGate, plainGate, type TlsGate } from "./tls-gate.ts";

/**
 * Receives connections once their protocol is known. `first` holds the bytes that were read to detect it. The
 * sockets are paused, and already use direct I/O (see `useDirectIo`).
 */
export interface ConnectionSink {
  onHttp2(socket: Socket, peer: Peer, first: Buffer): void;
  onHttp1(socket: Socket, peer: Peer, first: Buffer): void;
  /** Called when a TLS handshake fails and no `TlsGate` is configured. */
  onTlsError(cause: Error, remoteAddress: string): void;
  /** Called when a connection is closed because it started with the wrong protocol. */
  onProtocolMismatch?(reason: string, remoteAddress: string): void;
}

export interface ListenerOptions {
  /** The addresses that share this socket: at most one with TLS and one without. */
  readonly addresses: readonly ListenAddress[];
  /**
   * TLS configuration (certificate, key, CAs, `requestCert` and so on). Required if any address is secure.
   */
  readonly tls?: TlsOptions | TlsGate | undefined;
  readonly alpnProtocols?: readonly string[];
  /** Allows several processes to listen on the port (SO_REUSEPORT). */
  readonly reusePort?: boolean | undefined;
  readonly sink: ConnectionSink;
  readonly timers: CoarseTimers;
  /** Timeout for the first bytes, both before and after the TLS handshake. Unlimited if omitted. */
  readonly prefaceTimeoutMs?: number;
  /** Makes new connections wait. They also count as `undecided`. */
  readonly held?: HeldSockets | undefined;
  /** Enforces the process-wide connection limit, and limits the waiting TLS hellos. */
  readonly admission?: Pick<Admission, "admit" | "serveInTurn"> & HelloBudget;
}

/** As in etcd, TCP keepalive lets the kernel detect that an idle client's host is gone. */
const tcpKeepAliveMs = 30_000;
/** As in etcd. */
const handshakeTimeoutMs = 10_000;

const notTls = "tls: first record does not look like a TLS handshake";
const badRequest =
  "HTTP/1.0 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n" +
  "Client sent an HTTP request to an HTTPS server.\n";

/**
 * One listening TCP or unix socket that serves plaintext, TLS or both. A connection's first byte identifies a
 * TLS handshake. ALPN or the following bytes distinguish HTTP/2 from HTTP/1.1.
 */
export class Listener {
  readonly #server: Server;
  readonly #handshakes: Handshakes | undefined;
  readonly #handshakeQueue: HandshakeQueue;
  readonly #gate: TlsGate | undefined;
  readonly #unsubscribe: (() => void) | undefined;
  readonly #options: ListenerOptions;
  readonly #allowsPlain: boolean;
  /** Connections whose protocol is still unknown. */
  readonly undecided: IdleSockets;
  /** Remote addresses of those connections, saved because a closed socket no longer reports its address. */
  readonly #remoteAddresses = new WeakMap<Socket, string>();
  /** The options with which each handshake started, keyed by the underlying socket. */
  readonly #handshakeOptions = new WeakMap<Socket, TlsOptions>();

  private constructor(options: ListenerOptions) {
    this.#options = options;
    this.undecided = new IdleSockets(options.timers);
    this.#handshakeQueue = new HandshakeQueue(systemClock, options.admission, (socket, hello) =>
      this.#startHandshake(socket, hello),
    );

    this.#allowsPlain = options.addresses.some(({ secure }) => !secure);
    if (options.addresses.some(({ secure }) => secure)) {
      const { tls, sink } = options;
      if (tls === undefined) throw new Error("a secure address needs a certificate and a key");
      this.#gate = isGate(tls) ? tls : plainGate(tls, (cause, address) => sink.onTlsError(cause, address));
      this.#handshakes = this.#createHandshakes(this.#gate);
      this.#unsubscribe = this.#gate.onChange((changed) => this.setSecureContext(changed));
    }

    this.#server = createServer({ noDelay: true }, (socket) => this.#onConnection(socket));
  }

  /** Creates a listener. Rejects with the system error if the address cannot be bound. */
  static async open(options: ListenerOptions): Promise<Listener> {
    const listener = new Listener(options);
    try {
      await bind(listener.#server, options.addresses[0]!.target, options.reusePort ?? false);
    } catch (cause) {
      listener.#unsubscribe?.();
      throw cause;
    }

    // Later errors come from `accept` (too many open files). Ignore them, because the next connection may
    // succeed.
    listener.#server.on("error", () => {});
    return listener;
  }

  /**
   * Creates the listeners for etcd listen URLs. As in etcd, `http` and `https` URLs with the same address
   * share a socket. If any address cannot be bound, the others are closed again.
   */
  static async openAll(
    urls: readonly string[],
    options: Omit<ListenerOptions, "addresses">,
  ): Promise<Listener[]> {
    const groups = Map.groupBy(urls.map(parseListenUrl), ({ key }) => key);
    const opened: Listener[] = [];
    try {
      for (const addresses of groups.values()) opened.push(await Listener.open({ ...options, addresses }));
    } catch (cause) {
      for (const listener of opened) listener.close();
      throw cause;
    }
    return opened;
  }

  get #target(): ListenAddress["target"] {
    return this.#options.addresses[0]!.target;
  }

  /** The bound port, which the system chooses if 0 was requested. Undefined for a unix socket. */
  get port(): number | undefined {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : undefined;
  }

  /** The bound address in Go's format: `127.0.0.1:2379`, `[::]:2379`, or the path of a unix socket. */
  get address(): string {
    const address = this.#server.address();
    if (typeof address === "string") return address;
    if (address === null) return "";
    const { address: host, port } = address;
    return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
  }

  /** Whether the socket serves plaintext and TLS. Both can be true. */
  get serves(): { readonly plain: boolean; readonly secure: boolean } {
    return { plain: this.#allowsPlain, secure: this.#handshakes !== undefined };
  }

  /** Sets the certificates for new handshakes. Established connections are not affected. */
  setSecureContext(options: TlsOptions): void {
    this.#handshakes?.setSecureContext(options);
  }

  /** Stops accepting connections, and closes those whose protocol is still unknown. */
  close(): void {
    this.#server.close();
    this.#unsubscribe?.();
    this.undecided.closeAll();
  }

  #createHandshakes(gate: TlsGate): Handshakes {
    const { prefaceTimeoutMs = handshakeTimeoutMs, alpnProtocols = ["h2", "http/1.1"] } = this.#options;
    const options = {
      ALPNProtocols: [...alpnProtocols],
      handshakeTimeout: Math.min(prefaceTimeoutMs, handshakeTimeoutMs),
    };
    return new Handshakes(gate, options, {
      onSecure: (socket) => void this.#onSecure(socket, gate),
      onFailed: (cause, socket) => {
        const rawSocket = rawSocketOf(socket);
        const known = rawSocket && this.#remoteAddresses.get(rawSocket);
        gate.rejected(cause, socket, known ?? addressOf(socket));
        socket.destroy();
        rawSocket?.destroy();
      },
    });
  }

  get #unixPath(): string | undefined {
    return this.#target.kind === "unix" ? this.#target.path : undefined;
  }

  #onConnection(socket: Socket): void {
    const { admission, held } = this.#options;
    const isAdmitted = admission?.admit() ?? true;
    if (!isAdmitted) {
      socket.destroy();
      return;
    }

    enableKeepAlive(socket, tcpKeepAliveMs);
    this.#track(socket, this.#unixPath ?? addressOf(socket));
    // With TLS, nothing else handles errors on the underlying socket.
    socket.on("error", () => {});

    if (held === undefined) this.#serveInTurn(socket);
    else held.pass(socket, (first) => this.#serveInTurn(socket, first));
  }

  #serveInTurn(socket: Socket, read?: Buffer): void {
    const { admission } = this.#options;
    const done = (isServed: boolean) => {
      if (isServed && !socket.destroyed) this.#serve(socket, read);
      else socket.destroy();
    };
    if (admission === undefined) {
      done(true);
      return;
    }

    const cancel = admission.serveInTurn(done);
    if (cancel !== undefined) socket.once("close", cancel);
  }

  #serve(socket: Socket, read: Buffer | undefined): void {
    const { timers, prefaceTimeoutMs } = this.#options;
    sniff(socket, { timers, timeoutMs: prefaceTimeoutMs, read }, (protocol, first) => {
      if (protocol !== "tls") this.#onPlain(socket, protocol, first);
      else if (this.#handshakes === undefined)
        this.#onProtocolMismatch(socket, "tls: TLS is not enabled on this port");
      else this.#onHello(socket, first);
    });
  }

  #onHello(socket: Socket, first: Buffer): void {
    void this.#gate!.refresh().then(() => this.#handshakeQueue.add(socket, first));
  }

  #startHandshake(socket: Socket, hello: Buffer): void {
    socket.unshift(hello);
    this.#handshakeOptions.set(socket, this.#gate!.serverOptions);
    this.#handshakes!.start(socket);
  }

  #onPlain(socket: Socket, protocol: Protocol | "unknown", first: Buffer): void {
    const { sink } = this.#options;
    const remoteAddress = this.#remoteAddresses.get(socket) ?? "";
    this.undecided.delete(socket);
    useDirectIo(socket);

    if (!this.#allowsPlain) {
      this.#gate!.rejected(notTls, undefined, remoteAddress);
      closePlainConnection(socket, protocol);
      return;
    }

    if (protocol === "http2") sink.onHttp2(socket, plainPeer(socket, this.#unixPath), first);
    else if (protocol === "http1") sink.onHttp1(socket, plainPeer(socket, this.#unixPath), first);
    else socket.destroy();
  }

  #onProtocolMismatch(socket: Socket, reason: string): void {
    this.#options.sink.onProtocolMismatch?.(reason, this.#remoteAddresses.get(socket) ?? "");
    socket.destroy();
  }

  async #onSecure(socket: TLSSocket, gate: TlsGate): Promise<void> {
    const { timers, prefaceTimeoutMs, sink } = this.#options;
    const remoteAddress = this.#unixPath ?? addressOf(socket);
    this.#track(socket, remoteAddress);
    // The TLS socket replaces the underlying socket in `undecided`.
    const rawSocket = rawSocketOf(socket);
    if (rawSocket !== undefined) this.undecided.delete(rawSocket);
    socket.on("error", () => {});

    const handshakeOptions = rawSocket && this.#handshakeOptions.get(rawSocket);
    const admitted = gate.admit(socket, remoteAddress, handshakeOptions);
    // Await only if necessary: it may resume in a later event-loop iteration, and clients start sending
    // immediately.
    const rejection = typeof admitted === "object" ? await admitted : admitted;
    if (rejection !== undefined) {
      gate.rejected(rejection, socket, remoteAddress);
      socket.destroy();
    }
    if (socket.destroyed) return;

    const isVerified = gate.verifiesCertificates || socket.authorized;
    const peer = securePeer(socket, this.#unixPath, gate.usesCommonName && isVerified);
    const onEnd = () => gate.closedWithoutRequest?.(socket, remoteAddress);
    socket.once("end", onEnd);

    sniff(socket, { timers, timeoutMs: prefaceTimeoutMs }, (protocol, first) => {
      this.undecided.delete(socket);
      socket.removeListener("end", onEnd);
      useDirectIo(socket);
      // If ALPN negotiated h2, the connection must be HTTP/2. Otherwise the first bytes decide.
      if (protocol === "http2" || socket.alpnProtocol === "h2") sink.onHttp2(socket, peer, first);
      else if (protocol === "http1") sink.onHttp1(socket, peer, first);
      else socket.destroy();
    });
  }

  #track(socket: Socket, remoteAddress: string): void {
    this.undecided.add(socket);
    this.#remoteAddresses.set(socket, remoteAddress);
    socket.on("close", () => this.undecided.delete(socket));
  }
}

/**
 * Closes a connection without TLS on a port that requires it. As in Go, an HTTP/1.1 client first gets a 400
 * response.
 */
function closePlainConnection(socket: Socket, protocol: Protocol | "unknown"): void {
  if (protocol !== "http1") {
    socket.destroy();
    return;
  }

  socket.resume();
  socket.end(badRequest, () => socket.destroy());
}
