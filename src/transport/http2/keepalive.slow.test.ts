import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { testCertificates } from "../testing/certificates.ts";
import { RawClient } from "../testing/raw-client.ts";
import { TestServer, testLimits } from "../testing/test-server.ts";
import { unaryPath, withClient } from "../testing/with-client.ts";
import { ErrorCode } from "./protocol.ts";

async function tooManyPings(client: RawClient): Promise<void> {
  const { code, text } = await client.goaway();
  assert.deepEqual([code, text], [ErrorCode.enhanceYourCalm, "too_many_pings"]);
  await client.closed();
}

function pingAcks(client: RawClient): number {
  return client.frames.filter(({ type, flags }) => type === 6 && flags === 1).length;
}

describe("client pings", () => {
  it(
    "are acknowledged, and the fourth in quick succession closes the connection",
    withClient({}, async (client) => {
      client.unary(1, "/test.Echo/Hang", Buffer.alloc(0));
      for (let count = 0; count < 3; count++) client.ping();
      await client.until("acknowledgements", () => pingAcks(client) === 3 || undefined);
      client.ping();
      await tooManyPings(client);
    }),
  );

  it(
    "are not penalized if the server sent data in between",
    withClient({}, async (client) => {
      for (let id = 1; id < 41; id += 2) {
        client.unary(id, unaryPath, Buffer.alloc(0));
        await client.response(id);
        for (let count = 0; count < 2; count++) client.ping();
      }
      await client.until("acknowledgements", () => pingAcks(client) === 40 || undefined);
    }),
  );

  it("are accepted at the minimum interval while a call is open", async () => {
    const limits = { ...testLimits, keepaliveMinTimeMs: 10 };
    await withClient(
      {},
      async (client) => {
        client.unary(1, "/test.Echo/Hang", Buffer.alloc(0));
        for (let count = 0; count < 8; count++) {
          client.ping();
          await client.until("the acknowledgement", () => pingAcks(client) === count + 1 || undefined);
          await new Promise((resolve) => setTimeout(resolve, 15));
        }
      },
      { limits },
    )();
  });

  it("are penalized at any interval without an open call, as in etcd", async () => {
    const limits = { ...testLimits, keepaliveMinTimeMs: 1 };
    await withClient(
      {},
      async (client) => {
        for (let count = 0; count < 4; count++) {
          client.ping();
          await new Promise((resolve) => setTimeout(resolve, 5));
        }
        await tooManyPings(client);
      },
      { limits },
    )();
  });

  it("are unlimited over TLS if keepalive applies only to plaintext connections", async () => {
    const server = await TestServer.start({ limits: { ...testLimits, isKeepalivePlaintextOnly: true } });
    const { port } = await server.server.listen("https://127.0.0.1:0", { ...testCertificates.server1 });
    const client = await RawClient.secure(port!);
    for (let count = 0; count < 10; count++) client.ping();
    await client.until("acknowledgements", () => pingAcks(client) === 10 || undefined);
    const plain = await RawClient.open(server.port);
    for (let count = 0; count < 4; count++) plain.ping();
    await tooManyPings(plain);
    await client.sync();
    client.destroy();
    await server.stop();
  });
});

describe("server pings", () => {
  const limits = { ...testLimits, keepaliveIntervalMs: 40, keepaliveTimeoutMs: 40 };

  it("tolerate an acknowledgement that arrived while the process was paused", async () => {
    const server = await TestServer.start({ limits });
    const client = await RawClient.open(server.port);
    for (let seen = 0; seen < 2; seen++) {
      const ping = await client.until(
        "a ping",
        () => client.frames.filter(({ type, flags }) => type === 6 && flags === 0)[seen],
      );
      client.frame(6, 1, 0, ping.payload);
      // Block past the timeout while the acknowledgement is in flight.
      const end = performance.now() + 120;
      while (performance.now() < end);
    }
    await client.until(
      "another ping",
      () => client.frames.filter(({ type }) => type === 6).length > 2 || undefined,
    );
    assert.deepEqual(server.errors, []);
    client.destroy();
    await server.stop();
  });

  it("are sent on an idle connection, which closes if they go unacknowledged", async () => {
    const server = await TestServer.start({ limits });
    const client = await RawClient.open(server.port);
    await client.until("a ping", () => client.frames.find(({ type, flags }) => type === 6 && flags === 0));
    await client.closed();
    assert.deepEqual(server.errors, ["keepalive ping timed out"]);
    await server.stop();
  });

  it("keep a responsive connection open", async () => {
    const server = await TestServer.start({ limits: { ...limits, keepaliveTimeoutMs: 400 } });
    const client = await RawClient.open(server.port);
    let acknowledged = 0;
    await client.until("three pings", () => {
      const pings = client.frames.filter(({ type, flags }) => type === 6 && flags === 0);
      for (; acknowledged < pings.length; acknowledged++) client.frame(6, 1, 0, pings[acknowledged]!.payload);
      return acknowledged >= 3 || undefined;
    });
    assert.deepEqual(server.errors, []);
    client.destroy();
    await eventually("the connection to close", () => server.server.counters.openHttp2Connections === 0);
    await server.stop();
  });
});
