/**
 * Deletions whose events or previous values exceed the send budget. The reference is a member that holds them
 * in memory.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, it, type TestContext } from "node:test";
import { fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  KV,
  type RequestOpSchema,
  Watch,
  type WatchCreateRequestSchema,
  WatchResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { Revision } from "../../../src/lib/ids.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { grpcMessage, grpcMessages, type RawClient } from "../../../src/transport/testing/raw-client.ts";
import { bytesOf, encodeRequest, pathOf, TestClient } from "../../framework/test-client.ts";
import { BoundedServer, limits } from "./bounded-server.ts";

type WatchInit = MessageInitShape<typeof WatchCreateRequestSchema>;
type Op = MessageInitShape<typeof RequestOpSchema>;

const KiB = 1024;
const keyCount = 1200;
const keysPerTxn = 120;
const deletionRevision = keyCount / keysPerTxn + 2;
const valueBytes = 2500;
const internalError = 2;
const all = { key: bytesOf("k"), rangeEnd: bytesOf("l") };
const put = (key: string, value = "new"): Op => ({
  request: { case: "requestPut", value: { key: bytesOf(key), value: bytesOf(value) } },
});
const remove = (range = all): Op => ({
  request: { case: "requestDeleteRange", value: { ...range, prevKv: true } },
});
const digest = (bytes: Uint8Array) => `${bytes.length} ${createHash("sha256").update(bytes).digest("hex")}`;

async function start(t: TestContext, serverBytes = 512 * KiB, heldResponseBytesMax = 64 * KiB * KiB) {
  const sendLimits = { ...limits, serverBytes, stallTimeoutMs: 600_000 };
  const server = await BoundedServer.start(sendLimits, undefined, undefined, { heldResponseBytesMax });
  t.after(() => server.stop());
  const client = new TestClient(`http://127.0.0.1:${server.port}`);
  for (let first = 0; first < keyCount; first += keysPerTxn) {
    const keys = Array.from(
      { length: keysPerTxn },
      (_, index) => `k${String(first + index).padStart(6, "0")}`,
    );
    await client.call(KV.method.txn, { success: keys.map((key) => put(key, key.padEnd(valueBytes))) });
  }
  return { server, client };
}

const startReference = (t: TestContext) => start(t, 64 * KiB * KiB);

function watch(raw: RawClient, watches: readonly WatchInit[]): void {
  raw.call(1, pathOf(Watch.method.watch));
  for (const value of watches) {
    raw.data(
      1,
      grpcMessage(encodeRequest(Watch.method.watch, { requestUnion: { case: "createRequest", value } })),
      false,
    );
  }
}

describe("a deletion that exceeds the send budget", () => {
  it("reaches its watchers in the same responses", async (t) => {
    const watches: WatchInit[] = [
      { ...all, prevKv: true },
      { ...all, prevKv: true, fragment: true },
      { ...all, filters: [0] },
      { ...all, prevKv: true, filters: [1] },
      { key: bytesOf("k000100"), rangeEnd: bytesOf("\0"), prevKv: true },
      { key: bytesOf("k000007"), prevKv: true },
    ];

    async function responsesOf({ server, client }: Awaited<ReturnType<typeof start>>) {
      const received = watches.map((): string[] => []);
      const progressed = Promise.withResolvers<void>();
      const requests = watches.map((value) => ({ requestUnion: { case: "createRequest" as const, value } }));
      let created = 0;
      const call = client.stream(Watch.method.watch, requests, (response) => {
        const { watchId, events, fragment } = response;
        if (response.created) created++;
        else if (watchId === -1n) progressed.resolve();
        else
          received[Number(watchId)]!.push(
            `${fragment} ${events.length} ${digest(toBinary(WatchResponseSchema, { ...response, header: undefined }))}`,
          );
      });
      await eventually("the watches", () => created === watches.length);

      const success = [put("l"), remove({ key: all.key, rangeEnd: bytesOf("kz") }), put("kz")];
      await client.call(KV.method.txn, { success });
      await client.put("k000007", "later");
      call.send(encodeRequest(Watch.method.watch, { requestUnion: { case: "progressRequest", value: {} } }));
      await Promise.race([progressed.promise, call.ended]);
      call.cancel();

      await eventually("the release of all pins", () => server.server.store.pins.oldest! >= deletionRevision);
      return received;
    }

    const expected = await responsesOf(await startReference(t));
    assert.ok(expected[1]!.length > expected[0]!.length);
    assert.deepEqual(await responsesOf(await start(t)), expected);
  });

  it("is not held for a watcher that does not read, and survives a compaction", async (t) => {
    const { server, client } = await start(t);
    await client.call(KV.method.deleteRange, all);
    const raw = await server.stalledClient();
    watch(raw, [{ ...all, prevKv: true, startRevision: BigInt(deletionRevision) }]);
    await eventually("the first events", () => server.usedBytes > 100 * KiB);

    await client.call(KV.method.compact, { revision: BigInt(await client.put("later", "")) });
    assert.ok(server.usedBytes < 512 * KiB, `${server.usedBytes} bytes are held`);

    server.read(raw);
    await eventually(
      "the last event",
      () => raw.bodyOf(1).length > keyCount * valueBytes && server.holdsNothing(raw),
    );
    await raw.sync();
    const { events } = fromBinary(WatchResponseSchema, grpcMessages(raw.bodyOf(1))[1]!);
    assert.equal(events.filter(({ prevKv }) => prevKv?.value.length === valueBytes).length, keyCount);
  });

  for (const overlap of [false, true]) {
    it(`is not held for many watchers of ${overlap ? "overlapping" : "disjoint"} parts at once`, async (t) => {
      const { server, client } = await start(t);
      const partKeys = 100;
      const keyAt = (index: number) => bytesOf(`k${String(index).padStart(6, "0")}`);
      const clients: RawClient[] = [];
      for (let part = 0; part < keyCount / partKeys; part++) {
        const first = overlap ? part : part * partKeys;
        const raw = await server.stalledClient();
        watch(raw, [{ key: keyAt(first), rangeEnd: keyAt(first + partKeys), prevKv: true }]);
        clients.push(raw);
      }
      const { watchHub } = server.server;
      await eventually("the watches", () => watchHub.counts.watchers === clients.length);

      await client.call(KV.method.deleteRange, all);
      await eventually("the first events", () => server.usedBytes > 100 * KiB && !watchHub.hasWork);
      assert.ok(server.usedBytes < 1500 * KiB, `${server.usedBytes} bytes are held`);

      for (const raw of clients) server.read(raw);
      await eventually("all events", () =>
        clients.every((raw) => raw.bodyOf(1).length > partKeys * valueBytes),
      );
      await eventually("the end of the responses", () => server.holdsNothing(...clients));
      for (const raw of clients) {
        await raw.sync();
        const counts = grpcMessages(raw.bodyOf(1)).map(
          (bytes) => fromBinary(WatchResponseSchema, bytes).events.length,
        );
        assert.deepEqual(counts, [0, partKeys]);
      }
    });
  }

  for (const fragment of [false, true]) {
    it(`ends ${fragment ? "a watch with fragments" : "the stream"} if a compaction cannot wait`, async (t) => {
      const { server, client } = await start(t);
      await client.call(KV.method.deleteRange, all);
      const raw = await server.stalledClient();
      watch(raw, [{ ...all, prevKv: true, fragment, startRevision: BigInt(deletionRevision) }]);
      await eventually("the first events", () => server.usedBytes > 100 * KiB);

      const revision = await client.put("later", "");
      await client.call(KV.method.compact, { revision: BigInt(revision) });
      server.server.store.expireReads(revision as Revision);
      server.read(raw);

      if (!fragment) return assert.equal((await raw.response(1)).resetCode, internalError);

      await eventually(
        "the cancellation",
        () => server.server.watchHub.counts.watchers === 0 && server.holdsNothing(raw),
      );
      await raw.sync();
      const last = fromBinary(WatchResponseSchema, grpcMessages(raw.bodyOf(1)).at(-1)!);
      assert.deepEqual([last.canceled, last.compactRevision], [true, BigInt(revision)]);
    });
  }

  const upper = { key: bytesOf("k000600"), rangeEnd: all.rangeEnd };
  const requests = {
    alone: [pathOf(KV.method.deleteRange), encodeRequest(KV.method.deleteRange, { ...all, prevKv: true })],
    "in a transaction": [
      pathOf(KV.method.txn),
      encodeRequest(KV.method.txn, {
        success: [put("a"), { request: { case: "requestTxn", value: { success: [remove()] } } }, put("z")],
      }),
    ],
    "after a deletion of some of its keys": [
      pathOf(KV.method.txn),
      encodeRequest(KV.method.txn, { success: [remove(upper), remove()] }),
    ],
  } as const;

  for (const [name, [path, message]] of Object.entries(requests)) {
    it(`returns the same previous values ${name}`, async (t) => {
      const reference = await (await startReference(t)).server.readingClient();
      reference.unary(1, path, message);
      const expected = (await reference.response(1)).body;
      assert.ok(expected.length > keyCount * valueBytes);

      const { server, client } = await start(t);
      const raw = await server.stalledClient();
      raw.unary(1, path, message);
      await eventually("the deletion", () => server.server.store.revision >= deletionRevision);
      await client.call(KV.method.compact, { revision: BigInt(await client.put("later", "")) });
      assert.ok(server.usedBytes < 0.6 * expected.length, `${server.usedBytes} bytes are held`);

      server.read(raw);
      assert.equal(digest((await raw.response(1)).body), digest(expected));
    });
  }
});

const envelope = (json: object) => grpcMessage(Buffer.from(JSON.stringify(json)));
const allJson = { key: btoa("k"), range_end: btoa("l") };
const watchJson = { create_request: { ...allJson, prev_kv: true, start_revision: deletionRevision } };
const watchMessage = grpcMessage(
  encodeRequest(Watch.method.watch, {
    requestUnion: {
      case: "createRequest",
      value: { ...all, prevKv: true, startRevision: BigInt(deletionRevision) },
    },
  }),
);
const watchPath = pathOf(Watch.method.watch);

/** A path, a content type and a body. */
type HttpCall = readonly [string, string, string | Uint8Array];

