import assert from "node:assert/strict";
import { type AddressInfo, createServer } from "node:net";
import { describe, it } from "node:test";
import { parseEtcdUrl } from "../../../lib/etcd-url.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { systemClock } from "../../../runtime/system-clock.ts";
import { defaultHttp1Limits } from "../limits.ts";
import { HttpClient } from "./client.ts";

/** Responds to the first request on each connection, and closes the connection after reading a second. */
async function withServer(run: (client: HttpClient, port: number, seen: () => number) => Promise<void>) {
  let seen = 0;
  const server = createServer((socket) => {
    let ofThis = 0;
    socket.on("error", () => {});
    socket.on("data", () => {
      seen++;
      if (++ofThis === 1) socket.write("HTTP/1.1 204 No Content\r\n\r\n");
      else socket.destroy();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const client = new HttpClient({ clock: systemClock, limits: defaultHttp1Limits, dialTimeoutMs: 5_000 });
  try {
    await run(client, (server.address() as AddressInfo).port, () => seen);
  } finally {
    client.close();
    server.close();
  }
}

describe("a request on a pooled connection that breaks", () => {
  const options = { timeoutMs: 10_000, maxBodyBytes: 1000 };
  const post = { method: "POST", path: "/raft", headers: {}, body: new Uint8Array([1]) };

  it("is retried on a new connection", () =>
    withServer(async (client, port, seen) => {
      const url = parseEtcdUrl(`http://127.0.0.1:${port}`);
      await client.request(url, post, options);
      assert.equal((await client.request(url, post, options)).status, 204);
      assert.equal(seen(), 3);
    }));

  it("is not retried if it must be sent at most once", () =>
    withServer(async (client, port, seen) => {
      const url = parseEtcdUrl(`http://127.0.0.1:${port}`);
      await client.request(url, { ...post, isOnce: true }, options);
      await assert.rejects(client.request(url, { ...post, isOnce: true }, options));
      assert.equal(seen(), 2);
    }));
});

describe("the timeout of a request", () => {
  /** Resolves with the status of a request with a timeout of 1 s, whose dial takes 1.2 s. */
  async function requestWithDelay(responseMs: number): Promise<number> {
    const clock = new FakeClock();
    const server = createServer((socket) => {
      socket.on("error", () => {});
      socket.once("data", async () => {
        await clock.advance(responseMs);
        socket.end("HTTP/1.1 204 No Content\r\n\r\n");
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));

    const client = new HttpClient({ clock, limits: defaultHttp1Limits, dialTimeoutMs: 2_000 });
    try {
      const url = parseEtcdUrl(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
      const get = { method: "GET", path: "/", headers: {} };
      const response = client.request(url, get, { timeoutMs: 1_000, maxBodyBytes: 0 });
      clock.pause(1_200);
      return (await response).status;
    } finally {
      client.close();
      server.close();
    }
  }

  it("excludes the dial", async () => assert.equal(await requestWithDelay(999), 204));

  it("still ends the wait for a silent server", () =>
    assert.rejects(requestWithDelay(1_000), /i\/o timeout/));
});
