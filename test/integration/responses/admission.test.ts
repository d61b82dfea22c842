/**
 * What a member admits from callers without an identity, and from a connection that has used up its share.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { after, before, describe, it } from "node:test";
import { decode, encode } from "../../../src/codec/messages.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { grpcMessage, grpcMessages, type RawClient } from "../../../src/transport/testing/raw-client.ts";
import { clientFrame, WebSocketClient } from "../../../src/transport/testing/web-socket-client.ts";
import { BoundedServer, limits } from "./bounded-server.ts";

const key = Buffer.from("k");
const none = new Uint8Array(0);
const putPath = "/etcdserverpb.KV/Put";
const put = encode("PutRequest", { key });
let nextId = 1;

async function call(client: RawClient, path: string, message: Uint8Array) {
  nextId += 2;
  client.unary(nextId, path, message);
  const { headers, trailers, body } = await client.response(nextId);
  return { error: { ...headers, ...trailers }["grpc-message"] ?? "", message: grpcMessages(body)[0] };
}

describe("a caller without an identity", () => {
  let server: BoundedServer;
  before(async () => {
    server = await BoundedServer.start();
    const root = await server.readingClient();
    const auth = (name: string, message: Uint8Array) => call(root, `/etcdserverpb.Auth/${name}`, message);
    await auth("UserAdd", encode("AuthUserAddRequest", { name: "root", options: { no_password: true } }));
    await auth("UserGrantRole", encode("AuthUserGrantRoleRequest", { user: "root", role: "root" }));
    assert.equal((await auth("AuthEnable", none)).error, "");
  });
  after(() => server?.stop());

  it("adds nothing to the log", async () => {
    const client = await server.readingClient();
    const { commitIndex } = server.server.log;
    const txn = encode("TxnRequest", { success: [{ request_put: { key } }] });
    for (const [path, message] of [
      [putPath, put],
      ["/etcdserverpb.KV/DeleteRange", put],
      ["/etcdserverpb.KV/Txn", txn],
      ["/etcdserverpb.Auth/UserList", none],
      ["/etcdserverpb.Auth/AuthDisable", none],
    ] as const) {
      assert.match((await call(client, path, message)).error, /user name is empty/, path);
    }
    const { message } = await call(client, "/etcdserverpb.Auth/AuthStatus", none);
    assert.equal(decode("AuthStatusResponse", message!).enabled, true);
    assert.equal(server.server.log.commitIndex, commitIndex);
  });

  it("is rejected at the start of a large message: gRPC", async () => {
    const client = await server.readingClient();
    client.call(1, putPath);
    client.data(1, grpcMessage(Buffer.alloc(1_000_000)).subarray(0, 10), false);
    assert.match(client.fieldsOf(await client.frameOf(1, 1))["grpc-message"]!, /user name is empty/);
  });

  it("is rejected before a message that is not small is decoded", async () => {
    const { error } = await call(await server.readingClient(), putPath, Buffer.alloc(2_000, 0xff));
    assert.match(error, /user name is empty/);
    const body = JSON.stringify({ key: Array(100).fill({}) });
    for (const path of ["/v3/kv/put", "/v3/watch", putPath]) {
      const init = { method: "POST", body, headers: { "Content-Type": "application/json" } };
      const response = await fetch(`http://127.0.0.1:${server.port}${path}`, init);
      assert.match(await response.text(), /user name is empty/, path);
    }
  });

  it("is rejected early in a large message: WebSocket", async () => {
    const client = await WebSocketClient.open(server.port, "/v3/kv/put");
    client.send(clientFrame(1, Buffer.alloc(1_000_000)).subarray(0, 70_000));
    assert.match(await client.closeReason(), /^1008 .*user name is empty/);
    client.socket.destroy();
  });

  for (const [name, path, type] of [
    ["JSON", "/v3/kv/put", "application/json"],
    ["Connect", putPath, "application/json"],
    ["gRPC-web", putPath, "application/grpc-web+proto"],
  ]) {
    it(`is rejected before the body of a large request: ${name}`, async () => {
      const socket = connect({ port: server.port, host: "127.0.0.1" });
      let response = "";
      socket.on("data", (chunk) => {
        response += chunk;
      });
      socket.write(
        `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Type: ${type}\r\nContent-Length: 1000000\r\n\r\n`,
      );
      await eventually("the rejection", () => /user(%20| )name(%20| )is(%20| )empty/.test(response));
      socket.destroy();
    });
  }
});

describe("an incomplete WebSocket message", () => {
  let server: BoundedServer;
  before(async () => {
    server = await BoundedServer.start(limits, 8 * 1024 * 1024);
  });
  after(() => server?.stop());

  for (const [name, bytes, heldBytesMin] of [
    ["one frame", clientFrame(1, Buffer.alloc(60_000)).subarray(0, -1), 59_999],
    ["a fragment", clientFrame(1, Buffer.alloc(60_000), { isLast: false }), 60_000],
    [
      "tiny fragments",
      Buffer.concat(Array.from({ length: 1000 }, (_, at) => clientFrame(at ? 0 : 1, " ", { isLast: false }))),
      200_000,
    ],
  ] as const) {
    it(`is charged until the connection closes: ${name}`, async () => {
      const client = await WebSocketClient.open(server.port, "/v3/kv/put");
      client.send(bytes);
      await eventually("the charge", () => server.ports.heldRequestBytes >= heldBytesMin);
      client.socket.destroy();
      await eventually("the release", () => server.ports.heldRequestBytes === 0);
    });
  }

  it("waits for a reservation, so that senders who together exceed the budget all succeed", async () => {
    const value = Buffer.alloc(900_000).toString("base64");
    const frame = clientFrame(1, JSON.stringify({ key: "aw==", value }));
    const open = () => WebSocketClient.open(server.port, "/v3/kv/put");
    const clients = await Promise.all(Array.from({ length: 8 }, open));
    for (const client of clients) client.send(frame);
    for (const client of clients) assert.match(`${(await client.next())?.payload}`, /"revision"/);
    for (const client of clients) client.socket.destroy();
  });
});

describe("a connection with too many watchers", () => {
  it("gets no more of them until it cancels one, while it and others are still served", async () => {
    const server = await BoundedServer.start(limits, 1024 * 1024, 6 * 1024 * 1024);
    after(() => server.stop());
    const [greedy, other] = [await server.readingClient(), await server.readingClient()];
    const watchPath = "/etcdserverpb.Watch/Watch";
    const create = grpcMessage(encode("WatchRequest", { create_request: { key: Buffer.alloc(9_000, 1) } }));
    const reasonOf = async (client: RawClient, count: number) => {
      const message = await client.until("a response", () => grpcMessages(client.bodyOf(1))[count - 1]);
      return decode("WatchResponse", message).cancel_reason;
    };
    for (const client of [greedy, other]) client.call(1, watchPath);
    for (let count = 1; count <= 100; count++) {
      greedy.data(1, create, false);
      await reasonOf(greedy, count);
    }
    assert.match(await reasonOf(greedy, 100), /too many requests.*--memory-limit/);
    other.data(1, create, false);
    assert.equal(await reasonOf(other, 1), "");
    assert.equal((await call(greedy, putPath, put)).error, "");
    for (const watch_id of [0n, 1n, 2n])
      greedy.data(1, grpcMessage(encode("WatchRequest", { cancel_request: { watch_id } })), false);
    greedy.data(1, create, false);
    assert.equal(await reasonOf(greedy, 104), "");
    for (const client of [greedy, other]) client.reset(1);
    await eventually("all memory to be released", () => server.ports.heldRequestBytes === 0);
  });
});

describe("a connection with more lock waiters than the request budget has streams for", () => {
  it("can still write and unlock, and leaves nothing charged", async () => {
    const server = await BoundedServer.start(limits, 128 * 1024, 64 * 1024 * 1024);
    after(() => server.stop());
    const client = await server.readingClient();
    const { memory } = server.ports.admission;
    const idleBytes = memory.keptBytes;
    const lock = ["/v3lockpb.Lock/Lock", encode("LockRequest", { name: key })] as const;
    const holder = decode("LockResponse", (await call(client, ...lock)).message!);
    const waiters: number[] = [];
    while (waiters.length < 50) {
      nextId += 2;
      waiters.push(nextId);
      client.unary(nextId, ...lock);
      assert.equal((await call(client, putPath, put)).error, "");
    }
    assert.equal((await call(client, "/v3lockpb.Lock/Unlock", encode("UnlockRequest", holder))).error, "");
    assert.equal((await client.response(waiters.shift()!)).trailers["grpc-status"], "0");
    for (const id of waiters) client.reset(id);
    await eventually(
      "all memory to be released",
      () => server.ports.heldRequestBytes === 0 && memory.keptBytes === idleBytes,
    );
  });
});

it("a full member refuses new leases, and keeps the connections of those that it has granted", async () => {
  const server = await BoundedServer.start(limits, undefined, 4 * 1024 * 1024);
  const grant = (client: RawClient) =>
    call(client, "/etcdserverpb.Lease/LeaseGrant", encode("LeaseGrantRequest", { TTL: 600n }));
  try {
    const holders: RawClient[] = [];
    let error = "";
    while (error === "" && holders.length < 70) {
      holders.push(await server.readingClient());
      ({ error } = await grant(holders.at(-1)!));
    }
    assert.match(error, /--memory-limit/);
    // The refused client can still renew a lease from another member.
    nextId += 2;
    holders.at(-1)!.call(nextId, "/etcdserverpb.Lease/LeaseKeepAlive");
    await holders.at(-1)!.sync();
    for (let count = 0; count < 8; count++) await call(await server.readingClient(), putPath, put);
    for (const holder of holders) assert.equal((await grant(holder)).error, "");
  } finally {
    await server.stop();
  }
});
