/** Tests small responses that share a connection with large, unread ones. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  LeaseGrantRequestSchema,
  LeaseGrantResponseSchema,
  LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
  PutRequestSchema,
  RangeRequestSchema,
  TxnRequestSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { grpcMessage, grpcMessages, type RawClient } from "../../../src/transport/testing/raw-client.ts";
import { BoundedServer, limits } from "./bounded-server.ts";

const MiB = 1024 * 1024;
const text = (value: string) => new TextEncoder().encode(value);
const rangePath = "/etcdserverpb.KV/Range";

const watchMessage = (request: MessageInitShape<typeof WatchRequestSchema>) =>
  grpcMessage(toBinary(WatchRequestSchema, create(WatchRequestSchema, request)));

describe("small responses", () => {
  let server: BoundedServer;
  let client: RawClient;
  let nextId = 101;

  /** Opens a stream whose response the client reads. */
  function open(path: string): number {
    const id = nextId;
    nextId += 2;
    client.call(id, path);
    client.windowUpdate(id, MiB);
    return id;
  }

  async function request(path: string, message: Uint8Array): Promise<Buffer> {
    const id = open(path);
    client.data(id, grpcMessage(message), true);
    const { trailers, body } = await client.response(id);
    assert.equal(trailers["grpc-status"], "0");
    return grpcMessages(body)[0]!;
  }

  const put = () =>
    request("/etcdserverpb.KV/Put", toBinary(PutRequestSchema, create(PutRequestSchema, { key: text("k") })));

  /** Waits for `count` messages on a stream and returns the last one. */
  const messageOf = (id: number, count: number) =>
    client.until(`${count} messages on ${id}`, () => grpcMessages(client.bodyOf(id))[count - 1]);

  before(async () => {
    server = await BoundedServer.start({ ...limits, connectionBytes: 2 * MiB, serverBytes: 100 * MiB });
    await server.fill("l", 200, 10_000);
    client = await server.stalledClient();
    const all = create(RangeRequestSchema, { key: text("l"), rangeEnd: text("m") });
    // Fill the row cache, because cached rows are read in the largest steps.
    const reader = await server.readingClient();
    reader.unary(1, rangePath, toBinary(RangeRequestSchema, all));
    await reader.response(1);
    for (let id = 1; id < 41; id += 2) client.unary(id, rangePath, toBinary(RangeRequestSchema, all));
    await eventually("reads to block", () => server.ports.sendBudget.waitingCalls >= 15);
  });
  after(() => server?.stop());

  it("overtake large ones: unary calls", async () => {
    await put();
    const get = create(RangeRequestSchema, { key: text("l000000") });
    assert.ok((await request(rangePath, toBinary(RangeRequestSchema, get))).length > 10_000);
    const few = create(RangeRequestSchema, { key: text("l"), rangeEnd: text("m"), limit: 3n });
    assert.ok((await request(rangePath, toBinary(RangeRequestSchema, few))).length > 30_000);
    const read = { request: { case: "requestRange" as const, value: get } };
    const txn = create(TxnRequestSchema, { success: [read] });
    assert.ok((await request("/etcdserverpb.KV/Txn", toBinary(TxnRequestSchema, txn))).length > 10_000);
  });

  it("overtake large ones: watch events and progress notifications", async () => {
    const id = open("/etcdserverpb.Watch/Watch");
    client.data(
      id,
      watchMessage({ requestUnion: { case: "createRequest", value: { key: text("k") } } }),
      false,
    );
    await messageOf(id, 1);
    for (let count = 2; count < 6; count++) {
      await put();
      const { events } = fromBinary(WatchResponseSchema, await messageOf(id, count));
      assert.equal(events.length, 1);
    }
    client.data(id, watchMessage({ requestUnion: { case: "progressRequest", value: {} } }), false);
    assert.equal(fromBinary(WatchResponseSchema, await messageOf(id, 6)).events.length, 0);
  });

  it("overtake large ones: lease renewals", async () => {
    const grant = toBinary(LeaseGrantRequestSchema, create(LeaseGrantRequestSchema, { TTL: 100n }));
    const { ID } = fromBinary(
      LeaseGrantResponseSchema,
      await request("/etcdserverpb.Lease/LeaseGrant", grant),
    );
    const id = open("/etcdserverpb.Lease/LeaseKeepAlive");
    const renew = grpcMessage(
      toBinary(LeaseKeepAliveRequestSchema, create(LeaseKeepAliveRequestSchema, { ID })),
    );
    for (let count = 1; count < 5; count++) {
      client.data(id, renew, false);
      assert.equal(fromBinary(LeaseKeepAliveResponseSchema, await messageOf(id, count)).TTL, 100n);
    }
  });

  it("leave the large responses intact", async () => {
    server.read(client);
    for (let id = 1; id < 41; id += 2) {
      const { trailers, body } = await client.response(id);
      assert.equal(trailers["grpc-status"], "0");
      assert.ok(body.length > 200 * 10_000);
    }
  });
});
