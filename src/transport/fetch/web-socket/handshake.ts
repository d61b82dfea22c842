/** The WebSocket opening handshake (RFC 6455, 4.2) and the HTTP request derived from it. */
import { createHash } from "node:crypto";
import {
  CompleteResponse,
  HeaderMap,
  type HttpHeaders,
  type HttpRequestHead,
  PreparedHead,
} from "../../http.ts";
import { reasonOf } from "../../http1/head.ts";
import { plainText } from "../respond.ts";

/** Appended to the client's key (RFC 6455, 1.3). */
const keySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/** Returns the response with which to reject an invalid handshake, or undefined if the handshake is valid. */
export function rejectHandshake(request: HttpRequestHead): CompleteResponse | undefined {
  const status = handshakeErrorStatus(request);
  if (status === undefined) return undefined;
  const fields = {
    "Content-Type": plainText,
    "Sec-WebSocket-Version": "13",
    "X-Content-Type-Options": "nosniff",
  };
  return new CompleteResponse(new PreparedHead(status, fields), [Buffer.from(`${reasonOf(status)}\n`)]);
}

function handshakeErrorStatus({ method, headers }: HttpRequestHead): 400 | 405 | undefined {
  if (method !== "GET") return 405;
  const versions = (headers.get("sec-websocket-version") ?? "").split(",");
  if (!versions.some((version) => version.trim() === "13")) return 400;
  const key = headers.get("sec-websocket-key") ?? "";
  return /^[A-Za-z0-9+/]{22}==$/.test(key) ? undefined : 400;
}

/** Returns the 101 response to a valid handshake. */
export function handshakeResponse({ headers }: HttpRequestHead): string {
  const accept = createHash("sha1")
    .update(`${headers.get("sec-websocket-key")}${keySuffix}`)
    .digest("base64");
  const protocolHeader = headers.get("sec-websocket-protocol")?.startsWith("Bearer")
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
export function requestHeaders({ headers }: HttpRequestHead, acceptsCookie: boolean): HttpHeaders {
  const result = new HeaderMap();
  const protocol = headers.get("sec-websocket-protocol");
  if (protocol !== undefined && protocol !== "") {
    const at = protocol.indexOf("Bearer,");
    result.set(
      "authorization",
      at < 0 ? "" : `Bearer ${protocol.slice(at + "Bearer,".length).trim()}`.trim(),
    );
  }
  for (const name of ["host", "origin", "referer"] as const) {
    const value = headers.get(name);
    if (value !== undefined) result.set(name, value);
  }
  const cookie = /(?:^|;)\s*token=("?)([^;"\s]*)\1\s*(?:;|$)/.exec(headers.get("cookie") ?? "");
  if (cookie && acceptsCookie) result.set("authorization", `Bearer ${cookie[2]}`.trim());
  return result;
}
