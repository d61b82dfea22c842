/**
 * Tests that a client that does not read its responses uses bounded memory and does not affect other clients.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { after, before, describe, it } from "node:test";
import {
  create as createMessage,
  fromBinary,
  type MessageInitShape,
  toBinary,
  toJsonString,
} from "@bufbuild/protobuf";
import {
  CompactionRequestSchema,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  RangeRequestSchema,
  RangeResponseSchema,
  TxnRequestSchema,
  WatchRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { grpcMessage, grpcMessages, type RawClient } from "../../../src/transport/testing/raw-client.ts";
import { BoundedServer, limits } from "./bounded-server.ts";

const rangePath = "/etcdserverpb.KV/Range";
const text = (value: string) => new TextEncoder().encode(value);
const enhanceYourCalm = 11;

type RangeInit = MessageInitShape<typeof RangeRequestSchema>;

const all = (prefix: string): RangeInit => ({ key: text(prefix), rangeEnd: text(`${prefix}~`) });
const rangeMessage = (init: RangeInit) =>
  toBinary(RangeRequestSchema, createMessage(RangeRequestSchema, init));

function txnMessage(range: RangeInit): Uint8Array {
  const success = [{ request: { case: "requestRange" as const, value: range } }];
  return toBinary(TxnRequestSchema, createMessage(TxnRequestSchema, { success }));
}

/**
 * A range over this many rows returns about 215 KB: above the large-response threshold and below the
 * per-connection budget.
 */
const rows = 200;
const responseBytes = 215_000;
/** A range over these rows returns 2 MB. */
const largeRows = 200;
const largeValueBytes = 10_000;

const byMod = {
  sortTarget: RangeRequest_SortTarget.MOD,
  sortOrder: RangeRequest_SortOrder.DESCEND,
};
const reads: Record<string, { readonly path: string; readonly message: Uint8Array }> = {
  ranges: { path: rangePath, message: rangeMessage(all("a")) },
  "sorted ranges": { path: rangePath, message: rangeMessage({ ...all("a"), ...byMod }) },
  transactions: { path: "/etcdserverpb.KV/Txn", message: txnMessage(all("a")) },
  // A small value is always sent to a get that has been waiting for a read index.
  gets: { path: rangePath, message: rangeMessage({ key: text("a000000"), serializable: true }) },
};

