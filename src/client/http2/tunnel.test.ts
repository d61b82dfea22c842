import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { describe, it, type TestContext } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { canReadSockets, expectedKeepAlive, keepAliveOf } from "../../runtime/testing/socket-options.ts";
import { TestCa } from "../../transport/testing/test-ca.ts";
import { parseEndpoint } from "../endpoint.ts";
import { dial } from "./dial.ts";
import { proxySelector } from "./select-proxy.ts";

async function listen(t: TestContext, server: Server): Promise<number> {
  t.after(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

/**
 * Starts a proxy that passes each request's head to `respond`, and returns a function that dials through it.
 */
async function startProxy(t: TestContext, respond: (socket: Socket, head: string) => void) {
  const server = createServer((socket) => {
    socket.on("error", () => {});
    socket.once("data", (head) => respond(socket, String(head)));
  });
  const proxyFor = proxySelector({ HTTPS_PROXY: `user:p%40ss@127.0.0.1:${await listen(t, server)}` });
  return (address: string, tls?: { ca: string }) => {
    const endpoint = parseEndpoint(address);
    return dial(endpoint, { tls, proxy: proxyFor(endpoint), timeoutMs: 60_000 });
  };
}

describe("a connection through HTTPS_PROXY", () => {
  it("leaves the name to the proxy, and keeps the bytes that follow its response", async (t) => {
    let request = "";
    const dialThrough = await startProxy(t, (socket, head) => {
      request = head;
      socket.write("HTTP/1.1 200 OK\r\nVia: test\r\n\r\nfirst,");
      socket.once("data", () => socket.end("second"));
    });

    const socket = await dialThrough("etcd.invalid:2379");
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
    });
    socket.write("hello");
    await once(socket, "end");

    assert.equal(received, "first,second");
    assert.equal(
      request,
      "CONNECT etcd.invalid:2379 HTTP/1.1\r\nhost: etcd.invalid:2379\r\nproxy-authorization: Basic dXNlcjpwQHNz\r\n\r\n",
    );
  });

  for (const [name, head] of [
    ["lines that end without CR", "HTTP/1.1 200 OK\nVia: test\n\n"],
    ["both headers of a body", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nTransfer-Encoding: chunked\r\n\r\n"],
  ]) {
    it(`accepts a response with ${name}`, async (t) => {
      const dialThrough = await startProxy(t, (socket) => socket.end(`${head}hello`));
      assert.equal(await text(await dialThrough("etcd.invalid:2379")), "hello");
    });
  }

  it("verifies the server's certificate inside the tunnel", async (t) => {
    const authority = await TestCa.create();
    const ca = authority.cert;
    const { cert, key } = await authority.issue({ dns: ["etcd.invalid"] });
    const server = createTlsServer({ cert, key }, (socket) => socket.on("error", () => {}).end("hello"));
    const port = await listen(t, server);
    const dialThrough = await startProxy(t, (socket) => {
      const upstream = connect(port, "127.0.0.1").on("error", () => {});
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      socket.pipe(upstream).pipe(socket);
    });

    const socket = await dialThrough("https://etcd.invalid:2379", { ca });
    assert.equal(String((await once(socket, "data"))[0]), "hello");
    socket.destroy();
    await assert.rejects(dialThrough("https://other.invalid:2379", { ca }), /not other\.invalid/);
  });

  it("has TCP keepalive, which the TLS handshake preserves", {
    skip: !canReadSockets && "needs Linux and Perl",
  }, async (t) => {
    const authority = await TestCa.create();
    const { cert, key } = await authority.issue({ dns: ["etcd.invalid"] });
    const server = createTlsServer({ cert, key }, (socket) => socket.on("error", () => {}));
    const port = await listen(t, server);
    let proxyPort = 0;
    const dialThrough = await startProxy(t, (socket) => {
      proxyPort = socket.localPort!;
      const upstream = connect(port, "127.0.0.1").on("error", () => {});
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      socket.pipe(upstream).pipe(socket);
    });

    const socket = await dialThrough("https://etcd.invalid:2379", { ca: authority.cert });
    t.after(() => void socket.destroy());
    assert.deepEqual(keepAliveOf({ remotePort: proxyPort }), expectedKeepAlive(15));
  });

  it("reports a rejection and a closed connection", async (t) => {
    const rejecting = await startProxy(t, (socket) => socket.end("HTTP/1.1 403 Forbidden\r\n\r\n"));
    await assert.rejects(
      rejecting("10.0.0.1:2379"),
      /connect handshake, response: "HTTP\/1.1 403 Forbidden"/,
    );

    const closing = await startProxy(t, (socket) => socket.end());
    await assert.rejects(closing("10.0.0.1:2379"), /unexpected EOF/);
  });
});

it("selects the proxy by Go's rules", () => {
  const hostFor = (env: NodeJS.ProcessEnv, endpoint: string) =>
    proxySelector(env)(parseEndpoint(endpoint))?.hostname;

  assert.equal(hostFor({ HTTPS_PROXY: "upper:1", https_proxy: "lower:1" }, "http://a:2379"), "upper");
  assert.equal(hostFor({ HTTPS_PROXY: "", https_proxy: "lower:1" }, "a:2379"), "lower");
  assert.equal(hostFor({ HTTP_PROXY: "plain:1" }, "http://a:2379"), undefined);
  assert.equal(hostFor({ HTTPS_PROXY: "http://[" }, "a:2379"), undefined);

  const env = { HTTPS_PROXY: "proxy:1", NO_PROXY: "10.0.0.0/8, one.test,.two.test,three.test:2379" };
  const loopback = ["localhost:1", "127.0.0.2:1", "[::1]:1", "unix://socket"];
  const excluded = ["10.1.1.1:1", "one.test:1", "a.one.test:1", "a.two.test:1", "three.test:2379"];
  for (const endpoint of [...loopback, ...excluded])
    assert.equal(hostFor(env, endpoint), undefined, endpoint);
  for (const endpoint of ["11.0.0.1:1", "done.test:1", "two.test:1", "three.test:1"]) {
    assert.equal(hostFor(env, endpoint), "proxy", endpoint);
  }
});
