/**
 * The responses of `Etcd.fetch` to a request that no handler has completed. They are apart from
 * standard-exchange.ts, because a guest of an embedded store needs them without the server.
 */

/** Clients of gRPC-web and Connect derive Unavailable from this status. */
export const unavailableResponse = (message: string): Response =>
  new Response(`${message}\n`, { status: 503 });

/** The response to a request whose signal has aborted. */
export const canceledResponse = (): Response => new Response(null, { status: 499 });
