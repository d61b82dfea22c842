/** Dials TCP, Unix socket and TLS connections to peers. */
import { connect, isIP, type NetConnectOpts, type Socket } from "node:net";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import type { Clock } from "../../../lib/clock.ts";
import { dialErrorTexts } from "../../../lib/errno-message.ts";
import type { EtcdUrl } from "../../../lib/etcd-url.ts";
import { hostForRequest } from "../../../lib/request-host.ts";
import { LookupError } from "../../../runtime/dns/lookup-error.ts";
import { dialHost, whenReady, withDialLimits } from "../../../runtime/net/dial-host.ts";
import { useDirectIo } from "../../../runtime/net/socket-internals.ts";
import { enableKeepAlive } from "../../../runtime/net/tcp-options.ts";
import { certificateErrorOf } from "../../tls/client-error.ts";
import { connectVerified, verified } from "../../tls/connect-verified.ts";

export interface TlsSource {
  /** Whether plaintext URLs are rejected. */
  readonly isRequired?: boolean;
  /** Called on each dial, because certificates can be reloaded. */
  clientOptions(): ConnectionOptions | Promise<ConnectionOptions>;
  /** Extra check after chain verification: returns why the server is rejected, or undefined to accept it. */
  serverIdentityError?(socket: TLSSocket, handshake?: ConnectionOptions): string | undefined;
}

/**
 * Returns the address to dial in place of `url`. A local cluster routes connections through its relays with
 * it.
 */
export type Redirect = (url: EtcdUrl) => EtcdUrl;

export interface DialOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly tls?: TlsSource | undefined;
  /** Source address for the connection; chosen by the OS if unset. */
  readonly localAddress?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** TCP keepalive detects a peer that has vanished while the connection is idle. */
const keepAliveDelayMs = 30_000;

/** Connects to `url`, with TLS if its scheme requires it. Error messages follow Go's. */
export async function dial(url: EtcdUrl, options: DialOptions): Promise<Socket> {
  if (isPlain(url) && options.tls?.isRequired) {
    throw new Error(
      `dial ${describeAddress(url)}: a member with a cluster secret and only TLS peer listeners does not connect without TLS: use an https peer URL`,
    );
  }

  const tlsOptions = isPlain(url) ? undefined : await options.tls?.clientOptions();
  let socket: Socket;
  try {
    socket = await withDialLimits(options, (signal) => open(url, tlsOptions, options.localAddress, signal));
  } catch (cause) {
    throw options.signal?.aborted ? aborted() : dialError(url, cause as Error);
  }

  const rejection = isPlain(url)
    ? undefined
    : options.tls?.serverIdentityError?.(socket as TLSSocket, tlsOptions);
  if (rejection !== undefined) {
    socket.destroy();
    throw new Error(`dial ${describeAddress(url)}: ${rejection}`);
  }

  socket.setNoDelay(true);
  enableKeepAlive(socket, keepAliveDelayMs);
  socket.pause();
  useDirectIo(socket);
  return socket;
}

const isPlain = ({ scheme }: EtcdUrl): boolean => scheme === "http" || scheme === "unix";

function open(
  url: EtcdUrl,
  tlsOptions: ConnectionOptions | undefined,
  localAddress: string | undefined,
  signal: AbortSignal,
): Promise<Socket> {
  const host = url.hostname || "localhost";
  // Server Name Indication does not allow an IP address.
  const named = isIP(host) === 0 ? { servername: hostForRequest(host) } : {};
  const readyEvent = isPlain(url) ? "connect" : verified;
  const openSocket = (target: NetConnectOpts): Socket =>
    isPlain(url)
      ? connect(target)
      : connectVerified({ ...target, ...named, ALPNProtocols: ["http/1.1"], ...tlsOptions });

  if (url.socketPath !== "") {
    signal.throwIfAborted();
    return whenReady(openSocket({ path: url.socketPath }), signal, readyEvent);
  }

  const from = localAddress === undefined ? {} : { localAddress };
  return dialHost(host, {
    open: (address) => openSocket({ host: address, port: url.port, ...from }),
    readyEvent,
    signal,
  });
}

function describeAddress(url: EtcdUrl): string {
  if (url.socketPath !== "") return `unix ${url.socketPath}`;
  return `tcp ${joined(url.hostname, url.port)}`;
}

/** Formats `host:port` for a Host header. */
export function hostPort(url: EtcdUrl): string {
  if (url.socketPath !== "") return "localhost";
  return joined(hostForRequest(url.hostname), url.port);
}

function joined(host: string, port: number): string {
  const isIpv6 = host.includes(":");
  return isIpv6 ? `[${host}]:${port}` : `${host}:${port}`;
}

function dialError(url: EtcdUrl, cause: Error): Error {
  if (cause instanceof LookupError) return new Error(`dial tcp: ${cause.message}`, { cause });
  const text = dialErrorTexts[(cause as { code?: string }).code ?? ""] ?? certificateErrorOf(cause);
  return new Error(`dial ${describeAddress(url)}: ${text ?? cause.message}`, { cause });
}

export function aborted(): Error {
  return new Error("context canceled");
}
