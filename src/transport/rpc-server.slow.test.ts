import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { freePort } from "../../test/framework/ports.ts";
import { errors } from "../codec/errors/table.ts";
import { eventually } from "../lib/testing/eventually.ts";
import type { GrpcCall, GrpcHandler } from "./grpc.ts";
import { ErrorCode, maxStreamId } from "./http2/protocol.ts";
import { grpcMessages, RawClient } from "./testing/raw-client.ts";
import { TestServer, testRoutes } from "./testing/test-server.ts";
import { unaryPath } from "./testing/with-client.ts";

it("ends an HTTP/1.1 connection after the response during which it was drained", async () => {
  const server = await TestServer.start({
    fetch: (request, peer) => {
      if (request.path === "/drain") peer.drain?.(0);
      return new Response("ok");
    },
  });
  const client = connect(server.port, "127.0.0.1");
  const closes = async (path: string) => {
    client.write(`GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`);
    let text = "";
    while (!text.includes("ok")) text += (await once(client, "data"))[0];
    return /^connection: close/im.test(text);
  };
  assert.deepEqual([await closes("/"), await closes("/drain")], [false, true]);
  client.destroy();
  await server.stop();
});

describe("a refused call", () => {
  /** Opens streams 1, 3 and 5. `refuse` returns the last stream ID of each GOAWAY before the reset. */
  async function setUp(t: TestContext) {
    const calls: GrpcCall[] = [];
    const held: GrpcHandler = { kind: "single", onRequest: (call) => void calls.push(call) };
    const server = await TestServer.start({ routes: new Map([["/test.Echo/Held", held]]) });
    t.after(() => server.stop());

    const client = await RawClient.open(server.port);
    for (const id of [1, 3, 5]) client.unary(id, "/test.Echo/Held", Buffer.alloc(0));
    await eventually("the calls", () => calls.length === 3);

    const drain = () => calls[0]!.peer.drain!(0);
    const refuse = async (id: number) => {
      calls[(id - 1) / 2]!.fail(errors.noConnection());
      assert.equal(await client.resetCode(id), ErrorCode.refusedStream);

      const before = client.frames.slice(0, client.frames.indexOf(await client.frameOf(3, id)));
      return before.filter(({ type }) => type === 7).map(({ payload }) => payload.readUInt32BE(0));
    };
    return { client, drain, refuse };
  }

  it("does not end an open connection", async (t) => {
    const { refuse } = await setUp(t);
    assert.deepEqual(await refuse(5), []);
  });

  it("is excluded by a GOAWAY on a connection that is ending, which then serves no later call", async (t) => {
    const { client, drain, refuse } = await setUp(t);
    drain();
    assert.deepEqual(await refuse(5), [maxStreamId, 3]);

    client.unary(7, "/test.Echo/Held", Buffer.alloc(0));
    assert.equal(await client.resetCode(7), ErrorCode.refusedStream);

    await refuse(3);
    assert.deepEqual(await refuse(1), [maxStreamId, 3, 1, 0]);
    await client.closed();
  });

  it("is not excluded if the client would then repeat a later call too", async (t) => {
    const { drain, refuse } = await setUp(t);
    drain();
    const named = await refuse(3);
    assert.ok(Math.min(...named) >= 5, `GOAWAY has named ${named}`);
  });
});

