/** Reaches an endpoint through an HTTP proxy (RFC 9110, 9.3.6). Errors use the texts of grpc-go. */
import { once } from "node:events";
import { isIPv6, type Socket } from "node:net";
import { goQuote } from "../../lib/go-quote.ts";
import type { HttpProxy } from "../../transport/http1/client/proxy.ts";

const headBytesMax = 64 * 1024;

/**
 * Sends CONNECT on `socket`, which is connected to `proxy`, and returns the socket once the tunnel is open.
 * @throws Error if the proxy rejects the request, or the signal's reason. The socket is then destroyed.
 */
export async function openTunnel(
  socket: Socket,
  proxy: HttpProxy,
  { host, port }: { readonly host: string; readonly port: number },
  signal: AbortSignal,
): Promise<Socket> {
  const authority = isIPv6(host) ? `[${host}]:${port}` : `${host}:${port}`;
  const headers = Object.entries({ host: authority, ...proxy.headers }).map(
    ([name, value]) => `${name}: ${value}`,
  );

  try {
    socket.write([`CONNECT ${authority} HTTP/1.1`, ...headers, "", ""].join("\r\n"));
    const statusLine = (await readHead(socket, signal)).split("\r\n")[0]!;
    if (/^HTTP\/1\.[01] 2\d\d\b/.test(statusLine)) return socket;

    throw new Error(`failed to do connect handshake, response: ${goQuote(statusLine.slice(0, 200))}`);
  } catch (error) {
    socket.destroy();
    throw signal.aborted ? signal.reason : error;
  }
}

/** Reads up to the end of the response's head. What follows is the server's, and stays in the socket. */
async function readHead(socket: Socket, signal: AbortSignal): Promise<string> {
  let received = Buffer.alloc(0);
  while (received.length < headBytesMax) {
    await once(socket, "readable", { signal });
    const chunk: Buffer | null = socket.read();
    if (chunk === null) throw new Error("reading server HTTP response: unexpected EOF");

    received = Buffer.concat([received, chunk]);
    const end = received.indexOf("\r\n\r\n");
    if (end < 0) continue;

    const rest = received.subarray(end + 4);
    if (rest.length > 0) socket.unshift(rest);
    return received.toString("latin1", 0, end);
  }
  throw new Error("reading server HTTP response: the header is too large");
}
