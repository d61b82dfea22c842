/** Fetches an upstream server's metrics over HTTP, or over HTTPS with the proxy's client certificate. */
import { type IncomingMessage, request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import type { ConnectionOptions } from "node:tls";
import { socketLookup } from "../../../../lib/runtime/dns/lookup-host.ts";
import { withDefaultCas } from "../../../../transport/tls/default-cas.ts";

const timeoutMs = 10_000;
const bytesMax = 64 * 1024 * 1024;

/**
 * Rejects if the server is unreachable, times out, responds with a status other than 200, or sends more than
 * 64 MiB.
 */
export function fetchServerMetrics(endpoint: string, tls: ConnectionOptions | undefined): Promise<string> {
  const scheme = tls === undefined ? "http" : "https";
  const url = new URL("/metrics", /^https?:\/\//.test(endpoint) ? endpoint : `${scheme}://${endpoint}`);
  return new Promise((resolve, reject) => {
    const onResponse = (response: IncomingMessage): void => {
      if (response.statusCode !== 200) {
        reject(new Error(`upstream metrics request failed with HTTP status ${response.statusCode}`));
        response.on("error", reject).destroy();
        return;
      }
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > bytesMax) call.destroy(new Error("upstream metrics response is too large"));
      });
      response.on("error", reject);
      response.on("end", () => resolve(Buffer.concat(chunks).toString()));
    };
    const call =
      url.protocol === "https:"
        ? requestHttps(url, { ...withDefaultCas(tls), ...socketLookup, timeout: timeoutMs }, onResponse)
        : requestHttp(url, { ...socketLookup, timeout: timeoutMs }, onResponse);
    call.on("timeout", () => call.destroy(new Error("upstream metrics request timed out")));
    call.on("error", reject);
    call.end();
  });
}