const httpWatches: Readonly<Record<string, HttpCall>> = {
  JSON: ["/v3/watch", "application/json", JSON.stringify(watchJson)],
  Connect: [watchPath, "application/connect+json", envelope(watchJson)],
  "gRPC-web": [watchPath, "application/grpc-web+proto", watchMessage],
  "gRPC-web as text": [watchPath, "application/grpc-web-text", Buffer.from(watchMessage).toString("base64")],
};

/** Posts over HTTP/2, and reads only the start of the response. */
async function stalledPost(server: BoundedServer, [path, type, body]: HttpCall): Promise<RawClient> {
  const raw = await server.stalledClient();
  raw.headers(
    1,
    [
      [":method", "POST"],
      [":scheme", "http"],
      [":authority", "test"],
      [":path", path],
      ["content-type", type],
    ],
    false,
  );
  raw.data(1, Buffer.from(body), true);
  raw.windowUpdate(1, 32 * KiB);
  await eventually("the start of the response", () => raw.bodyOf(1).length === 32 * KiB);
  return raw;
}

describe("a response over HTTP that exceeds the send budget", () => {
  it("reaches a watcher unchanged, and is not held meanwhile", async (t) => {
    const [reference, bounded] = [await startReference(t), await start(t)];
    for (const { client } of [reference, bounded]) {
      await client.call(KV.method.deleteRange, all);
      await client.put("k", "end");
    }

    async function bodyFrom(server: BoundedServer, call: HttpCall) {
      const raw = await stalledPost(server, call);
      const heldBytes = server.usedBytes;
      server.read(raw);
      await eventually(
        "the last event",
        () => raw.bodyOf(1).length > keyCount * valueBytes && server.holdsNothing(raw),
      );
      const body = Buffer.from(raw.bodyOf(1));
      raw.destroy();
      // The next event may or may not have arrived.
      return { heldBytes, start: digest(body.subarray(0, keyCount * valueBytes)) };
    }

    for (const [name, call] of Object.entries(httpWatches)) {
      const { heldBytes, start } = await bodyFrom(bounded.server, call);
      assert.ok(heldBytes < KiB * KiB, `${name}: ${heldBytes} bytes are held`);
      assert.equal(start, (await bodyFrom(reference.server, call)).start, name);
    }
    await eventually(
      "the release of all pins",
      () => (bounded.server.server.store.pins.oldest ?? Infinity) >= deletionRevision,
    );
  });

  it("is followed by the watcher's later events", async (t) => {
    const { server, client } = await start(t);
    await client.call(KV.method.deleteRange, all);
    const raw = await stalledPost(server, httpWatches["JSON"]!);
    await client.put("k", "end");
    server.read(raw);

    const lines = () => Buffer.from(raw.bodyOf(1)).toString().split("\n").slice(0, -1);
    await eventually("three responses", () => lines().length === 3);
    assert.deepEqual(
      lines().map((line) => JSON.parse(line).result.events?.length),
      [undefined, keyCount, 1],
    );
  });

  for (const name of ["JSON", "gRPC-web"]) {
    it(`is aborted if a compaction cannot wait for a watcher over ${name}`, async (t) => {
      const { server, client } = await start(t);
      await client.call(KV.method.deleteRange, all);
      const raw = await stalledPost(server, httpWatches[name]!);

      const revision = await client.put("later", "");
      await client.call(KV.method.compact, { revision: BigInt(revision) });
      server.server.store.expireReads(revision as Revision);
      server.read(raw);

      assert.equal((await raw.response(1)).resetCode, internalError);
      await eventually(
        "the cleanup",
        () => server.server.watchHub.counts.watchers === 0 && server.holdsNothing(raw),
      );
    });
  }

  const deletion = { ...allJson, prev_kv: true };
  const nested = { success: [{ request_txn: { success: [{ request_delete_range: deletion }] } }] };
  for (const [method, request] of Object.entries({ range: allJson, deleterange: deletion, txn: nested })) {
    it(`of ${method} is unchanged, and is not held for a client that does not read`, async (t) => {
      const path = `/v3/kv/${method}`;
      const body = JSON.stringify(request);
      const reference = await startReference(t);
      const expected = await fetch(`http://127.0.0.1:${reference.server.port}${path}`, {
        method: "POST",
        body,
      });

      const { server } = await start(t, 512 * KiB, KiB * KiB);
      const raw = await stalledPost(server, [path, "application/json", body]);
      assert.ok(server.usedBytes < KiB * KiB, `${server.usedBytes} bytes are held`);

      server.read(raw);
      assert.equal(
        digest((await raw.response(1)).body),
        digest(new Uint8Array(await expected.arrayBuffer())),
      );
      await eventually("the release of the send budget", () => server.holdsNothing(raw));
    });
  }
});

it("a response that cannot be read again and does not fit into memory is rejected", async (t) => {
  const { client } = await start(t, 512 * KiB, KiB * KiB);
  const byValue = { ...all, sortTarget: 4, sortOrder: 1 } as const;
  for (const request of [byValue, { ...all, sortOrder: 2 }, { ...all, minModRevision: 1n }] as const) {
    await assert.rejects(
      client.call(KV.method.range, request),
      /range needs more than 1048576 bytes of memory/,
    );
    assert.equal((await client.call(KV.method.range, { ...request, limit: 10n })).kvs.length, 10);
  }
  await assert.rejects(client.call(KV.method.range, { ...byValue, keysOnly: true }), /range needs more/);

  const range: Op = { request: { case: "requestRange", value: all } };
  const upper = remove({ key: bytesOf("k001190"), rangeEnd: all.rangeEnd });
  for (const success of [[range], [put("a"), range], [upper, remove()]]) {
    await assert.rejects(
      client.call(KV.method.txn, { success }),
      /would exceed 1048576 bytes; nothing was written/,
    );
  }
  assert.equal((await client.call(KV.method.range, { ...all, countOnly: true })).count, BigInt(keyCount));
});
