/** Tests the JSON gateway over WebSockets, which etcd also supports. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { eventually } from "../../../lib/testing/eventually.ts";
import type { StreamRequestHandler } from "../../../transport/grpc.ts";
import { clientFrame, WebSocketClient } from "../../../transport/testing/web-socket-client.ts";
import { startTestApp, type TestApp } from "../testing/test-app.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const text = (message: unknown): Buffer => clientFrame(1, JSON.stringify(message));

let app: TestApp;
let port: number;
/** The authorization metadata of each Watch call, and whether the call was cancelled. */
const seen: { authorization: string | undefined; isCancelled: boolean }[] = [];
before(async () => {
  app = await startTestApp({
    wrapRoutes: (routes) => {
      const path = "/etcdserverpb.Watch/Watch";
      const watch = routes.get(path);
      assert.ok(watch?.kind === "stream");
      const wrapped: typeof watch = {
        kind: "stream",
        open(call) {
          const record = { authorization: call.metadata.get("authorization"), isCancelled: false };
          seen.push(record);
          call.onCancel(() => {
            record.isCancelled = true;
          });
          return watch.open(call);
        },
      };
      return new Map([...routes, [path, wrapped]]);
    },
    hostWhitelist: ["127.0.0.1"],
  });
  port = Number(new URL(app.url).port);
});
after(() => app?.stop());

const json = async (client: WebSocketClient): Promise<Record<string, unknown>> => {
  const frame = await client.next();
  assert.equal(frame?.opcode, 1);
  assert.equal(frame.isLast, true);
  return JSON.parse(frame.payload.toString()) as Record<string, unknown>;
};
const put = (key: string, value: string) =>
  fetch(`${app.url}/v3/kv/put`, {
    method: "POST",
    body: JSON.stringify({ key: base64(key), value: base64(value) }),
  });