describe("unread responses", () => {
  let server: BoundedServer;
  let bystander: RawClient;
  let nextId = 1;

  /** Runs a range request on another connection and returns the response body. */
  async function bodyOf(init: RangeInit): Promise<Buffer> {
    const id = nextId;
    nextId += 2;
    bystander.unary(id, rangePath, rangeMessage(init));
    const { trailers, body } = await bystander.response(id);
    assert.equal(trailers["grpc-status"], "0");
    return body;
  }

  const request = async (init: RangeInit) => (await bodyOf(init)).length;

  /** Compacts past every read in progress. With `isUrgent`, expires them as such a compaction does. */
  async function compact({ isUrgent = true } = {}): Promise<void> {
    const { store } = server.server;
    await server.fill("b", 1);
    const client = await server.readingClient();
    const request = createMessage(CompactionRequestSchema, { revision: BigInt(store.revision) });
    client.unary(1, "/etcdserverpb.KV/Compact", toBinary(CompactionRequestSchema, request));
    await client.response(1);
    await server.server.machine.storage.writer.flush();
    if (isUrgent) store.expireReads(store.revision);
  }

  before(async () => {
    server = await BoundedServer.start();
    await server.fill("a", rows);
    await server.fill("l", largeRows, largeValueBytes);
    bystander = await server.readingClient();
  });
  after(() => server?.stop());

  for (const [name, { path, message }] of Object.entries(reads)) {
    const calls = name === "gets" ? 900 : 60;
    const bodyBytesMin = name === "gets" ? 1000 : rows * 1000;

    it(`use bounded memory: ${name}`, async () => {
      const handledBefore = server.ports.methods.get(path)!.counters.handled[0]!;
      const client = await server.stalledClient();
      for (let i = 0; i < calls; i++) client.unary(2 * i + 1, path, message);
      await client.sync();
      await server.waitUntilIdle(path, handledBefore + calls);
      assert.ok(server.ports.sendBudget.waitingCalls > 0, "some calls are waiting");
      // The connection's budget, plus its largest response, plus the output of the last time slice.
      assert.ok(server.usedBytes <= limits.connectionBytes + 3 * responseBytes, `${server.usedBytes} bytes`);
      assert.ok((await request({ key: text("a000000") })) > 1000);
      assert.ok((await request(all("a"))) > rows * 1000);

      // Cancelled calls leave the queue.
      const waiting = server.ports.sendBudget.waitingCalls;
      for (let i = calls - 10; i < calls; i++) client.reset(2 * i + 1);
      await eventually(
        "ten calls to leave the queue",
        () => server.ports.sendBudget.waitingCalls === waiting - 10,
      );

      server.read(client);
      for (let i = 0; i < calls - 10; i++) {
        const { trailers, body } = await client.response(2 * i + 1);
        assert.equal(trailers["grpc-status"], "0");
        assert.equal(grpcMessages(body).length, 1);
        assert.ok(body.length > bodyBytesMin);
      }
      client.destroy();
      await eventually(
        "all memory to be released",
        () => server.usedBytes === 0 && server.server.machine.scheduler.active === 0,
      );
    });
  }

  it("do not outlive their deadlines or their connection", async () => {
    const client = await server.stalledClient();
    const message = rangeMessage(all("a"));
    for (let i = 0; i < 30; i++) client.unary(2 * i + 1, rangePath, message);
    await eventually("calls to wait", () => server.ports.sendBudget.waitingCalls > 0);
    const id = 61;
    client.call(id, rangePath, [["grpc-timeout", "50m"]]);
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    client.data(id, Buffer.concat([prefix, message]), true);
    assert.equal((await client.response(id)).trailers["grpc-status"], "4");
    client.destroy();
    await eventually(
      "all memory to be released",
      () => server.usedBytes === 0 && server.server.machine.scheduler.active === 0,
    );
    assert.equal(server.ports.sendBudget.waitingCalls, 0);
  });

  it("do not block compaction", async () => {
    const { scheduler } = server.server.machine;
    const client = await server.stalledClient();
    const calls = 20;
    // A stream always stops in the middle of its read. A unary read may finish first, or wait before it
    // starts.
    client.unary(1, "/etcdserverpb.KV/RangeStream", rangeMessage(all("l")));
    await eventually("the stream to block", () => server.ports.sendBudget.pendingBytes > 0);
    for (let i = 1; i < calls; i++) client.unary(2 * i + 1, rangePath, rangeMessage(all("l")));
    await eventually("reads to block", () => server.ports.sendBudget.waitingCalls > 0);
    await compact();
    server.read(client);
    const codes = new Set<string | undefined>();
    for (let i = 0; i < calls; i++) codes.add((await client.response(2 * i + 1)).trailers["grpc-status"]);
    assert.deepEqual([...codes], ["11", "0"]);
    client.destroy();
    await eventually("all memory to be released", () => server.usedBytes === 0 && scheduler.active === 0);
  });

  it("use bounded memory: watches", async () => {
    const path = "/etcdserverpb.Watch/Watch";
    const client = await server.stalledClient();
    const value = { key: text("w"), rangeEnd: text("x") };
    const create = { requestUnion: { case: "createRequest" as const, value } };
    const streams = 30;
    for (let i = 0; i < streams; i++) {
      client.call(2 * i + 1, path);
      client.data(
        2 * i + 1,
        grpcMessage(toBinary(WatchRequestSchema, createMessage(WatchRequestSchema, create))),
        false,
      );
    }
    await eventually("all watches", () => server.server.watchHub.counts.watchers === streams);
    const keys = 400;
    await server.fill("w", keys);
    await eventually("watchers to be notified", () => !server.server.watchHub.hasWork);
    assert.ok(server.usedBytes <= 4 * limits.connectionBytes, `${server.usedBytes} bytes`);
    server.read(client);
    await eventually("all events", () => {
      for (let i = 0; i < streams; i++) if (client.bodyOf(2 * i + 1).length < keys * 1000) return false;
      return true;
    });
    client.destroy();
    await eventually("all memory to be released", () => server.usedBytes === 0);
  });

  const ranges = Array.from({ length: 8 }, () => all("l"));
  const large = { success: ranges.map((value) => ({ request: { case: "requestRange" as const, value } })) };
  const largeTxn = createMessage(TxnRequestSchema, large);
  const protocols: Record<
    string,
    { readonly path: string; readonly type: string; readonly body: Uint8Array }
  > = {
    JSON: {
      path: "/v3/kv/txn",
      type: "application/json",
      body: text(toJsonString(TxnRequestSchema, largeTxn)),
    },
    "gRPC-web": {
      path: "/etcdserverpb.KV/Txn",
      type: "application/grpc-web+proto",
      body: grpcMessage(toBinary(TxnRequestSchema, largeTxn)),
    },
  };
  for (const [name, { path, type, body }] of Object.entries(protocols)) {
    it(`count against the budget on every protocol: ${name}`, async () => {
      const socket = connect({ port: server.port, host: "127.0.0.1" });
      socket.on("error", () => {});
      socket.write(`POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: ${type}\r\n`);
      socket.write(`Content-Length: ${body.length}\r\n\r\n`);
      socket.write(body);
      await eventually(
        "the response to be buffered",
        () => server.usedBytes > 8 * largeRows * largeValueBytes,
      );
      socket.destroy();
      await eventually("all memory to be released", () => server.usedBytes === 0);
    });
  }

  it("give their memory back at the limit, and are still delivered intact after a compaction", async () => {
    const slow = [await server.stalledClient(), await server.stalledClient()];
    const message = rangeMessage(all("l"));
    const expected = await bodyOf(all("l"));
    // One client has received a part of its response, and the other not even the prefix.
    for (const client of slow) client.unary(1, rangePath, message);
    slow[0]!.windowUpdate(1, 50_000);
    await eventually("both responses", () =>
      slow.every(({ frames }) => frames.some(({ type }) => type === 1)),
    );
    await server.fill("l", 1, 5);
    await eventually("the memory to be taken back", () => server.usedBytes < limits.serverBytes);
    await compact({ isUrgent: false });
    for (const client of slow) {
      server.read(client);
      assert.ok((await client.response(1)).body.equals(expected));
    }
    const { backend, store } = server.server.machine.storage;
    await eventually("the compaction", () => backend.position.compactedRevision === store.compactRevision);
    await eventually("all memory to be released", () => server.holdsNothing(...slow));
  });

  it("are never in memory as a whole if they exceed the budget, and end at an urgent compaction", async () => {
    await server.fill("m", 300, largeValueBytes);
    const both = { key: text("l"), rangeEnd: text("n"), limit: 490n };
    const response = fromBinary(RangeResponseSchema, grpcMessages(await bodyOf(both))[0]!);
    assert.deepEqual([response.kvs.length, response.count, response.more], [490, 500n, true]);
    const client = await server.stalledClient();
    client.unary(1, rangePath, rangeMessage(both));
    client.windowUpdate(1, 1000);
    await client.until("the first bytes", () => client.bodyOf(1).length === 1000 || undefined);
    assert.ok(server.usedBytes < limits.serverBytes / 4, `${server.usedBytes} bytes`);
    await compact();
    server.read(client);
    assert.equal(await client.resetCode(1), enhanceYourCalm);
  });
});