describe("shutdown", () => {
  it("sends GOAWAY, completes calls in progress, and serves requests that were already in flight", async () => {
    const calls: GrpcCall[] = [];
    const held: GrpcHandler = { kind: "single", onRequest: (call) => void calls.push(call) };
    const server = await TestServer.start({ routes: new Map([...testRoutes, ["/test.Echo/Held", held]]) });
    const client = await RawClient.open(server.port);
    const idle = await RawClient.open(server.port);
    await idle.sync();
    client.unary(1, "/test.Echo/Held", Buffer.alloc(0));
    await eventually("the call", () => calls.length === 1);
    const stopped = server.server.shutdown(3_000);
    assert.equal((await client.goaway()).lastStreamId, maxStreamId);
    const ping = await client.until("a ping", () =>
      client.frames.find(({ type, flags }) => type === 6 && flags === 0),
    );
    // Simulate a request sent before the client read the GOAWAY.
    client.unary(3, unaryPath, Buffer.from("late"));
    assert.deepEqual(grpcMessages((await client.response(3)).body), [Buffer.from("late")]);
    client.frame(6, 1, 0, ping.payload);
    const last = await client.until(
      "the second GOAWAY",
      () => client.frames.filter(({ type }) => type === 7)[1],
    );
    assert.equal(last.payload.readUInt32BE(0), 3);
    client.unary(5, unaryPath, Buffer.from("too late"));
    assert.equal(await client.resetCode(5), 7);
    calls[0]!.respond(Buffer.from("done"));
    assert.deepEqual(grpcMessages((await client.response(1)).body), [Buffer.from("done")]);
    await client.closed();
    await idle.closed();
    await stopped;
    assert.equal(server.server.counters.openHttp2Connections, 0);
    await assert.rejects(RawClient.plain(server.port));
  });

  it("completes an in-flight HTTP/1.1 response and closes idle connections", async () => {
    let finish: (() => void) | undefined;
    const server = await TestServer.start({
      fetch: async () => {
        await new Promise<void>((resolve) => {
          finish = resolve;
        });
        return new Response("finished");
      },
    });
    const idle = connect(server.port, "127.0.0.1");
    idle.write("GET / HTTP/1.1\r\n");
    const busy = connect(server.port, "127.0.0.1");
    let seen = "";
    busy.on("data", (chunk) => {
      seen += chunk;
    });
    busy.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await eventually("both", () => finish !== undefined && server.server.counters.openHttp1Connections === 2);
    const stopped = server.server.shutdown(3_000);
    await new Promise((resolve) => idle.on("close", resolve));
    const isClosed = once(busy, "close");
    finish!();
    await stopped;
    // The server's socket closes before the client has read the response.
    await isClosed;
    assert.match(seen, /^HTTP\/1\.1 200.*connection: close\r\n.*finished/is);
  });

  it("serves an HTTP/1.1 request sent on an idle connection just after shutdown starts", async () => {
    const server = await TestServer.start();
    const client = connect(server.port, "127.0.0.1");
    const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    client.write(request);
    assert.doesNotMatch(`${(await once(client, "data"))[0]}`, /connection: close/i);
    const stopped = server.server.shutdown(3_000);
    let seen = "";
    client.on("data", (chunk) => {
      seen += chunk;
    });
    client.write(request);
    await once(client, "close");
    assert.match(seen, /^HTTP\/1\.1 200.*connection: close\r\n/is);
    await stopped;
  });

  it("stops waiting after the grace period", async () => {
    const server = await TestServer.start();
    const client = await RawClient.open(server.port);
    client.unary(1, "/test.Echo/Hang", Buffer.alloc(0));
    await client.sync();
    let isStopped = false;
    const stopped = server.server.shutdown(50).then(() => {
      isStopped = true;
    });
    await eventually("shutdown to complete", () => isStopped);
    await stopped;
    await client.closed();
  });

  it("closes connections whose protocol is still unknown", async () => {
    const server = await TestServer.start();
    const client = await RawClient.plain(server.port);
    client.send("P");
    await server.stop();
    await client.closed();
  });
});

describe("listening", () => {
  it("rejects with the system error if a port is in use, and releases the other ports", async () => {
    const taken = createServer();
    await new Promise<void>((resolve) => taken.listen(0, "127.0.0.1", resolve));
    const { port } = taken.address() as { port: number };
    const server = await TestServer.start();
    const free = await freePort();
    await assert.rejects(
      server.server.listenAll([`http://127.0.0.1:${free}`, `http://127.0.0.1:${port}`]),
      (cause) => (cause as { code?: string }).code === "EADDRINUSE",
    );
    await assert.rejects(RawClient.plain(free));
    taken.close();
    await server.stop();
  });

  it("replaces a stale unix socket, but not a regular file", async () => {
    const dir = mkdtempSync(join(tmpdir(), "listen-"));
    try {
      const path = join(dir, "socket");
      const server = await TestServer.start();
      const stale = await server.server.listen(`unix://${path}`);
      assert.equal(stale.port, undefined);
      assert.ok(existsSync(path));
      // A second server takes over the path, as it would after a crash.
      const second = await TestServer.start();
      await second.server.listen(`unix://${path}`);
      await second.stop();
      await server.stop();
      writeFileSync(path, "not a socket");
      const third = await TestServer.start();
      await assert.rejects(third.server.listen(`unix://${path}`));
      await third.stop();
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  });

  it("serves IPv4 clients on the dual-stack wildcard address", async () => {
    const server = await TestServer.start();
    const listener = await server.server.listen("http://0.0.0.0:0");
    const client = await RawClient.open(listener.port!);
    client.unary(1, unaryPath, Buffer.from("x"));
    assert.equal((await client.response(1)).trailers["grpc-status"], "0");
    client.destroy();
    await server.stop();
  });

  it("rejects a secure URL without a certificate, and an invalid URL", async () => {
    const server = await TestServer.start();
    await assert.rejects(server.server.listen("https://127.0.0.1:0"), /certificate/);
    await assert.rejects(server.server.listen("gopher://127.0.0.1:0"), /scheme/);
    await server.stop();
  });
});
