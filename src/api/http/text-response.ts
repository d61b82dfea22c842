/** Short text responses and redirects. */
import type { HttpRequest } from "../../transport/http.ts";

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
 * Returns a redirect for a path with repeated slashes, as Go's `ServeMux` does. They typically come from a
 * base URL with a trailing slash. Uses status 307, which preserves the POST method. With `hasGateway`, `/v3`
 * is also redirected to `/v3/`.
 */
export function redirectToCleanPath({ path, url }: HttpRequest, hasGateway: boolean): Response | undefined {
  const isGatewayRoot = hasGateway && path === "/v3";
  if (!isGatewayRoot && !path.includes("//")) return undefined;
  const clean = isGatewayRoot ? "/v3/" : path.replaceAll(/\/{2,}/g, "/");
  return textResponse("", 307, { Location: `${clean}${new URL(url).search}` });
}
