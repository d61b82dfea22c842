/**
 * Inactivity alone never closes a connection, on any protocol: clients suspend, stop at breakpoints, or keep
 * connections for later use.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { describe, it } from "node:test";
import { connect as tlsConnect } from "node:tls";
import { eventually } from "../lib/testing/eventually.ts";
import { Admission, connectionsMaxFor, peerConnectionsMaxFor } from "./admission/admission.ts";
import type { RpcServerOptions } from "./rpc-server.ts";
import { testCertificates } from "./testing/certificates.ts";
import { FakeTimerHost } from "./testing/fake-timer-host.ts";
import { RawClient } from "./testing/raw-client.ts";
import { TestServer } from "./testing/test-server.ts";
import { assertServes } from "./testing/with-client.ts";
import { CoarseTimers } from "./timers/coarse-timers.ts";

const dayMs = 24 * 3_600_000;
const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

async function assertResponds(socket: Socket): Promise<void> {
  const first = new Promise<string>((resolve, reject) => {
    socket.once("data", (chunk) => resolve(`${chunk}`));
    socket.once("close", () => reject(new Error("the connection was closed")));
  });
  socket.write(request);
  assert.match(await first, /^HTTP\/1\.1 200/);
}

describe("an idle client", () => {
  /** Starts a server with a fake clock, which `sleep` advances by one day. */
  async function start(options: Partial<RpcServerOptions> = {}) {
    const host = new FakeTimerHost();
    const server = await TestServer.start({ timers: new CoarseTimers(host), ...options });
    const sleep = async () => {
      host.advanceTo(host.nowMs + dayMs);
      // Make a round trip, so that any connection closed by the timers sees the close first.
      const other = await RawClient.open(server.port);
      await other.sync();
      other.destroy();
    };
    return { server, sleep };
  }

  it("is served over HTTP/1.1, before its first request and between requests", async () => {
    const { server, sleep } = await start();
    const socket = connect(server.port, "127.0.0.1");
    await new Promise((resolve) => socket.once("connect", resolve));
    for (let count = 0; count < 3; count++) {
      await sleep();
      await assertResponds(socket);
    }
    socket.write("GET / HTTP/1.1\r\nHost:");
    await sleep();
    const rest = new Promise((resolve) => socket.once("data", resolve));
    socket.write(" a\r\n\r\n");
    await rest;
    socket.destroy();
    await server.stop();
  });

  it("is served over HTTP/2, before and after its preface", async () => {
    const { server, sleep } = await start();
    const client = await RawClient.plain(server.port);
    await sleep();
    client.send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    client.settings([]);
    await assertServes(client, 1);
    await sleep();
    await assertServes(client, 3);
    client.destroy();
    await server.stop();
  });

  it("is served over TLS", async () => {
    const { server, sleep } = await start();
    const { port } = await server.server.listen("https://127.0.0.1:0", { ...testCertificates.server1 });
    const client = await RawClient.secure(port!);
    const socket = tlsConnect({ port: port!, host: "127.0.0.1", rejectUnauthorized: false });
    await new Promise((resolve) => socket.once("secureConnect", resolve));
    // Let the server complete its side of the handshake.
    await sleep();
    for (const streamId of [1, 3]) {
      await sleep();
      await assertResponds(socket);
      await assertServes(client, streamId);
    }
    socket.destroy();
    client.destroy();
    await server.stop();
  });

  it("receives its response when it resumes reading", async () => {
    const { server, sleep } = await start();
    const client = await RawClient.open(server.port, [[4, 2 ** 30]]);
    client.windowUpdate(0, 2 ** 30);
    await client.sync();
    client.socket.pause();
    client.unary(1, "/test.Echo/Blob", Buffer.from("50000000"));
    await eventually("the response to be queued", () => server.server.sendBudget.usedBytes > 0);
    await sleep();
    client.socket.resume();
    assert.equal((await client.response(1)).body.length, 50_000_005);
    // Runtimes do not report when a small remainder leaves the socket. The server recounts on its next write.
    await client.sync();
    await eventually("the send budget to be released", () => server.server.sendBudget.usedBytes === 0);
    client.destroy();
    await server.stop();
  });
});

