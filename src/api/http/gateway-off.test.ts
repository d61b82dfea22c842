import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { callHandler } from "../../transport/testing/standard-fetch.ts";
import { createHttpHandler } from "./app.ts";
import { testHttpOptions } from "./testing/test-app.ts";

describe("--enable-grpc-gateway=false", () => {
  const handler = createHttpHandler({
    ...testHttpOptions(new Map()),
    cors: ["*"],
    gateway: false,
    console: true,
  });
  const request = async (path: string, init: RequestInit = {}) =>
    callHandler(handler, new Request(`http://localhost${path}`, init), {
      address: "127.0.0.1:1",
      secure: false,
    });

  it("rejects Connect, gRPC-web and their preflight requests, and names the flag", async () => {
    const types = ["application/json", "application/connect+json", "application/grpc-web+proto"];
    for (const method of ["POST", "GET", "OPTIONS"]) {
      for (const type of types) {
        const response = await request("/etcdserverpb.KV/Range", {
          method,
          headers: { "content-type": type },
        });
        assert.equal(response.status, 404);
        assert.equal(response.headers.get("access-control-allow-origin"), null);
        assert.match(await response.text(), /--enable-grpc-gateway=false/);
      }
    }
  });

  it("serves neither JSON nor WebSockets", async () => {
    assert.equal((await request("/v3/kv/range", { method: "POST", body: "{}" })).status, 404);
    assert.equal(handler.webSockets, undefined);
  });

  it("replaces the console with an explanation", async () => {
    assert.match(
      await (await request("/console")).text(),
      /console is unavailable.*--enable-grpc-gateway=false/s,
    );
  });
});
