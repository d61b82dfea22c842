import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { it, type TestContext } from "node:test";
import { requestText } from "./request-text.ts";

async function serve(t: TestContext, listener: RequestListener): Promise<URL> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/path`);
}

it("returns the status and the text", async (t) => {
  const url = await serve(t, (request, response) =>
    response.writeHead(404).end(`${request.method} ${request.url} é`),
  );
  assert.deepEqual(await requestText(url, { method: "POST" }), { status: 404, text: "POST /path é" });
});

it("gives up on a server that is silent, before or within its response", async (t) => {
  const listeners: RequestListener[] = [() => {}, (_, response) => response.write("start")];
  for (const listener of listeners) {
    await assert.rejects(
      requestText(await serve(t, listener), { timeoutMs: 100 }),
      /no response from .* within 100 ms/,
    );
  }
});

it("rejects a response above its limit", async (t) => {
  const url = await serve(t, (_, response) => response.end(Buffer.alloc(64 * 1024 * 1024 + 1)));
  await assert.rejects(requestText(url, {}), /too large/);
});