describe("clients that do not read", () => {
  const bodyBytes = 20_000_000;
  const stallTimeoutMs = 10_000;
  const fetch = () => new Response(Buffer.alloc(bodyBytes, "x"));

  /** Starts a server with a fake clock and a send budget of `serverBytes`. */
  async function start(serverBytes: number) {
    const host = new FakeTimerHost();
    const admission = { send: { serverBytes, stallTimeoutMs } };
    const server = await TestServer.start({ timers: new CoarseTimers(host), admission, fetch });
    const { sendBudget } = server.server;
    /** Advances the clock until `condition` holds. */
    const advanceUntil = (what: string, condition: () => boolean) =>
      eventually(what, () => {
        host.advanceTo(host.nowMs + stallTimeoutMs);
        return condition();
      });
    return { server, sendBudget, advanceUntil };
  }

  it("share one send budget, beyond which only one keeps its response", async () => {
    const { server, sendBudget, advanceUntil } = await start(1_000_000);
    const clients: RawClient[] = [];
    for (let count = 0; count < 3; count++) {
      const client = await RawClient.open(server.port, [[4, 2 ** 30]]);
      client.windowUpdate(0, 2 ** 30);
      await client.sync();
      client.socket.pause();
      const before = sendBudget.usedBytes;
      client.unary(1, "/test.Echo/Blob", Buffer.from(`${bodyBytes}`));
      await eventually("the response to be queued", () => sendBudget.usedBytes > before + bodyBytes / 2);
      clients.push(client);
    }
    await advanceUntil("two responses to be dropped", () => sendBudget.usedBytes < bodyBytes + 1_000_000);
    for (const client of clients) client.socket.resume();
    // The kernel's buffers decide which backlog is the largest, and that one is kept.
    const ends = clients.map((client) =>
      client.until("a reset or trailers", () =>
        client.frames.find(({ type, flags, streamId }) => streamId === 1 && (type === 3 || flags & 1)),
      ),
    );
    const types = (await Promise.all(ends)).map(({ type }) => type);
    const [kept, second, third] = [1, 3].flatMap((type) => clients.filter((_, at) => types[at] === type));
    assert.deepEqual(types.sort(), [1, 3, 3]);
    assert.deepEqual([await second!.resetCode(1), await third!.resetCode(1)], [11, 11]);
    assert.equal((await kept!.response(1)).body.length, bodyBytes + 5);
    await assertServes(second!, 3);
    for (const client of clients) client.destroy();
    await server.stop();
  });

  it("are also charged over HTTP/1.1, including bytes buffered in their sockets", async () => {
    const { server, sendBudget, advanceUntil } = await start(100_000);
    const sockets: Socket[] = [];
    const received: number[] = [];
    for (let count = 0; count < 3; count++) {
      const socket = connect(server.port, "127.0.0.1");
      socket.on("error", () => {});
      const before = sendBudget.usedBytes;
      socket.write(request);
      await eventually("the response to be queued", () => sendBudget.usedBytes > before);
      sockets.push(socket);
    }
    await advanceUntil("connections to close", () => server.server.counters.openHttp1Connections === 1);
    const ended = sockets.map((socket, at) => {
      received[at] = 0;
      socket.on("data", (chunk) => {
        received[at]! += chunk.length;
        if (received[at]! > bodyBytes) socket.destroy();
      });
      return new Promise((resolve) => socket.on("close", resolve));
    });
    await Promise.all(ended);
    assert.equal(received.filter((bytes) => bytes > bodyBytes).length, 1);
    await server.stop();
  });
});

describe("admission", () => {
  it("derives the limit from the open file limit, minus a reserve", () => {
    assert.deepEqual(
      [1024, 200, Number.NaN].map((files) => connectionsMaxFor(files)),
      [874, 100, 9850],
    );
    assert.deepEqual([200, 1024, 2 ** 20].map(peerConnectionsMaxFor), [64, 64, 1024]);
    assert.equal(connectionsMaxFor(10_000, 1024), 8890);
  });

  it("admits a new connection as long as an idle one can be closed", async () => {
    const admission = new Admission({ connectionsMax: 3 });
    const first = await TestServer.start({ admission });
    const second = await TestServer.start({ admission });
    const busy = await RawClient.open(first.port);
    busy.unary(1, "/test.Echo/Hang", Buffer.alloc(0));
    const idle = await RawClient.open(first.port);
    await assertServes(idle, 1);
    const silent = await RawClient.plain(second.port);
    await eventually("the silent connection", () => second.server.undecidedConnections === 1);
    const newClient = await RawClient.open(first.port);
    await silent.closed();
    newClient.unary(1, "/test.Echo/Hang", Buffer.alloc(0));
    await newClient.sync();
    // The GOAWAY tells the idle client that no call was lost, so it can reconnect.
    const another = await RawClient.open(second.port);
    assert.deepEqual(await idle.goaway(), { lastStreamId: 1, code: 0, text: "too many connections" });
    await idle.closed();
    another.unary(1, "/test.Echo/Hang", Buffer.alloc(0));
    await another.sync();
    const tooMany = await RawClient.plain(first.port);
    await tooMany.closed();
    await assertServes(busy, 3);
    for (const client of [busy, newClient, another]) client.destroy();
    await Promise.all([first.stop(), second.stop()]);
  });

  it("closes long-idle connections before newly accepted ones", async () => {
    const host = new FakeTimerHost();
    const timers = new CoarseTimers(host);
    const server = await TestServer.start({ admission: { connectionsMax: 3 }, timers });
    const idle = [await RawClient.open(server.port), await RawClient.open(server.port)];
    const http1 = connect(server.port, "127.0.0.1");
    await assertResponds(http1);
    for (const client of idle) await client.sync();
    const allClosed = Promise.all([...idle.map((client) => client.closed()), once(http1, "close")]);
    host.advanceTo(host.nowMs + 10_000);
    // All three connect before any of them sends data.
    const newClients: RawClient[] = [];
    for (let count = 0; count < 3; count++) newClients.push(await RawClient.plain(server.port));
    await allClosed;
    for (const client of newClients) {
      client.sendPreface([]);
      await assertServes(client, 1);
    }
    for (const client of newClients) client.destroy();
    await server.stop();
  });
});
