/** Fetches an upstream server's metrics over HTTP, or over HTTPS with the proxy's client certificate. */
import type { ConnectionOptions } from "node:tls";
import { requestText } from "../../../../transport/http1/client/request-text.ts";

const timeoutMs = 10_000;

/**
 * Rejects if the server is unreachable, times out, responds with a status other than 200, or sends more than
 * 64 MiB.
 */
export async function fetchServerMetrics(
  endpoint: string,
  tls: ConnectionOptions | undefined,
): Promise<string> {
  const scheme = tls === undefined ? "http" : "https";
  const url = new URL("/metrics", /^https?:\/\//.test(endpoint) ? endpoint : `${scheme}://${endpoint}`);
  const { status, text } = await requestText(url, { tls, timeoutMs });
  if (status !== 200) throw new Error(`upstream metrics request failed with HTTP status ${status}`);
  return text;
}
