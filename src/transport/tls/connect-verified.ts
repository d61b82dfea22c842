/** Connections to servers whose certificates are judged as etcd judges them. */
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { hostForRequest } from "../../lib/request-host.ts";
import { shownCertificate, whyNotFor } from "./certificate-names.ts";
import { whyNotVerified } from "./verify-shown.ts";

/** What the socket of `connectVerified` emits in place of "secureConnect". */
export const verified = "verified";

/**
 * As `connect` of node:tls, but the socket is ready with the event `verified`. If the server's certificate is not good, or not
 * for the host (`servername`, or else `host`), an "error" in Go's words comes instead. With `rejectUnauthorized: false`
 * all certificates are good.
 */
export function connectVerified(options: ConnectionOptions): TLSSocket {
  // The runtime would end the connection before anybody can look closer.
  const socket = connect({ ...options, rejectUnauthorized: false });
  socket.once("secureConnect", () => {
    const fault = options.rejectUnauthorized === false ? undefined : faultOf(socket, options);
    if (fault === undefined) socket.emit(verified);
    else socket.destroy(fault);
  });
  return socket;
}

function faultOf(socket: TLSSocket, options: ConnectionOptions): Error | undefined {
  try {
    const reason = whyNotServer(socket, options);
    return reason === undefined ? undefined : new Error(reason);
  } catch (cause) {
    // A certificate that the runtime took and its own parser does not.
    return cause as Error;
  }
}

function whyNotServer(socket: TLSSocket, options: ConnectionOptions): string | undefined {
  const certificate = shownCertificate(socket);
  if (certificate === undefined) return "tls: received empty certificates message";
  // Whatever the runtime says: some take a common name for a host's.
  const misnamed = whyNotFor(certificate, hostForRequest(options.servername ?? options.host ?? "localhost"));
  if (misnamed !== undefined) return `tls: failed to verify certificate: ${misnamed}`;
  return whyNotVerified(socket, options.ca, "serverAuth");
}
