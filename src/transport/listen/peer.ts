import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { Peer } from "../grpc.ts";

/** Describes the remote end of a plaintext TCP or unix socket. */
export function plainPeer(socket: Socket, unixPath: string | undefined): Peer {
  return { address: unixPath ?? addressOf(socket), secure: false };
}

/**
 * Like `plainPeer`, for a TLS socket. Includes the client certificate's common name if `usesCommonName` is
 * set, which requires a verified certificate.
 */
export function securePeer(socket: TLSSocket, unixPath: string | undefined, usesCommonName: boolean): Peer {
  const certificateCommonName = usesCommonName ? commonNameOf(socket) : undefined;
  return {
    address: unixPath ?? addressOf(socket),
    secure: true,
    certificateCommonName,
    socket: certificateCommonName === undefined ? undefined : socket,
  };
}

/**
 * As in Go, returns the last common name if there are several, and an empty string if there is none.
 * Undefined without a certificate.
 */
function commonNameOf(socket: TLSSocket): string | undefined {
  const certificate = socket.getPeerCertificate();
  if (certificate?.raw === undefined) return undefined;
  const name: string | string[] | undefined = certificate.subject?.CN;
  return (Array.isArray(name) ? name.at(-1) : name) ?? "";
}

/**
 * Returns `ip:port`, with IPv6 addresses in brackets. An IPv4 client of a dual-stack socket is formatted as
 * IPv4.
 */
export function addressOf(socket: Socket): string {
  const address = (socket.remoteAddress ?? "").replace(/^::ffff:(?=\d+\.)/, "");
  return address.includes(":") ? `[${address}]:${socket.remotePort}` : `${address}:${socket.remotePort}`;
}
