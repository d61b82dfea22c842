/**
 * Opens a socket to PostgreSQL and negotiates TLS. `pg` could do both, but it would resolve names and verify
 * certificates differently on each runtime, and its errors do not distinguish a rejected certificate from an
 * outage.
 */

import { createPrivateKey } from "node:crypto";
import { once } from "node:events";
import { connect, isIP, type Socket } from "node:net";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import type { PostgresHost, PostgresUrl } from "../../../config/shared-log-url.ts";
import { errnoMessage } from "../../../lib/errno-message.ts";
import { readPem } from "../../../runtime/files/read-user-file.ts";
import { connectVerified, verified } from "../../../transport/tls/connect-verified.ts";
import { peerCertificateError } from "../../../transport/tls/verify-peer-certificate.ts";
import { permanent, transient } from "./failures.ts";

export interface Endpoint extends PostgresHost {
  /** One of the host's IP addresses. Undefined for a Unix socket. */
  readonly address: string | undefined;
}

/** The protocol's SSLRequest message: its length and the code 80877103. */
const sslRequest = Uint8Array.of(0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f);
/**
 * The probes that follow are the runtime's own, not those of `enableKeepAlive`. On Bun and Node, they detect
 * a dead host two minutes sooner, and the member then connects again.
 */
const keepAliveDelayMs = 15_000;

/**
 * Reads a file that the setting `name` refers to.
 * @throws LogStoreError, permanent.
 */
export function readSettingFile(
  name: string,
  path: string,
  read: (path: string) => Promise<string> = readPem,
): Promise<string> {
  return read(path).catch((cause) => {
    throw permanent(`cannot read ${name} ${path}: ${errnoMessage(cause)}`);
  });
}

/**
 * Returns a socket that is ready for the startup message. The certificate files are read each time, so they
 * can be rotated.
 */
export async function dial(url: PostgresUrl, endpoint: Endpoint, signal: AbortSignal): Promise<Socket> {
  const { host, port, address } = endpoint;
  const tls = address === undefined || url.sslMode === "disable" ? undefined : await tlsOptions(url, host);
  signal.throwIfAborted();
  const socket = address === undefined ? connect(`${host}/.s.PGSQL.${port}`) : connect(port, address);
  // An error between two waits is followed by "close", which the next wait notices.
  socket.on("error", () => {});
  try {
    await nextEvent(socket, "connect", signal);
    if (address !== undefined) socket.setNoDelay(true).setKeepAlive(true, keepAliveDelayMs);
    if (tls === undefined) return socket;
    await requestTls(socket, signal);
    return await handshake(url, { ...tls, socket }, signal);
  } catch (cause) {
    socket.destroy();
    throw cause;
  }
}

async function tlsOptions(url: PostgresUrl, host: string): Promise<ConnectionOptions> {
  return {
    host,
    ...(isIP(host) === 0 && { servername: host.replace(/\.$/, "") }),
    rejectUnauthorized: url.sslMode === "verify-full",
    ...(url.caFile !== "" && { ca: await readSettingFile("sslrootcert", url.caFile) }),
    ...(url.certFile !== "" && {
      cert: await readSettingFile("sslcert", url.certFile),
      key: await readSettingFile("sslkey", url.keyFile),
    }),
  };
}

async function requestTls(socket: Socket, signal: AbortSignal): Promise<void> {
  socket.write(sslRequest);
  const response = String(await nextEvent(socket, "data", signal));
  // Bytes after the "S" would have bypassed TLS.
  if (response === "S") return;
  if (response.startsWith("E")) throw transient("the server cannot accept a connection now");
  throw permanent(
    response === "N"
      ? "the server does not support TLS; enable it there, or add sslmode=disable to --shared-log"
      : "the server does not speak PostgreSQL's protocol; check the port",
  );
}

async function handshake(url: PostgresUrl, options: ConnectionOptions, signal: AbortSignal): Promise<Socket> {
  let socket: TLSSocket;
  try {
    // Deno would silently connect without the certificate.
    if (options.key !== undefined) createPrivateKey(options.key as string);
    socket = connectVerified(options);
  } catch (cause) {
    throw permanent(`cannot use sslrootcert, sslcert or sslkey: ${(cause as Error).message}`);
  }
  let isVerifying = false;
  socket.on("error", () => {});
  socket.prependOnceListener("secureConnect", () => {
    isVerifying = true;
  });
  try {
    await nextEvent(socket, verified, signal);
    const problem = url.sslMode === "verify-ca" && peerCertificateError(socket, options.ca, "serverAuth");
    if (problem) throw new Error(problem);
    return socket;
  } catch (cause) {
    socket.destroy();
    if (!isVerifying || signal.aborted) throw cause;
    throw permanent(
      `${(cause as Error).message}; check the host name, and set sslrootcert to the server's CA`,
    );
  }
}

/**
 * Resolves to the event's argument. Rejects on an error, when the socket closes, and when `signal` is
 * aborted.
 */
async function nextEvent(socket: Socket, event: string, signal: AbortSignal): Promise<unknown> {
  const closed = Promise.withResolvers<never>();
  const onClose = () => closed.reject(transient("the server closed the connection"));
  socket.once("close", onClose);
  try {
    return (await Promise.race([once(socket, event, { signal }), closed.promise]))[0];
  } finally {
    socket.off("close", onClose);
  }
}
