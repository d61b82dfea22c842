/**
 * A minimal HTTP/1.1 client with one connection per request. A pooled client would reuse connections to a
 * killed server.
 */
import { connect } from "node:net";

export interface HttpResponse {
  readonly status: number;
  readonly headers: string;
  readonly body: string;
}

export const httpGet = (port: number, path: string, timeoutMs = 30_000): Promise<HttpResponse> =>
  request(port, `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nConnection: close\r\n\r\n`, timeoutMs);

/** Posts a JSON text, for example to the gateway's `/v3/kv/put`. */
export function httpPost(
  port: number,
  path: string,
  text: string,
  timeoutMs = 30_000,
  headers: readonly string[] = [],
): Promise<HttpResponse> {
  const head = [
    `POST ${path} HTTP/1.1`,
    `Host: 127.0.0.1:${port}`,
    "Content-Type: application/json",
    `Content-Length: ${Buffer.byteLength(text)}`,
    "Connection: close",
    ...headers,
  ];
  return request(port, `${head.join("\r\n")}\r\n\r\n${text}`, timeoutMs);
}

/**
 * Posts JSON to the gateway and returns the parsed response.
 * @throws Error if the status is not 200.
 */
export async function postJson<T = Record<string, unknown>>(
  port: number,
  path: string,
  body: unknown,
  headers: readonly string[] = [],
): Promise<T> {
  const response = await httpPost(port, path, JSON.stringify(body), undefined, headers);
  if (response.status !== 200) throw new Error(`${path} returned ${response.status}: ${response.body}`);
  return JSON.parse(response.body) as T;
}

function request(port: number, text: string, timeoutMs: number): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: "127.0.0.1" });
    const chunks: Buffer[] = [];
    socket.setTimeout(timeoutMs, () => socket.destroy(new Error(`no response within ${timeoutMs} ms`)));
    socket.on("connect", () => socket.write(text));
    socket.on("data", (chunk: Buffer) => chunks.push(chunk));
    socket.on("error", reject);
    socket.on("close", () => {
      try {
        resolve(parse(Buffer.concat(chunks).toString()));
      } catch (error) {
        reject(error);
      }
    });
  });
}

function parse(text: string): HttpResponse {
  const end = text.indexOf("\r\n\r\n");
  const status = Number(/^HTTP\/1\.[01] (\d{3})/.exec(text)?.[1]);
  if (end < 0 || Number.isNaN(status)) throw new Error("connection closed without a response");
  const headers = text.slice(0, end);
  const rest = text.slice(end + 4);
  const chunked = /^transfer-encoding:\s*chunked/im.test(headers);
  return { status, headers, body: chunked ? dechunk(rest) : rest };
}

/**
 * Decodes a chunked body. Chunk sizes count bytes, which equal characters here because the responses are
 * ASCII.
 */
function dechunk(text: string): string {
  let body = "";
  let at = 0;
  for (;;) {
    const lineEnd = text.indexOf("\r\n", at);
    const size = Number.parseInt(text.slice(at, lineEnd), 16);
    if (lineEnd < 0 || Number.isNaN(size)) throw new Error("malformed chunked response");
    if (size === 0) return body;
    body += text.slice(lineEnd + 2, lineEnd + 2 + size);
    at = lineEnd + 2 + size + 2;
  }
}
