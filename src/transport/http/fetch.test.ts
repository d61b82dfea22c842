import assert from "node:assert/strict";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { RawClient, requestFields } from "../testing/raw-client.ts";
import { standardHandler } from "../testing/standard-fetch.ts";
import { TestServer } from "../testing/test-server.ts";

interface TestResponse {
  readonly status: number | undefined;
  readonly headers: Record<string, unknown>;
  readonly body: string;
}

interface TestRequest {
  readonly method?: string;
  readonly path?: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Buffer | undefined;
}

/** Sends one request over HTTP/1.1. */
function http1(port: number, testRequest: TestRequest = {}): Promise<TestResponse> {
  return new Promise((resolve, reject) => {
    const { method = "GET", path = "/", headers = {}, body } = testRequest;
    const options = { port, host: "127.0.0.1", method, path, headers };
    const request = httpRequest(options, (response: IncomingMessage) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("error", reject);
      response.on("end", () => {
        const text = Buffer.concat(chunks).toString();
        resolve({ status: response.statusCode, headers: response.headers, body: text });
      });
    });
    request.on("error", reject);
    request.end(body);
  });
}

/** Sends one request over HTTP/2. */
async function http2(port: number, testRequest: TestRequest = {}): Promise<TestResponse> {
  const { method = "GET", path = "/", headers = {}, body } = testRequest;
  const client = await RawClient.open(port);
  client.windowUpdate(0, 2 ** 30);
  client.settings([[4, 2 ** 30]]);
  client.headers(1, [...requestFields(method, path), ...Object.entries(headers)], body === undefined);
  if (body !== undefined) await client.upload(new Map([[1, Buffer.from(body)]]), true);
  const response = await client.response(1);
  client.destroy();
  return { status: Number(response.status), headers: response.headers, body: response.body.toString() };
}

const handler = standardHandler(async (request, peer) => {
  const url = new URL(request.url);
  switch (url.pathname) {
    case "/echo":
      return new Response(await request.text(), { status: 201, headers: { "x-method": request.method } });
    case "/headers":
      return Response.json({ ...Object.fromEntries(request.headers), url: request.url, peer: peer.secure });
    case "/stream":
      return new Response(
        new ReadableStream<Uint8Array>({
          async start(controller) {
            for (let index = 0; index < 20; index++) {
              controller.enqueue(Buffer.from(`chunk ${index}\n`));
              await new Promise((resolve) => setImmediate(resolve));
            }
            controller.close();
          },
        }),
      );
    case "/large":
      return new Response(Buffer.alloc(5_000_000, "large"));
    case "/empty":
      return new Response(null, { status: 204 });
    case "/throw":
      throw new Error("a bug");
    case "/cookies": {
      const headers = new Headers();
      headers.append("set-cookie", "a=1");
      headers.append("set-cookie", "b=2");
      return new Response("ok", { headers });
    }
    default:
      return new Response("hello\n");
  }
});

