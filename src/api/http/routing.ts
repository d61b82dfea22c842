/** Connects Hono to the transport's requests and responses, which are lighter than the standard ones. */
import { type Context, Hono } from "hono";
import { getPath } from "hono/utils/url";
import type { Peer } from "../../transport/grpc.ts";
import type { FetchHandler, HttpRequest, HttpResponse } from "../../transport/http.ts";
import { httpError, redirectToCleanPath } from "./text-response.ts";

/** Hono without middleware, which would expect a standard `Request` and `Response`. */
export type App = Omit<Hono, "use">;

/** The decoded path, on which Hono routes. */
export function routedPath(request: HttpRequest): string {
  return request.path.includes("%") ? getPath(request as unknown as Request) : request.path;
}

/**
 * Creates an application to serve with `handlerOf`. Its routes can use the method, URL, query and headers of
 * `context.req`. Only those added with `addRoute` can read a body.
 */
export function createApp(): App {
  const app = new Hono({ getPath: (request) => routedPath(request as unknown as HttpRequest) });
  return app.notFound(() => httpError("404 page not found\n", 404));
}

/** Returns the handler that routes requests with `app`, after redirecting unclean paths. */
export function handlerOf(app: App, hasGateway = false): FetchHandler {
  return (request, peer) =>
    redirectToCleanPath(request, hasGateway) ?? app.fetch(request as unknown as Request, peer);
}

/**
 * Routes all methods on `path` to `handler`. Hono calls it synchronously, without a chain of promises, as
 * long as no middleware or other route matches the path.
 */
export function addRoute(app: App, path: string, handler: FetchHandler): void {
  app.all(path, (context: Context) => {
    const response: HttpResponse | Promise<HttpResponse> = handler(
      context.req.raw as unknown as HttpRequest,
      context.env as Peer,
    );
    return response as Response | Promise<Response>;
  });
}
