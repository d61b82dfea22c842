/** Outgoing TLS connections that verify the server's certificate as etcd does. */
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { hostForRequest } from "../../lib/request-host.ts";
import { tls } from "../../runtime/lazy-builtins.ts";
import { hostnameError, peerCertificate } from "./certificate-names.ts";
import { withDefaultCas } from "./default-cas.ts";
import { keyExchangeGroups } from "./tls-settings.ts";
import { peerCertificateError } from "./verify-peer-certificate.ts";

/** The event that a `connectVerified` socket emits when ready. Use it instead of "secureConnect". */
export const verified = "verified";

/**
 * Like `connect` from node:tls, but the socket is ready only once it emits `verified`. If the server's
 * certificate is invalid or does not match the host (`servername`, or else `host`), the socket emits an
 * "error" with Go's message instead. `rejectUnauthorized: false` disables verification. Without `ca`, the
 * default CAs apply.
 */
export function connectVerified(given: ConnectionOptions): TLSSocket {
  const options = withDefaultCas(given);
  // Otherwise the runtime would close the connection before the certificate could be verified here.
  const socket = tls().connect({ ...keyExchangeGroups, ...options, rejectUnauthorized: false });
  socket.once("secureConnect", () => {
    const error = options.rejectUnauthorized === false ? undefined : verifyServer(socket, options);
    if (error === undefined) socket.emit(verified);
    else socket.destroy(error);
  });
  return socket;
}

function verifyServer(socket: TLSSocket, options: ConnectionOptions): Error | undefined {
  try {
    const reason = serverCertificateError(socket, options);
    return reason === undefined ? undefined : new Error(reason);
  } catch (cause) {
    // The runtime accepted the certificate in the handshake but cannot parse it.
    return cause as Error;
  }
}

function serverCertificateError(socket: TLSSocket, options: ConnectionOptions): string | undefined {
  const certificate = peerCertificate(socket);
  if (certificate === undefined) return "tls: received empty certificates message";
  // Always check the host name, because some runtimes fall back to the common name.
  const mismatch = hostnameError(
    certificate,
    hostForRequest(options.servername ?? options.host ?? "localhost"),
  );
  if (mismatch !== undefined) return `tls: failed to verify certificate: ${mismatch}`;
  return peerCertificateError(socket, options.ca, "serverAuth");
}
