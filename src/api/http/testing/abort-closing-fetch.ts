/**
 * A `fetch` that closes its connection when the request is aborted. Deno's `fetch` sometimes keeps it open,
 * so the server cannot detect the abort.
 */
import { request } from "node:http";
import { Readable } from "node:stream";

export const abortClosingFetch: typeof fetch = async (input, init) => {
  const { url, method, headers, body, signal } = new Request(input, init);
  const bytes = body === null ? undefined : new Uint8Array(await new Response(body).arrayBuffer());
  return new Promise<Response>((resolve, reject) => {
    const options = { method, headers: Object.fromEntries(headers), agent: false as const };
    const call = request(url, options, (response) => {
      const stream = Readable.toWeb(response) as ReadableStream<Uint8Array>;
      const responseHeaders = Object.entries(response.headers).map(([name, value]): [string, string] => [
        name,
        String(value),
      ]);
      resolve(new Response(stream, { status: response.statusCode ?? 500, headers: responseHeaders }));
    });
    call.on("error", reject);
    signal.addEventListener("abort", () => call.destroy());
    call.end(bytes);
  });
};
