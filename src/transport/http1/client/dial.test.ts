import assert from "node:assert/strict";
import { type AddressInfo, createServer } from "node:net";
import { describe, it } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { parseEtcdUrl } from "../../../lib/etcd-url.ts";
import { systemClock } from "../../../runtime/system-clock.ts";
import { TestCa } from "../../testing/test-ca.ts";
import { dial, hostPort } from "./dial.ts";

describe("dialing a peer", () => {
  it("uses the configured source address", async () => {
    // On other platforms the loopback interface has only one address.
    const localAddress = process.platform === "linux" ? "127.0.0.9" : "127.0.0.1";
    const from = Promise.withResolvers<string | undefined>();
    const server = createServer((socket) => {
      from.resolve(socket.remoteAddress);
      socket.destroy();
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const url = parseEtcdUrl(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const socket = await dial(url, { clock: systemClock, timeoutMs: 5_000, localAddress });
    assert.equal(await from.promise, localAddress);
    socket.destroy();
    server.close();
  });
});

describe("a peer's host name", () => {
  it("may have a trailing dot, which is not sent in SNI", async () => {
    const authority = await TestCa.create();
    const { cert, key } = await authority.issue({ dns: ["localhost"] });
    const shown = Promise.withResolvers<unknown>();
    const server = createTlsServer({ cert, key }, (socket) => {
      shown.resolve(socket.servername);
      socket.destroy();
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const url = parseEtcdUrl(`https://localhost.:${(server.address() as AddressInfo).port}`);
    const tls = { clientOptions: () => ({ ca: authority.cert }) };
    const socket = await dial(url, { clock: systemClock, timeoutMs: 5_000, tls });
    assert.equal(await shown.promise, "localhost");
    socket.destroy();
    server.close();
  });

  it("is normalized in the Host header", () => {
    assert.equal(hostPort(parseEtcdUrl("http://m1.test.:2380")), "m1.test:2380");
    assert.equal(hostPort(parseEtcdUrl("http://[fe80::1%25eth0]:2380")), "[fe80::1]:2380");
  });
});
