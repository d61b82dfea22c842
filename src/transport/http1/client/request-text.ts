/** One HTTP request whose response is read whole. `fetch` would use HTTP_PROXY on some runtimes. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { ConnectionOptions } from "node:tls";
import { socketLookup } from "../../../runtime/dns/lookup-host.ts";
import { withDefaultCas } from "../../tls/default-cas.ts";

const bytesMax = 64 * 1024 * 1024;

export interface TextRequest {
  /** Default: GET. */
  readonly method?: string;
  /** Applies to an https URL. */
  readonly tls?: ConnectionOptions | undefined;
  /** For the entire exchange. Default: no limit. */
  readonly timeoutMs?: number;
}

export interface TextResponse {
  readonly status: number;
  readonly text: string;
}

/** Rejects if the server is unreachable, exceeds the timeout, or sends more than 64 MiB. */
export async function requestText(url: URL, { method, tls, timeoutMs }: TextRequest): Promise<TextResponse> {
  const isSecure = url.protocol === "https:";
  const { request } = isSecure ? await import("node:https") : await import("node:http");
  const signal = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs);
  const call = request(url, {
    ...(isSecure && withDefaultCas(tls)),
    ...socketLookup,
    method,
    signal,
    agent: false,
  });
  // After the head, the response reports the same errors.
  call.on("error", () => {});

  try {
    const [response] = (await once(call.end(), "response")) as [IncomingMessage];
    return { status: response.statusCode!, text: await readText(response) };
  } catch (error) {
    throw signal?.aborted ? new Error(`no response from ${url.host} within ${timeoutMs} ms`) : error;
  }
}

async function readText(response: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > bytesMax) throw new Error("the response is too large");
  }
  return Buffer.concat(chunks).toString();
}