for (const [version, send] of [
  ["HTTP/1.1", http1],
  ["HTTP/2", http2],
] as const) {
  describe(`fetch over ${version}`, () => {
    function withServer(
      run: (port: number, server: TestServer) => Promise<void>,
      options = {},
    ): () => Promise<void> {
      return async () => {
        const server = await TestServer.start({ fetch: handler, ...options });
        try {
          await run(server.port, server);
        } finally {
          await server.stop();
        }
      };
    }

    it(
      "responds to GET",
      withServer(async (port) => {
        const result = await send(port);
        assert.deepEqual([result.status, result.body], [200, "hello\n"]);
      }),
    );

    it(
      "responds to HEAD without a body",
      withServer(async (port) => {
        const result = await send(port, { method: "HEAD" });
        assert.deepEqual([result.status, result.body], [200, ""]);
      }),
    );

    it(
      "passes the method, path, query and headers to the handler",
      withServer(async (port) => {
        const result = await send(port, {
          path: "/headers?q=1",
          headers: { "x-a": "b", "content-type": "application/json" },
        });
        const seen = JSON.parse(result.body);
        assert.equal(seen["x-a"], "b");
        assert.equal(seen["content-type"], "application/json");
        assert.match(seen.url, /^http:\/\/(127\.0\.0\.1:\d+|localhost)\/headers\?q=1$/);
        assert.equal(seen.peer, false);
      }),
    );

    it(
      "receives a request body",
      withServer(async (port) => {
        const result = await send(port, { method: "POST", path: "/echo", body: '{"key":"Zm9v"}' });
        assert.deepEqual(
          [result.status, result.body, result.headers["x-method"]],
          [201, '{"key":"Zm9v"}', "POST"],
        );
      }),
    );

    it(
      "transfers large request and response bodies",
      withServer(async (port) => {
        const body = Buffer.alloc(900_000, "body");
        const echoed = await send(port, { method: "PUT", path: "/echo", body });
        assert.equal(echoed.body.length, body.length);
        assert.ok(echoed.body === body.toString());
        assert.equal((await send(port, { path: "/large" })).body.length, 5_000_000);
      }),
    );

    it(
      "streams a response",
      withServer(async (port) => {
        const expected = Array.from({ length: 20 }, (_, index) => `chunk ${index}\n`).join("");
        assert.equal((await send(port, { path: "/stream" })).body, expected);
      }),
    );

    it(
      "sends 204 without a body, and keeps Set-Cookie headers separate",
      withServer(async (port) => {
        const result = await send(port, { path: "/empty" });
        assert.deepEqual([result.status, result.body], [204, ""]);
        const { headers } = await send(port, { path: "/cookies" });
        assert.ok(String(headers["set-cookie"]).includes("b=2"));
      }),
    );

    it(
      "responds with 500 when the handler throws",
      withServer(async (port, server) => {
        assert.equal((await send(port, { path: "/throw" })).status, 500);
        assert.equal(server.internalErrors.length, 1);
        assert.equal((await send(port)).status, 200);
      }),
    );

    it(
      "rejects a request whose Content-Length exceeds the limit",
      withServer(
        async (port) => {
          const headers = { "content-length": "1001" };
          const result = await send(port, {
            method: "POST",
            path: "/echo",
            headers,
            body: Buffer.alloc(1001),
          });
          assert.equal(result.status, 413);
        },
        { fetchLimits: { maxBodyBytes: 1000 } },
      ),
    );
  });
}

