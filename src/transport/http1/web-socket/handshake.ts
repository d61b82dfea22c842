/** The WebSocket opening handshake (RFC 6455, 4.2) and the HTTP request derived from it. */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
// An alias of `ws`. Bun resolves that name to its own module, which accepts only sockets of Bun's HTTP
// server.
import { type WebSocket, WebSocketServer } from "ws-library";
import { plainText } from "../../http/respond.ts";
import {
  CompleteResponse,
  HeaderMap,
  type HttpHeaders,
  type HttpRequestHead,
  PreparedHead,
} from "../../http.ts";
import { reasonOf } from "../head.ts";

const serverOptions = {
  noServer: true,
  clientTracking: false,
  // As in etcd, a text message may hold any bytes.
  skipUTF8Validation: true,
  // Pongs must not pile up for a client that does not read.
  autoPong: false,
  /** How long to wait for the client's reply to a close frame, in milliseconds. */
  closeTimeout: 5_000,
};

/**
 * Completes the handshake on `socket`. A message above `maxPayload` bytes closes the WebSocket with
 * code 1009. Returns undefined if the handshake is invalid or the socket is closed.
 */
export function acceptHandshake(
  { method, headers }: HttpRequestHead,
  socket: Duplex,
  maxPayload: number,
): WebSocket | undefined {
  const fields = {
    upgrade: "websocket",
    "sec-websocket-key": headers.get("sec-websocket-key"),
    "sec-websocket-version": headers.get("sec-websocket-version"),
    // The token is left out, because it need not be a valid name of a subprotocol.
    "sec-websocket-protocol": headers.get("sec-websocket-protocol")?.startsWith("Bearer")
      ? "Bearer"
      : undefined,
  };
  let accepted: WebSocket | undefined;
  new WebSocketServer({ ...serverOptions, maxPayload })
    // With a listener, the library leaves the rejection to the caller.
    .on("wsClientError", () => {})
    .handleUpgrade(
      { method, headers: fields } as unknown as IncomingMessage,
      socket,
      Buffer.alloc(0),
      (webSocket) => {
        accepted = webSocket;
      },
    );
  return accepted;
}

/** Returns etcd's response to an invalid handshake. */
export function rejectHandshake({ method }: HttpRequestHead): CompleteResponse {
  const status = method === "GET" ? 400 : 405;
  const fields = {
    "Content-Type": plainText,
    "Sec-WebSocket-Version": "13",
    "X-Content-Type-Options": "nosniff",
  };
  return new CompleteResponse(new PreparedHead(status, fields), [Buffer.from(`${reasonOf(status)}\n`)]);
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
