/** Accepts or rejects a WebSocket upgrade request. */
import { STATUS_CODES } from "node:http";
import type { Http1Head } from "../http1-head.ts";
import { handshakeErrorStatus } from "./handshake.ts";
import { WebSocketConnection, type WebSocketOptions } from "./web-socket.ts";

type UpgradeRequest = Pick<WebSocketOptions, "incoming" | "socket" | "peer"> &
  Http1Head & { readonly head: Buffer };

/** Resolves to the WebSocket, or to undefined if the upgrade was rejected and the connection closed. */
export async function openWebSocket(
  upgrade: UpgradeRequest,
  service: Omit<WebSocketOptions, keyof UpgradeRequest>,
): Promise<WebSocketConnection | undefined> {
  const { incoming, socket, head, url, headers, peer } = upgrade;
  const request = new Request(url, { headers });
  const rejection = await service.handler.webSockets!.check(request, peer);
  if (socket.destroyed) return undefined;
  if (rejection !== undefined) {
    await rejectUpgrade(upgrade, rejection);
    return undefined;
  }
  const status = handshakeErrorStatus(incoming);
  if (status !== undefined) {
    const headers = {
      "Content-Type": "text/plain; charset=utf-8",
      "Sec-WebSocket-Version": "13",
      "X-Content-Type-Options": "nosniff",
    };
    await rejectUpgrade(upgrade, new Response(`${STATUS_CODES[status]}\n`, { status, headers }));
    return undefined;
  }
  // As in etcd, close the connection if the client sent frames before the handshake response.
  if (head.length > 0) {
    socket.destroy();
    return undefined;
  }
  return new WebSocketConnection({ ...upgrade, ...service });
}

async function rejectUpgrade({ socket }: UpgradeRequest, response: Response): Promise<void> {
  const body = await response.text();
  const { status, headers } = response;
  headers.set("connection", "close");
  headers.set("content-length", String(Buffer.byteLength(body)));
  let text = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`;
  for (const [name, value] of headers) text += `${name}: ${value}\r\n`;
  socket.on("error", () => {});
  socket.resume();
  socket.end(`${text}\r\n${body}`, () => socket.destroy());
}
