/** The WebSocket opening handshake (RFC 6455, 4.2) and the HTTP request derived from it. */
import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";

/** Appended to the client's key (RFC 6455, 1.3). */
const keySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/**
 * Returns the HTTP status with which to reject an invalid handshake, or undefined if the handshake is valid.
 */
export function handshakeErrorStatus({ method, headers }: IncomingMessage): 400 | 405 | undefined {
  if (method !== "GET") return 405;
  const versions = String(headers["sec-websocket-version"] ?? "").split(",");
  if (!versions.some((version) => version.trim() === "13")) return 400;
  const key = headers["sec-websocket-key"] ?? "";
  return /^[A-Za-z0-9+/]{22}==$/.test(key) ? undefined : 400;
}

/** Returns the 101 response to a valid handshake. */
export function handshakeResponse({ headers }: IncomingMessage): string {
  const accept = createHash("sha1").update(`${headers["sec-websocket-key"]}${keySuffix}`).digest("base64");
  const protocolHeader = headers["sec-websocket-protocol"]?.startsWith("Bearer")
    ? "Sec-WebSocket-Protocol: Bearer\r\n"
    : "";
  return (
    "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
    `Sec-WebSocket-Accept: ${accept}\r\n${protocolHeader}\r\n`
  );
}

/**
 * Returns the headers of the request that a WebSocket carries. Browsers cannot set `Authorization` on a
 * WebSocket, so the auth token arrives as the subprotocol list "Bearer, TOKEN" or as a cookie named `token`.
 */
export function requestHeaders({ headers }: IncomingMessage): Headers {
  const result = new Headers();
  const protocol = headers["sec-websocket-protocol"];
  if (protocol !== undefined && protocol !== "") {
    const at = protocol.indexOf("Bearer,");
    result.set("authorization", at < 0 ? "" : `Bearer ${protocol.slice(at + "Bearer,".length).trim()}`);
  }
  for (const name of ["host", "origin", "referer"] as const) {
    const value = headers[name];
    if (typeof value === "string") result.set(name, value);
  }
  const cookie = /(?:^|;)\s*token=("?)([^;"\s]*)\1\s*(?:;|$)/.exec(headers.cookie ?? "");
  if (cookie) result.set("authorization", `Bearer ${cookie[2]}`);
  return result;
}