describe("fetch over HTTP/2", () => {
  it("resets the stream when a body without Content-Length exceeds the limit", async () => {
    const server = await TestServer.start({ fetch: handler, fetchLimits: { maxBodyBytes: 1000 } });
    const client = await RawClient.open(server.port);
    client.headers(1, requestFields("POST", "/echo"), false);
    client.data(1, Buffer.alloc(1001), false);
    assert.equal(await client.resetCode(1), 11);
    client.destroy();
    await server.stop();
  });

  it("aborts the request when the client disconnects", async () => {
    const signals: AbortSignal[] = [];
    const server = await TestServer.start({
      fetch: (request) => {
        signals.push(request.signal);
        return new Promise(() => {});
      },
    });
    const client = await RawClient.open(server.port);
    client.headers(1, requestFields("GET", "/"), true);
    client.headers(3, requestFields("GET", "/"), true);
    await eventually("the requests", () => signals.length === 2);
    client.reset(1);
    await eventually("the first abort", () => signals[0]!.aborted);
    assert.equal(signals[1]!.aborted, false);
    client.destroy();
    await eventually("the second abort", () => signals[1]!.aborted);
    await server.stop();
  });

  it("applies backpressure while the request body is unread", async () => {
    let read: (() => void) | undefined;
    const server = await TestServer.start({
      connectionLimits: { streamWindowBytes: 65_535 },
      fetch: standardHandler(async (request) => {
        await new Promise<void>((resolve) => {
          read = resolve;
        });
        return new Response(`${(await request.arrayBuffer()).byteLength}`);
      }),
    });
    const client = await RawClient.open(server.port);
    client.headers(1, requestFields("POST", "/"), false);
    for (let count = 0; count < 6; count++) client.data(1, Buffer.alloc(10_000), false);
    await eventually("the request", () => read !== undefined);
    await client.sync();
    assert.equal(
      client.frames.some(({ type, streamId }) => type === 8 && streamId === 1),
      false,
    );
    read!();
    await client.frameOf(8, 1);
    client.data(1, Buffer.alloc(5), true);
    assert.equal((await client.response(1)).body.toString(), "60005");
    client.destroy();
    await server.stop();
  });

  it("releases an unread request body once the response is sent", async () => {
    const server = await TestServer.start({
      fetch: () => new Response("no, thanks"),
      admission: { requestBytes: 200_000 },
    });
    const client = await RawClient.open(server.port);
    for (let id = 1; id < 41; id += 2) {
      client.headers(id, requestFields("POST", "/"), false);
      client.data(id, Buffer.alloc(10_000), false);
      client.data(id, Buffer.alloc(10_000), true);
      assert.equal((await client.response(id)).status, "200");
    }
    client.destroy();
    await server.stop();
  });

  it("joins cookies that arrive in several fields", async () => {
    const server = await TestServer.start({
      fetch: (request) => new Response(request.headers.get("cookie")),
    });
    const client = await RawClient.open(server.port);
    client.headers(1, [...requestFields("GET", "/"), ["cookie", "a=1"], ["cookie", "b=2"]], true);
    assert.equal((await client.response(1)).body.toString(), "a=1; b=2");
    client.destroy();
    await server.stop();
  });

  it("resets the stream when the response body fails", async () => {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const body = writable.getWriter();
    const server = await TestServer.start({ fetch: standardHandler(() => new Response(readable)) });
    const client = await RawClient.open(server.port);
    client.headers(1, requestFields("GET", "/"), true);

    await body.write(Buffer.from("partial"));
    await client.until("the start of the body", () => client.bodyOf(1).length > 0 || undefined);
    await body.abort(new Error("broke"));

    assert.equal(await client.resetCode(1), 2);
    assert.equal(client.bodyOf(1).toString(), "partial");
    assert.equal(server.internalErrors.length, 1);
    client.destroy();
    await server.stop();
  });

  it("responds with 400 to an invalid request target", async () => {
    const server = await TestServer.start({ fetch: handler });
    const client = await RawClient.open(server.port);
    client.headers(1, requestFields("GET", "version"), true);
    assert.equal((await client.response(1)).status, "400");
    client.destroy();
    await server.stop();
  });
});

