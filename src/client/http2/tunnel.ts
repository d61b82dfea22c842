/** Reaches an endpoint through an HTTP proxy (RFC 9110, 9.3.6). Errors use the texts of grpc-go. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { isIPv6, type Socket } from "node:net";
import { goQuote } from "../../lib/go-quote.ts";
import type { HttpProxy } from "../../transport/http1/client/proxy.ts";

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
  const headers = { host: authority, ...proxy.headers };
  const call = request({
    method: "CONNECT",
    path: authority,
    headers,
    createConnection: () => socket,
    // Go accepts a bare LF, and the headers of a body must be ignored. No other response follows this one.
    insecureHTTPParser: true,
  });
  call.removeHeader("connection");
  // Destroying the socket below is an error of the request.
  call.on("error", () => {});

  try {
    const [response, , rest] = (await once(call.end(), "connect", { signal })) as [
      IncomingMessage,
      Socket,
      Buffer,
    ];
    const { httpVersion, statusCode = 0, statusMessage } = response;
    if (statusCode < 200 || statusCode > 299) {
      const statusLine = `HTTP/${httpVersion} ${statusCode} ${statusMessage}`;
      throw new Error(`failed to do connect handshake, response: ${goQuote(statusLine.slice(0, 200))}`);
    }

    // These bytes are the server's.
    if (rest.length > 0) socket.unshift(rest);
    return socket;
  } catch (error) {
    socket.destroy();
    signal.throwIfAborted();
    const hasHungUp = (error as NodeJS.ErrnoException).code === "ECONNRESET";
    throw hasHungUp ? new Error("reading server HTTP response: unexpected EOF") : error;
  }
}