describe("gateway WebSockets", () => {
  it("accept further requests while a watch is running", async () => {
    const client = await WebSocketClient.open(port, "/v3/watch");
    client.send(text({ create_request: { key: base64("w/a") } }));
    const created = (await json(client)) as { result: { created: boolean } };
    assert.equal(created.result.created, true);
    await put("w/a", "1");
    const event = (await json(client)) as { result: { events: { kv: { value: string } }[] } };
    assert.equal(event.result.events[0]!.kv.value, base64("1"));
    client.send(clientFrame(9, "ping"), text({ create_request: { key: base64("w/b"), watch_id: 7 } }));
    const pong = await client.next();
    assert.deepEqual([pong?.opcode, pong?.payload.toString()], [10, "ping"]);
    assert.equal(((await json(client)) as { result: { watch_id: string } }).result.watch_id, "7");
    client.send(text({ cancel_request: { watch_id: 7 } }));
    assert.equal(((await json(client)) as { result: { canceled: boolean } }).result.canceled, true);
    client.send(clientFrame(8, Buffer.of(3, 232)));
    assert.equal(await client.closeReason(), "1000");
    await client.closed();
    await eventually("the call is cancelled", () => seen.at(-1)!.isCancelled);
  });

  it("cancel the call when the client disconnects without a close frame", async () => {
    const client = await WebSocketClient.open(port, "/v3/watch");
    client.send(text({ create_request: { key: base64("w/a") } }));
    await json(client);
    client.socket.destroy();
    await eventually("the call is cancelled", () => seen.at(-1)!.isCancelled);
  });

  it("serve a unary call and then close", async () => {
    const client = await WebSocketClient.open(port, "/v3beta/kv/put");
    client.send(
      clientFrame(1, '{"key":"YQ==",', { isLast: false }),
      clientFrame(0, '"value":"MQ=="}', { isLast: true }),
    );
    assert.ok((await json(client)).header);
    assert.equal(await client.closeReason(), "1000");
    client.send(clientFrame(8, Buffer.of(3, 232)));
    await client.closed();
    const wrong = await WebSocketClient.open(port, "/v3/nothing");
    assert.deepEqual(await json(wrong), { code: 5, message: "Not Found" });
  });

  it("keep leases alive", async () => {
    await fetch(`${app.url}/v3/lease/grant`, { method: "POST", body: '{"TTL":60,"ID":5}' });
    const client = await WebSocketClient.open(port, "/v3/lease/keepalive");
    for (let time = 0; time < 3; time++) {
      client.send(clientFrame(2, '{"ID":"5"}'));
      assert.equal(((await json(client)) as { result: { TTL: string } }).result.TTL, "60");
    }
    client.socket.destroy();
  });

  it("split a long response into several frames", async () => {
    for (let at = 0; at < 4; at++) await put(`long/${at}`, "x".repeat(100_000));
    const client = await WebSocketClient.open(port, "/v3/kv/range");
    client.send(text({ key: base64("long/"), range_end: base64("long0") }));
    let response = "";
    for (let frame = await client.next(); frame !== undefined; frame = await client.next()) {
      assert.ok(frame.opcode === (response === "" ? 1 : 0));
      response += frame.payload.toString();
      if (frame.isLast) break;
    }
    assert.equal((JSON.parse(response) as { kvs: unknown[] }).kvs.length, 4);
    client.socket.destroy();
  });

  it("take the token from the subprotocol or from a cookie", async () => {
    const tokenOf = async (headers: Record<string, string>): Promise<string | undefined> => {
      const before = seen.length;
      const { client, head } = await WebSocketClient.upgrade(port, "/v3/watch", { headers });
      client.send(text({ create_request: { key: base64("w/a") } }));
      await eventually("the call starts", () => seen.length > before);
      client.socket.destroy();
      const isNamed = headers["Sec-WebSocket-Protocol"]?.startsWith("Bearer") === true;
      assert.equal(/^sec-websocket-protocol: Bearer\r$/im.test(head), isNamed);
      return seen.at(-1)!.authorization;
    };
    assert.equal(await tokenOf({ "Sec-WebSocket-Protocol": "Bearer, abc.1" }), "Bearer abc.1");
    assert.equal(await tokenOf({ "Sec-WebSocket-Protocol": "Bearer,abc.1" }), "Bearer abc.1");
    assert.equal(await tokenOf({ Cookie: "a=b; token=abc.1" }), "Bearer abc.1");
    assert.equal(await tokenOf({}), undefined);
    const cookieFrom = (Origin: string) => tokenOf({ Cookie: "token=abc.1", Host: "127.0.0.1:1", Origin });
    assert.equal(await cookieFrom("http://127.0.0.1:1"), "Bearer abc.1");
  });

  it("ignore the cookie of an origin that only * allows", async () => {
    const tokens: (string | undefined)[] = [];
    const open = await startTestApp({
      wrapRoutes: (routes) => {
        const watch = routes.get("/etcdserverpb.Watch/Watch") as StreamRequestHandler;
        const open: StreamRequestHandler["open"] = (call) => {
          tokens.push(call.metadata.get("authorization"));
          return watch.open(call);
        };
        return new Map(routes).set("/etcdserverpb.Watch/Watch", { kind: "stream", open });
      },
      cors: ["*", "https://app.example"],
    });
    try {
      for (const Origin of ["https://app.example", "https://other.example"]) {
        const headers = { Cookie: "token=abc.1", Origin };
        const { client } = await WebSocketClient.upgrade(Number(new URL(open.url).port), "/v3/watch", {
          headers,
        });
        client.send(text({ create_request: { key: base64("w/a") } }));
        await client.next();
        client.socket.destroy();
      }
      assert.deepEqual(tokens, ["Bearer abc.1", undefined]);
    } finally {
      await open.stop();
    }
  });

  it("reject invalid upgrades as etcd does", async () => {
    const upgradeStatus = async (path: string, options: Parameters<typeof WebSocketClient.upgrade>[2]) => {
      const { client, head } = await WebSocketClient.upgrade(port, path, options);
      client.socket.destroy();
      return Number(head.slice(9, 12));
    };
    assert.equal(await upgradeStatus("/v3/watch", { method: "POST" }), 405);
    assert.equal(await upgradeStatus("/v3/watch", { headers: { "Sec-WebSocket-Version": "12" } }), 400);
    assert.equal(await upgradeStatus("/v3/watch", { headers: { "Sec-WebSocket-Key": "abc" } }), 400);
    assert.equal(await upgradeStatus("/v3/watch", { headers: { Host: "evil.example" } }), 421);
    // The upgrade is ignored on other paths and for other protocols.
    assert.equal(await upgradeStatus("/version", {}), 200);
    assert.equal(await upgradeStatus("/v3/kv/range", { headers: { Upgrade: "h2c" } }), 501);
  });

  it("allow only the server's own origin and those in --cors", async () => {
    const strict = await startTestApp({ cors: ["https://app.example"] });
    const strictPort = Number(new URL(strict.url).port);
    const upgradeStatus = async (origin: string | undefined, to = strictPort) => {
      const headers = { Host: `127.0.0.1:${to}`, ...(origin === undefined ? {} : { Origin: origin }) };
      const { client, head } = await WebSocketClient.upgrade(to, "/v3/watch", { headers });
      client.socket.destroy();
      return Number(head.slice(9, 12));
    };
    assert.equal(await upgradeStatus("https://app.example"), 101);
    assert.equal(await upgradeStatus(`http://127.0.0.1:${strictPort}`), 101);
    assert.equal(await upgradeStatus(undefined), 101);
    assert.equal(await upgradeStatus("https://evil.example"), 403);
    assert.equal(await upgradeStatus("null"), 403);
    assert.equal(await upgradeStatus("https://evil.example", port), 101, "--cors='*' allows every origin");
    await strict.stop();
  });

  it("close only the offending connection on a protocol violation", async () => {
    for (const [frame, expected] of [
      [clientFrame(1, "{}", { isMasked: false }), "1002"],
      [clientFrame(0, "{}"), "1002"],
      [Buffer.concat([Buffer.of(0x81, 0xff), Buffer.alloc(12, 0x7f)]), "1009"],
    ] as const) {
      const client = await WebSocketClient.open(port, "/v3/watch");
      client.send(frame);
      assert.equal(await client.closeReason(), expected);
      await client.closed();
    }
    const early = await WebSocketClient.upgrade(port, "/v3/watch", {
      headers: { "Sec-WebSocket-Key": `dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n${"x".repeat(10)}` },
    });
    await early.client.closed();
    assert.equal((await fetch(`${app.url}/version`)).status, 200);
  });

  it("work with the runtime's WebSocket client", async () => {
    const client = new WebSocket(`${app.url.replace("http", "ws")}/v3/watch`, ["Bearer", "abc.2"]);
    const messages: string[] = [];
    const isClosed = new Promise<CloseEvent>((resolve) => client.addEventListener("close", resolve));
    client.addEventListener("open", () =>
      client.send(JSON.stringify({ create_request: { key: base64("w/c") } })),
    );
    client.addEventListener("message", ({ data }) => messages.push(String(data)));
    await eventually("the first message arrives", () => messages.length === 1);
    assert.equal(client.protocol, "Bearer");
    await put("w/c", "1");
    await eventually("the second message arrives", () => messages.length === 2);
    client.close(1000);
    assert.equal((await isClosed).code, 1000);
    assert.equal(seen.at(-1)!.authorization, "Bearer abc.2");
  });
});
