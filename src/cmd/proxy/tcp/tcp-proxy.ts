/** Forwards TCP connections unchanged to a reachable server. */
import { connect, createServer, type Server, type Socket } from "node:net";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import type { Logger } from "../../../lib/logger.ts";
import { limitDelay } from "../../../lib/sleep.ts";
import { dialHost, withDialLimits } from "../../../runtime/net/dial-host.ts";
import { enableKeepAlive } from "../../../runtime/net/tcp-options.ts";
import { openFilesMax } from "../../../runtime/process/process-stats.ts";
import { connectionsMaxFor } from "../../../transport/admission/admission.ts";
import { bind } from "../../../transport/listen/bind.ts";
import type { Remote, Remotes } from "./remotes.ts";

export interface TcpProxyOptions {
  readonly host: string;
  readonly port: number;
  readonly remotes: Remotes;
  /** Interval between attempts to reactivate an unreachable server. */
  readonly retryDelayMs: number;
  readonly logger: Logger;
}

/** A server that does not accept a connection within this time counts as unreachable. */
const connectTimeoutMs = 10_000;
/** Maximum number of concurrent connections. Each uses two sockets. */
const connectionsMax = Math.min(10_000, connectionsMaxFor(openFilesMax()) >> 1);
/** Idle time before TCP keepalive probes start, as in etcd. */
const keepAliveMs = 15_000;

export class TcpProxy {
  readonly #options: TcpProxyOptions;
  readonly #server: Server;
  readonly #open = new Set<Socket>();
  readonly #monitor: ReturnType<typeof setInterval>;

  private constructor(options: TcpProxyOptions) {
    this.#options = options;
    this.#server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true });
    this.#server.maxConnections = connectionsMax;
    this.#server.on("connection", (socket) => this.#serve(socket));
    this.#monitor = setInterval(() => this.#retry(), limitDelay(options.retryDelayMs));
  }

  /** Resolves once the proxy is listening, or rejects with the system error. */
  static async listen(options: TcpProxyOptions): Promise<TcpProxy> {
    const proxy = new TcpProxy(options);
    const { host, port } = options;
    try {
      await bind(proxy.#server, { kind: "tcp", host, port }, false);
    } catch (error) {
      clearInterval(proxy.#monitor);
      throw error;
    }

    // Later errors come from `accept` (too many open files), and the next connection may succeed.
    proxy.#server.on("error", ignore);
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port;
  }

  close(): void {
    clearInterval(this.#monitor);
    this.#server.close();
    for (const socket of this.#open) socket.destroy();
  }

  async #serve(client: Socket): Promise<void> {
    this.#track(client);
    const remote = await this.#connect(client);
    if (!remote) {
      client.destroy();
      return;
    }
    pipe(client, remote);
    pipe(remote, client);
    client.resume();
  }

  /**
   * Connects to the first reachable server. Returns undefined if there is none or the client has
   * disconnected. Inactive servers are tried last, so after a full outage a client does not have to wait for
   * the next retry interval.
   */
  async #connect(client: Socket): Promise<Socket | undefined> {
    const { remotes, logger, retryDelayMs } = this.#options;
    const tried = new Set<Remote>();
    for (let remote = remotes.pick(); remote && !client.destroyed; remote = remotes.pick(tried)) {
      tried.add(remote);
      try {
        const socket = await dial(remote);
        this.#track(socket);
        this.#activate(remote);
        if (!client.destroyed) return socket;
        socket.destroy();
      } catch (error) {
        if (!remote.isActive) continue;
        remote.isActive = false;
        const interval = formatGoDuration(retryDelayMs);
        logger.warn("deactivated endpoint", {
          address: remote.address,
          interval,
          error: (error as Error).message,
        });
      }
    }
    return undefined;
  }

  #track(socket: Socket): void {
    this.#open.add(socket);
    enableKeepAlive(socket, keepAliveMs);
    socket.on("error", ignore); // "close" follows
    socket.once("close", () => this.#open.delete(socket));
  }

  #activate(remote: Remote): void {
    if (remote.isActive) return;
    remote.isActive = true;
    this.#options.logger.info("activated", { address: remote.address });
  }

  /** Probes the inactive servers and reactivates those that accept a connection. */
  #retry(): void {
    const { remotes, logger, retryDelayMs } = this.#options;
    for (const remote of remotes.all.filter(({ isActive }) => !isActive)) {
      const { address } = remote;
      dial(remote).then(
        (socket) => {
          socket.destroy();
          this.#activate(remote);
        },
        (error: Error) =>
          logger.warn("failed to activate endpoint (stay inactive for another interval)", {
            address,
            interval: formatGoDuration(retryDelayMs),
            error: error.message,
          }),
      );
    }
  }
}

function ignore(): void {}

/** Pipes data and EOF from one socket to the other. An abrupt close of `from` also destroys `to`. */
function pipe(from: Socket, to: Socket): void {
  from.pipe(to);
  from.on("error", () => to.destroy());
  from.on("close", () => {
    if (!from.readableEnded) to.destroy();
  });
}

function dial({ host, port }: Remote): Promise<Socket> {
  const open = (address: string) => connect({ host: address, port, allowHalfOpen: true, noDelay: true });
  return withDialLimits({ timeoutMs: connectTimeoutMs }, (signal) => dialHost(host, { open, signal }));
}
