/**
 * Converts between the transport's requests and responses and the standard ones, which tests find easier to
 * use.
 */

import type { Peer } from "../grpc.ts";
import { BodyQueue } from "../http/body-queue.ts";
import { IncomingRequest } from "../http/incoming-request.ts";
import { CompleteResponse, type FetchHandler, HeaderMap } from "../http.ts";

/** Converts a request without a socket. Its body is read on demand. */
export function incomingOf(request: Request): IncomingRequest {
  const reader = request.body?.getReader();
  const body: BodyQueue = new BodyQueue({
    onBodyRemoved() {},
    onBodyStarved() {
      reader?.read().then(
        ({ value }) => (value === undefined ? body.end() : body.isOpen && body.push(value)),
        () => body.fail("client disconnected"),
      );
    },
  });
  if (reader === undefined) body.end();
  else reader.closed.catch(() => body.fail("client disconnected"));
  const { method, url, signal } = request;
  const head = { method, url, path: new URL(url).pathname, headers: new HeaderMap(request.headers) };
  const incoming = new IncomingRequest(head, body);
  signal.addEventListener("abort", () => incoming.abort());
  return incoming;
}

/** Calls `handler` without a socket. `body` replaces an absent body of `request`, and has already arrived. */
export async function callHandler(
  handler: FetchHandler,
  request: Request,
  peer: Peer,
  body?: Uint8Array,
): Promise<Response> {
  const incoming = incomingOf(request);
  if (body !== undefined) incoming.body.push(body);
  const response = await handler(incoming, peer);
  return response instanceof CompleteResponse
    ? new Response(Buffer.concat(response.parts), response)
    : response;
}

/** Adapts a handler that is written for the standard `Request`. */
export function standardHandler(
  handler: (request: Request, peer: Peer) => Response | Promise<Response>,
): FetchHandler {
  return ({ method, url, headers, body, signal }, peer) => {
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>) => {
      const chunk = await body.read();
      if (chunk === undefined) controller.close();
      else controller.enqueue(chunk);
    };
    const hasBody = method !== "GET" && method !== "HEAD";
    const stream = hasBody ? new ReadableStream({ pull }, { highWaterMark: 0 }) : null;
    const init = { method, headers: [...headers], signal, body: stream, duplex: "half" };
    return handler(new Request(url, init as RequestInit), peer);
  };
}
