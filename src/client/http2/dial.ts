/** Opens the socket for a connection. Errors use the texts of Go's dialer. */
import { connect, isIP, type LookupFunction, type Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { dialErrorTexts } from "../../lib/errno-message.ts";
import { IoAwareTimer } from "../../lib/io-aware-timer.ts";
import { certificateErrorOf } from "../../transport/tls/client-error.ts";
import { type Endpoint, usesTls } from "../endpoint.ts";

export interface DialOptions {
  /** TLS options; undefined if the client has none. */
  readonly tls: ConnectionOptions | undefined;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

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
  const lookup = await lookupFor(endpoint);
  const connecting = connect({ ...endpoint.address, ...(lookup && { lookup }) });
  const socket = await waitForSocket(connecting, "connect", options, (error) => dialText(endpoint, error));
  socket.setNoDelay(true);
  if (!isSecure) return socket;
  const { connectVerified, verified } = await import("../../transport/tls/connect-verified.ts");
  const name = endpoint.serverName;
  const secure = connectVerified({
    socket,
    host: name,
    ...(isIP(name) === 0 ? { servername: name } : {}),
    ALPNProtocols: ["h2"],
    ...tls,
  });
  await waitForSocket(
    secure,
    verified,
    options,
    (error) => `transport: authentication handshake failed: ${handshakeText(error)}`,
  );
  return secure;
}

/** Loads the resolver only for host names; most commands connect to an IP address. */
async function lookupFor({ address }: Endpoint): Promise<LookupFunction | undefined> {
  if (!("host" in address) || isIP(address.host) !== 0) return undefined;
  return (await import("../../lib/runtime/lookup-host.ts")).lookupForSocket;
}

function waitForSocket<S extends Socket>(
  socket: S,
  event: string,
  { timeoutMs, signal }: DialOptions,
  formatError: (error: Error) => string,
): Promise<S> {
  return new Promise((resolve, reject) => {
    const timer = new IoAwareTimer(timeoutMs, () => fail(new Error("i/o timeout")));
    const cleanUp = (): void => {
      timer.cancel();
      signal?.removeEventListener("abort", onAbort);
      socket.removeListener("error", fail);
      socket.removeListener("close", onClose);
      socket.removeListener(event, onReady);
    };
    const fail = (error: Error): void => {
      cleanUp();
      socket.destroy();
      reject(new Error(formatError(error), { cause: error }));
    };
    const onClose = (): void => fail(new Error("EOF"));
    const onAbort = (): void => fail(new Error("operation was canceled"));
    const onReady = (): void => {
      cleanUp();
      resolve(socket);
    };
    // An error can follow `event` before the caller has the socket. It is then available as `socket.errored`.
    socket.on("error", () => {});
    socket.once("error", fail);
    socket.once("close", onClose);
    socket.once(event, onReady);
    signal?.addEventListener("abort", onAbort);
    if (signal?.aborted) onAbort();
  });
}

const codeOf = (error: Error): string => (error as { code?: string }).code ?? "";

function dialText(endpoint: Endpoint, error: Error): string {
  const detail =
    error.name === "LookupError"
      ? `dial tcp: ${error.message}`
      : `dial ${endpoint.dialAddress}: ${dialErrorTexts[codeOf(error)] ?? error.message}`;
  return `transport: Error while dialing: ${detail}`;
}

function handshakeText(error: Error): string {
  if (codeOf(error) === "ECONNRESET" || /socket disconnected|socket hang up/.test(error.message))
    return "EOF";
  return certificateErrorOf(error) ?? error.message;
}
