import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { after, describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { freePort } from "../../../../test/framework/ports.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import {
  backlogOf,
  canReadSockets,
  expectedBacklog,
  expectedKeepAlive,
  keepAliveOf,
} from "../../../runtime/testing/socket-options.ts";
import { type Endpoint, Remotes } from "./remotes.ts";
import { TcpProxy } from "./tcp-proxy.ts";

const cleanUp: (() => void)[] = [];
after(() => {
  for (const end of cleanUp) end();
});

const endpoint = (port: number, overrides: Partial<Endpoint> = {}): Endpoint => ({
  host: "127.0.0.1",
  port,
  priority: 0,
  weight: 0,
  ...overrides,
});

/** Starts a server that sends `name` and then echoes its input until EOF. */
async function namedEcho(name: string): Promise<{ server: Server; port: number }> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.write(name);
    socket.on("error", () => {});
    socket.pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  cleanUp.push(() => server.close());
  return { server, port: (server.address() as { port: number }).port };
}

async function proxyTo(
  endpoints: readonly Endpoint[],
  retryDelayMs = 60_000,
  host = "127.0.0.1",
): Promise<TcpProxy> {
  const remotes = new Remotes(endpoints, () => 0);
  const proxy = await TcpProxy.listen({
    host,
    port: 0,
    remotes,
    retryDelayMs,
    logger: silentLogger,
  });
  cleanUp.push(() => proxy.close());
  return proxy;
}

/** Sends `text` and returns everything received. Half-closes the connection when the first data arrives. */
function exchange(port: number, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let received = "";
    const socket: Socket = connect({ port, host: "127.0.0.1" });
    socket.on("data", (bytes) => {
      if (received === "") socket.end();
      received += bytes;
    });
    socket.on("error", reject);
    socket.on("close", () => resolve(received));
    if (text !== "") socket.write(text);
  });
}

