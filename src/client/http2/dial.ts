/** Opens the socket for a connection. Errors use the texts of Go's dialer. */
import { connect, isIP, type Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { dialErrorTexts } from "../../lib/errno-message.ts";
import { dialHost, whenReady, withDialLimits } from "../../runtime/net/dial-host.ts";
import { enableKeepAlive } from "../../runtime/net/tcp-options.ts";
import type { HttpProxy } from "../../transport/http1/client/proxy.ts";
import { operatorMark } from "../../transport/listen/operator-mark.ts";
import { certificateErrorOf } from "../../transport/tls/client-error.ts";
import { type Endpoint, usesTls } from "../endpoint.ts";

export interface DialOptions {
  /** TLS options; undefined if the client has none. */
  readonly tls: ConnectionOptions | undefined;
  /** The proxy that opens a tunnel to a TCP endpoint. Undefined for a direct connection. */
  readonly proxy?: HttpProxy | undefined;
  /** Adds the mark of operator-mark.ts to the TLS handshake. */
  readonly isOperator?: boolean | undefined;
  /** @see ChannelOptions.hasFastProbes */
  readonly hasFastProbes?: boolean | undefined;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** Detects a server that has vanished while the connection is idle. The same as Go's default. */
const keepAliveDelayMs = 15_000;

/**
 * Connects to `endpoint` and performs the TLS handshake if required.
 * @throws Error with grpc-go's text.
 */
export async function dial(endpoint: Endpoint, options: DialOptions): Promise<Socket> {
  const { tls } = options;
  const isSecure = usesTls(endpoint, tls !== undefined);
  if ("port" in endpoint.address && endpoint.address.port > 65_535) {
    const { port } = endpoint.address;
    throw new Error(`transport: Error while dialing: dial tcp: address ${port}: invalid port`);
  }

  const socket = await withDialLimits(options, (signal) => open(endpoint, options.proxy, signal)).catch(
    (cause: Error) => {
      throw new Error(dialText(endpoint, options.proxy, cause), { cause });
    },
  );
  socket.setNoDelay(true);
  if (options.hasFastProbes) socket.setKeepAlive(true, keepAliveDelayMs);
  else enableKeepAlive(socket, keepAliveDelayMs);
  if (!isSecure) return socket;

  const { connectVerified, verified } = await import("../../transport/tls/connect-verified.ts");
  const name = endpoint.serverName;
  const secure = connectVerified({
    socket,
    host: name,
    ...(isIP(name) === 0 ? { servername: name } : {}),
    ALPNProtocols: options.isOperator ? ["h2", operatorMark] : ["h2"],
    ...tls,
  });
  return withDialLimits(options, (signal) => whenReady(secure, signal, verified)).catch((cause: Error) => {
    throw new Error(`transport: authentication handshake failed: ${handshakeText(cause)}`, { cause });
  });
}

async function open(
  { address }: Endpoint,
  proxy: HttpProxy | undefined,
  signal: AbortSignal,
): Promise<Socket> {
  if ("path" in address) return whenReady(connect(address), signal);

  const { hostname, port } = proxy ?? { hostname: address.host, port: address.port };
  const socket = await dialHost(hostname, { open: (host) => connect({ host, port }), signal });
  if (proxy === undefined) return socket;

  const { openTunnel } = await import("./tunnel.ts");
  return openTunnel(socket, proxy, address, signal);
}

const codeOf = (error: Error): string => (error as { code?: string }).code ?? "";

function dialText(endpoint: Endpoint, proxy: HttpProxy | undefined, error: Error): string {
  const target = proxy === undefined ? endpoint.dialAddress : `tcp ${proxy.hostname}:${proxy.port}`;
  const detail =
    error.name === "LookupError"
      ? `dial tcp: ${error.message}`
      : `dial ${target}: ${dialErrorTexts[codeOf(error)] ?? error.message}`;
  return `transport: Error while dialing: ${detail}`;
}

function handshakeText(error: Error): string {
  if (codeOf(error) === "ECONNRESET" || /socket disconnected|socket hang up/.test(error.message))
    return "EOF";
  return certificateErrorOf(error) ?? error.message;
}