describe("fetch over HTTP/1.1", () => {
  it("sends a complete response in one packet", async () => {
    const server = await TestServer.start({ fetch: handler });
    const socket = connect(server.port, "127.0.0.1");
    try {
      for (let count = 0; count < 20; count++) {
        const first = new Promise<string>((resolve) => socket.once("data", (chunk) => resolve(`${chunk}`)));
        socket.write("GET /headers HTTP/1.1\r\nHost: a\r\n\r\n");
        assert.match(await first, /^HTTP\/1\.1 200 OK\r\n[^{]*\r\n\{.*\}\r\n0\r\n\r\n$/s);
      }
    } finally {
      socket.destroy();
      await server.stop();
    }
  });

  it("reuses the connection", async () => {
    const server = await TestServer.start({ fetch: handler });
    const socket = connect(server.port, "127.0.0.1");
    let seen = "";
    socket.on("data", (chunk) => {
      seen += chunk;
    });
    for (let count = 0; count < 5; count++) {
      seen = "";
      socket.write(`POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n${count}`);
      await eventually(
        "the response",
        () => seen.includes("\r\n\r\n") && seen.includes(`${count}`, seen.indexOf("\r\n\r\n")),
      );
      assert.match(seen, /^HTTP\/1\.1 201/);
    }
    assert.equal(server.server.counters.connectionsAccepted, 1);
    assert.equal(server.server.counters.openHttp1Connections, 1);
    socket.destroy();
    await eventually("the connection to close", () => server.server.counters.openHttp1Connections === 0);
    await server.stop();
  });

  it("closes the connection when a body without Content-Length exceeds the limit", async () => {
    const server = await TestServer.start({ fetch: handler, fetchLimits: { maxBodyBytes: 1000 } });
    const headers = { "transfer-encoding": "chunked" };
    await assert.rejects(
      http1(server.port, { method: "POST", path: "/echo", headers, body: Buffer.alloc(100_000) }),
    );
    await server.stop();
  });

  it("does not limit the request body once the response has started", async () => {
    const server = await TestServer.start({
      fetch: standardHandler((request) => new Response(request.body)),
      fetchLimits: { maxBodyBytes: 1000 },
    });
    const socket = connect(server.port, "127.0.0.1");
    let received = 0;
    socket.on("data", (chunk) => {
      received += chunk.length;
    });
    socket.write("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n");
    for (let sent = 0; sent < 5_000; sent += 500) {
      socket.write(`1f4\r\n${"x".repeat(500)}\r\n`);
      await eventually("the echo", () => received > sent);
    }
    socket.destroy();
    await server.stop();
  });

  it("accepts large heads, and rejects oversized or malformed ones", async () => {
    const server = await TestServer.start();
    const statusOf = async (text: string) => {
      const socket = connect(server.port, "127.0.0.1");
      socket.write(text);
      const head = await new Promise<Buffer>((resolve) => socket.once("data", resolve));
      socket.destroy();
      return head.toString().slice(9, 12);
    };
    const get = (field: string) => `GET / HTTP/1.1\r\n${field}\r\n\r\n`;
    assert.equal(await statusOf(get(`Host: a\r\nCookie: ${"x".repeat(40_000)}`)), "200");
    assert.equal(await statusOf(get(`Host: a\r\nCookie: ${"x".repeat(90_000)}`)), "431");
    assert.equal(await statusOf(get("Accept: all")), "400");
    assert.equal(await statusOf(get("Host: a\r\nno colon")), "400");
    await server.stop();
  });

  it("aborts the request when the client disconnects", async () => {
    const signals: AbortSignal[] = [];
    const server = await TestServer.start({
      fetch: (request) => {
        signals.push(request.signal);
        return new Promise(() => {});
      },
    });
    const socket = connect(server.port, "127.0.0.1");
    socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await eventually("the request", () => signals.length === 1);
    assert.equal(signals[0]!.aborted, false);
    socket.destroy();
    await eventually("the abort", () => signals[0]!.aborted);
    await server.stop();
  });

  it("silently closes a connection that is not HTTP", async () => {
    const server = await TestServer.start();
    const client = await RawClient.plain(server.port);
    client.send("HELO localhost\r\n\r\n");
    await client.closed();
    assert.equal(client.frames.length, 0);
    await server.stop();
  });

  it("closes a connection with an overlong request line", async () => {
    const server = await TestServer.start();
    const client = await RawClient.plain(server.port);
    client.send(`GET /${"a".repeat(9_000)}`);
    await client.closed();
    await server.stop();
  });

  it("closes the connection that has waited longest for a request at the limit", async () => {
    const server = await TestServer.start({ admission: { connectionsMax: 2 } });
    const closed: string[] = [];
    const open = async (name: string, text: string): Promise<Socket> => {
      const socket = connect(server.port, "127.0.0.1");
      socket.on("close", () => closed.push(name));
      const responded = text.endsWith("\r\n\r\n") && new Promise((resolve) => socket.once("data", resolve));
      const before = server.server.counters.connectionsAccepted;
      socket.write(text);
      await eventually("the connection", () => server.server.counters.connectionsAccepted > before);
      await responded;
      return socket;
    };
    const sockets: Socket[] = [];
    const [complete, partial] = ["GET / HTTP/1.1\r\nHost: a\r\n\r\n", "GET / HTTP/1.1\r\nHost:"];
    for (const name of ["a", "b", "c"]) sockets.push(await open(name, complete));
    await eventually("the first to be closed", () => closed.length === 1);
    for (const name of ["d", "e", "f"]) sockets.push(await open(name, partial));
    await eventually("three more to be closed", () => closed.length === 4);
    assert.deepEqual(closed, ["a", "b", "c", "d"]);
    for (const socket of sockets) socket.destroy();
    await server.stop();
  });
});
