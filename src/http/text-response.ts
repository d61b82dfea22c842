/** Short text responses and redirects. */
import type { MiddlewareHandler } from "hono";

/**
 * Creates a short text response with explicit headers. Without Content-Length it would use chunked encoding,
 * which HTTP/1.0 probes cannot read, and not every runtime sets a Content-Type for text.
 */
export function textResponse(
  text: string,
  status = 200,
  extraHeaders: Readonly<Record<string, string>> = {},
): Response {
  const bytes = new TextEncoder().encode(text);
  const headers = { "Content-Type": plainText, "Content-Length": String(bytes.length), ...extraHeaders };
  return new Response(bytes, { status, headers });
}

const plainText = "text/plain; charset=utf-8";

/** Creates a text response with the headers of Go's `http.Error`. */
export const httpError = (
  text: string,
  status: number,
  extraHeaders: Readonly<Record<string, string>> = {},
): Response => textResponse(text, status, { ...extraHeaders, "X-Content-Type-Options": "nosniff" });

/**
 * Redirects paths with repeated slashes, as Go's `ServeMux` does. They typically come from a base URL with a trailing slash.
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
