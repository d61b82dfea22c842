/** Calls over the HTTP protocols fail with "server stopped" at shutdown, and their responses end cleanly. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { describe, it } from "node:test";
import { create, type DescMethodServerStreaming } from "@bufbuild/protobuf";
import { Code, ConnectError, createClient, type Transport } from "@connectrpc/connect";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";
import { Maintenance, Watch, WatchRequestSchema } from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { RawClient, requestFields } from "../../transport/testing/raw-client.ts";
import { clientFrame, WebSocketClient } from "../../transport/testing/web-socket-client.ts";
import { startTestApp, type TestApp } from "./testing/test-app.ts";

const watchRequest = JSON.stringify({ create_request: { key: "YQ==" } });
const stopped = { code: 14, message: "etcdserver: server stopped" };

/**
 * Runs `open` against a server whose Hash method never responds. Stops the server once `open` resolves or
 * Hash is called.
 */
async function stopDuring<T>(open: (app: TestApp) => Promise<T>): Promise<T> {
  const called = Promise.withResolvers<void>();
  const silent: GrpcHandler = { kind: "single", onRequest: () => called.resolve() };
  const app = await startTestApp({
    wrapRoutes: (routes) => new Map([...routes, ["/etcdserverpb.Maintenance/Hash", silent]]),
  });
  const opened = open(app);
  await Promise.race([opened, called.promise]);
  await app.stop();
  return opened;
}

const post = (app: TestApp, path: string, body: string): Promise<Response> =>
  fetch(app.url + path, { method: "POST", body });

describe("JSON gateway at shutdown", () => {
  it("fails a pending call with Unavailable", async () => {
    const response = await stopDuring((app) => post(app, "/v3/maintenance/hash", "{}"));
    assert.equal(response.status, 503);
    assert.deepEqual(await response.json(), stopped);
  });

  it("ends a watch over HTTP/1.1 with an error line", async () => {
    const response = await stopDuring((app) => post(app, "/v3/watch", watchRequest));
    const lines = (await response.text()).trimEnd().split("\n");
    assert.equal(lines.length, 2);
    assert.deepEqual(JSON.parse(lines[1]!), { error: stopped });
  });

  it("ends a watch over HTTP/2 with an error line", async () => {
    const client = await stopDuring(async (app) => {
      const client = await RawClient.open(Number(new URL(app.url).port));
      client.headers(1, requestFields("POST", "/v3/watch"), false);
      client.data(1, Buffer.from(watchRequest), false);
      await client.until("the first line", () => client.bodyOf(1).includes("\n") || undefined);
      return client;
    });
    const { body, resetCode } = await client.response(1);
    assert.equal(resetCode, undefined);
    assert.deepEqual(JSON.parse(body.toString().split("\n")[1]!), { error: stopped });
    client.destroy();
  });

  it("sends an error on a WebSocket and closes it with 1001", async () => {
    const client = await stopDuring(async (app) => {
      const client = await WebSocketClient.open(Number(new URL(app.url).port), "/v3/watch");
      client.send(clientFrame(1, watchRequest));
      await client.next();
      return client;
    });
    assert.deepEqual(JSON.parse(String((await client.next())?.payload)), { error: stopped });
    assert.equal(await client.closeReason(), "1001");
    client.socket.destroy();
  });

  it("does not wait for a client that is not reading", async () => {
    const socket = await stopDuring(async (app) => {
      const socket = connect(Number(new URL(app.url).port), "127.0.0.1");
      const text = `POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: ${watchRequest.length}\r\n\r\n`;
      socket.write(text + watchRequest);
      await new Promise((resolve) => socket.once("readable", resolve));
      return socket;
    });
    socket.destroy();
  });
});

const transports: Record<string, (baseUrl: string) => Transport> = {
  "gRPC-web": (baseUrl) => createGrpcWebTransport({ baseUrl }),
  Connect: (baseUrl) => createConnectTransport({ baseUrl }),
};

/** Watch as a browser calls it: one request and a stream of responses. */
const watchFromBrowser = {
  ...Watch.method.watch,
  methodKind: "server_streaming",
} as unknown as DescMethodServerStreaming<typeof WatchRequestSchema, typeof Watch.method.watch.output>;

function isStopped(error: unknown): true {
  assert.ok(error instanceof ConnectError);
  assert.deepEqual([error.code, error.rawMessage], [Code.Unavailable, stopped.message]);
  return true;
}

for (const [name, transport] of Object.entries(transports)) {
  describe(`${name} at shutdown`, () => {
    it("fails a pending call with Unavailable", async () => {
      const hash = stopDuring((app) => createClient(Maintenance, transport(app.url)).hash({}));
      await assert.rejects(hash, isStopped);
    });

    it("ends a watch with Unavailable", async () => {
      const createRequest = { case: "createRequest", value: { key: Buffer.from("a") } } as const;
      const request = create(WatchRequestSchema, { requestUnion: createRequest });
      const responses = await stopDuring(async (app) => {
        const requests = (async function* () {
          yield request;
        })();
        const stream = await transport(app.url).stream(
          watchFromBrowser,
          undefined,
          undefined,
          undefined,
          requests,
        );
        const responses = stream.message[Symbol.asyncIterator]();
        assert.equal((await responses.next()).value?.created, true);
        return responses;
      });
      await assert.rejects(responses.next(), isStopped);
    });
  });
}