describe("TcpProxy", () => {
  it("forwards data and EOF in both directions", async () => {
    const { port } = await namedEcho("a:");
    const proxy = await proxyTo([endpoint(port)]);
    const text = "x".repeat(300_000);
    assert.equal(await exchange(proxy.port, text), `a:${text}`);
  });

  it("stops a sender while nothing is read, and keeps the order of its bytes", {
    timeout: 60_000,
  }, async () => {
    const { port } = await namedEcho("");
    const proxy = await proxyTo([endpoint(port)]);
    const socket = connect({ port: proxy.port, host: "127.0.0.1" }).pause();
    const sent = createHash("sha1");
    const chunksMax = 1000;

    // An event loop with nothing to forward for so many iterations has filled every buffer on the way.
    let chunks = 0;
    for (let idle = 0; idle < 100 && chunks < chunksMax; idle++) {
      await nextIteration();
      if (socket.connecting) idle = 0;
      if (socket.connecting || socket.writableNeedDrain) continue;

      const chunk = Buffer.alloc(300_000, `${chunks++},`);
      sent.update(chunk);
      socket.write(chunk);
      idle = 0;
    }
    assert.ok(chunks < chunksMax);

    const received = createHash("sha1");
    for await (const chunk of socket.end()) received.update(chunk);
    assert.equal(received.digest("hex"), sent.digest("hex"));
  });

  it("closes the upstream connection if the client's closes during the dial", async () => {
    const { server, port } = await namedEcho("a");
    const upstreamClosed = new Promise((resolve) =>
      server.once("connection", (socket) => socket.once("close", resolve)),
    );
    const remotes = new Remotes([endpoint(port)], () => 0);
    const proxy = await TcpProxy.listen({
      host: "127.0.0.1",
      port: 0,
      remotes,
      retryDelayMs: 60_000,
      logger: silentLogger,
    });
    const pick = remotes.pick.bind(remotes);
    // The dial starts right after the pick, and closing the proxy destroys the client's socket.
    remotes.pick = (tried) => {
      queueMicrotask(() => proxy.close());
      return pick(tried);
    };
    await exchange(proxy.port, "").catch(() => {});
    await upstreamClosed;
  });

  it("balances connections round-robin", async () => {
    const [a, b] = [await namedEcho("a"), await namedEcho("b")];
    const proxy = await proxyTo([endpoint(a.port), endpoint(b.port)]);
    const responses: string[] = [];
    for (let i = 0; i < 4; i++) responses.push(await exchange(proxy.port, ""));
    assert.equal(responses.join(""), "abab");
  });

  it("skips an unreachable server and uses it again once it recovers", async () => {
    const [downPort, b] = [await freePort(), await namedEcho("b")];
    const proxy = await proxyTo([endpoint(downPort), endpoint(b.port)], 20);
    assert.equal(await exchange(proxy.port, ""), "b");
    assert.equal(await exchange(proxy.port, ""), "b");
    const back = createServer((socket) => {
      socket.on("error", () => {});
      socket.end("back");
    });
    await new Promise<void>((resolve) => back.listen(downPort, "127.0.0.1", resolve));
    cleanUp.push(() => back.close());
    while ((await exchange(proxy.port, "").catch(() => "")) !== "back");
  });

  it("closes the connection if no server is reachable, and serves the next client once one recovers", async () => {
    const port = await freePort();
    const proxy = await proxyTo([endpoint(await freePort()), endpoint(port)]);
    assert.equal(await exchange(proxy.port, "").catch(() => ""), "");
    const back = createServer((socket) => void socket.on("error", () => {}).end("back"));
    await new Promise<void>((resolve) => back.listen(port, "127.0.0.1", resolve));
    cleanUp.push(() => back.close());
    assert.equal(await exchange(proxy.port, ""), "back");
  });

  it("closes the client connection when the server resets", async () => {
    const server = createServer((socket) => socket.resetAndDestroy());
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    cleanUp.push(() => server.close());
    const proxy = await proxyTo([endpoint((server.address() as { port: number }).port)]);
    assert.equal(await exchange(proxy.port, "hello").catch(() => ""), "");
  });

  it("enables TCP keepalive on both sides", { skip: !canReadSockets && "needs Linux and Perl" }, async () => {
    const one = await namedEcho("one");
    const proxy = await proxyTo([endpoint(one.port)]);
    const socket = connect({ port: proxy.port, host: "127.0.0.1" });
    cleanUp.push(() => socket.destroy());
    await once(socket, "data");

    assert.deepEqual(keepAliveOf({ localPort: proxy.port }), expectedKeepAlive(15));
    assert.deepEqual(keepAliveOf({ remotePort: one.port }), expectedKeepAlive(15));
  });

  it("has the longest accept queue that the kernel allows", {
    skip: !canReadSockets && "needs Linux and Perl",
  }, async () => {
    const proxy = await proxyTo([endpoint(1)]);
    assert.equal(backlogOf(proxy.port), expectedBacklog());
  });

  const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
    all?.some(({ address }) => address === "::1"),
  );
  it("accepts IPv6 clients on 0.0.0.0, as Go does", {
    skip: !hasIpv6 && "the host has no IPv6",
  }, async () => {
    const one = await namedEcho("one");
    const proxy = await proxyTo([endpoint(one.port)], 60_000, "0.0.0.0");
    const socket = connect({ port: proxy.port, host: "::1" });
    cleanUp.push(() => socket.destroy());
    assert.equal(String((await once(socket, "data"))[0]), "one");
  });
});

describe("Remotes", () => {
  const picks = (remotes: Remotes, count: number) =>
    Array.from({ length: count }, () => remotes.pick()?.port);

  it("picks the lowest priority that has an active server", () => {
    const remotes = new Remotes([endpoint(1, { priority: 2 }), endpoint(2, { priority: 1 })], () => 0);
    assert.deepEqual(picks(remotes, 3), [2, 2, 2]);
    remotes.all[1]!.isActive = false;
    assert.deepEqual(picks(remotes, 2), [1, 1]);
    remotes.all[0]!.isActive = false;
    assert.deepEqual(picks(remotes, 2), [2, 2]);
    assert.equal(remotes.pick(new Set(remotes.all)), undefined);
  });

  it("picks by weight, and rarely picks a server with weight 0", () => {
    let next = 0;
    const numbers = [1, 0, 1, 9, 1, 10, 1, 29, 0];
    const remotes = new Remotes(
      [endpoint(1, { weight: 10 }), endpoint(2, { weight: 20 }), endpoint(3)],
      () => numbers[next++]!,
    );
    assert.deepEqual(picks(remotes, 5), [1, 1, 2, 2, 3]);
  });
});
