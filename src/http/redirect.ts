/**
 * Redirects paths with repeated slashes, as Go's `ServeMux` does. They typically come from a base URL with a
 * trailing slash.
 */
import type { MiddlewareHandler } from "hono";
import { textResponse } from "./text-response.ts";

/**
 * Uses status 307, which preserves the POST method. With `hasGateway`, `/v3` is also redirected to `/v3/`.
 */
export function redirectToCleanPath(hasGateway: boolean): MiddlewareHandler {
  return async (context, next) => {
    const { pathname, search } = new URL(context.req.url);
    const clean = hasGateway && pathname === "/v3" ? "/v3/" : pathname.replaceAll(/\/{2,}/g, "/");
    if (clean === pathname) return next();
    return textResponse("", 307, { Location: `${clean}${search}` });
  };
}
