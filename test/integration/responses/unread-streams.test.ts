/** Tests streams that a client does not read alongside calls on the same connection that it does read. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import {
  PutRequestSchema,
  RangeRequestSchema,
  WatchRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { grpcMessage, grpcMessages, type RawClient } from "../../../src/transport/testing/raw-client.ts";
import { BoundedServer, limits, wideWindow } from "./bounded-server.ts";

const MiB = 1024 * 1024;
const span = { key: Buffer.from("l"), rangeEnd: Buffer.from("m") };
const range = toBinary(RangeRequestSchema, create(RangeRequestSchema, span));
const watch = (value: { key: Uint8Array; startRevision?: bigint }) =>
  toBinary(
    WatchRequestSchema,
    create(WatchRequestSchema, { requestUnion: { case: "createRequest", value } }),
  );
const watchPath = "/etcdserverpb.Watch/Watch";

const streams = {
  watches: [watchPath, watch({ ...span, startRevision: 1n })],
  "range streams": ["/etcdserverpb.KV/RangeStream", range],
} as const;

describe("unread streams", () => {
  let server: BoundedServer;
  before(async () => {
    server = await BoundedServer.start({ ...limits, serverBytes: 100 * MiB });
    await server.fill("l", 150, 10_000);
  });
  after(() => server?.stop());

  /** Starts a call whose responses the client reads. */
  function start(client: RawClient, id: number, path: string, message: Uint8Array): void {
    client.call(id, path);
    client.windowUpdate(id, wideWindow);
    client.data(id, grpcMessage(message), true);
  }

  it("do not block lease renewals even when they exceed the server's limit", async () => {
    const full = await BoundedServer.start({ ...limits, serverBytes: 50_000, stallTimeoutMs: 600_000 });
    await full.fill("l", 6, 10_000);
    const client = await full.stalledClient();
    client.unary(1, ...streams["range streams"]);
    await eventually(
      "the limit to be exceeded",
      () => full.ports.methods.get(streams["range streams"][0])!.counters.messagesSent > 0,
    );
    assert.ok(full.usedBytes > 50_000);
    start(client, 3, "/etcdserverpb.Lease/LeaseKeepAlive", Uint8Array.of(0x08, 1));
    await client.until("the renewal", () => grpcMessages(client.bodyOf(3))[0]);
    await full.stop();
  });

  it("cannot grow without limit by opening one range stream after another", async (t) => {
    const serverBytes = 200_000;
    const small = await BoundedServer.start({ ...limits, serverBytes, stallTimeoutMs: 600_000 });
    t.after(() => small.stop());
    await small.fill("l", 4, 10_000);
    const client = await small.stalledClient();

    const ids = Array.from({ length: 50 }, (_, at) => 2 * at + 1);
    for (const id of ids) {
      const usedBytes = small.usedBytes;
      client.unary(id, ...streams["range streams"]);
      const hasSettled = () => small.usedBytes > usedBytes || small.ports.sendBudget.waitingCalls > 0;
      await eventually("the stream to send or wait", hasSettled);
    }
    assert.ok(small.usedBytes < 2 * serverBytes, `the server holds ${small.usedBytes} bytes`);

    small.read(client);
    for (const id of ids) assert.equal((await client.response(id)).trailers["grpc-status"], "0");
  });

  for (const [name, [path, message]] of Object.entries(streams)) {
    it(`do not block puts, large ranges or other watches: ${name}`, async () => {
      const client = await server.stalledClient();
      client.windowUpdate(0, wideWindow);
      client.settings([[4, 1000]]);
      for (let id = 1; id < 20; id += 2) client.unary(id, path, message);
      await client.until("a full window", () => client.bodyOf(1).length === 1000);
      assert.ok(server.usedBytes > limits.connectionBytes);

      const key = Buffer.from(`x ${name}`);
      start(client, 101, watchPath, watch({ key }));
      await client.until("the watch", () => grpcMessages(client.bodyOf(101))[0]);
      start(
        client,
        103,
        "/etcdserverpb.KV/Put",
        toBinary(PutRequestSchema, create(PutRequestSchema, { key })),
      );
      assert.equal((await client.response(103)).trailers["grpc-status"], "0");
      await client.until("the event", () => grpcMessages(client.bodyOf(101))[1]);
      start(client, 105, "/etcdserverpb.KV/Range", range);
      assert.ok((await client.response(105)).body.length > 1_500_000);

      client.windowUpdate(19, wideWindow);
      await client.until("the rest of a stream", () => client.bodyOf(19).length > 1_500_000);
      client.destroy();
    });
  }
});
