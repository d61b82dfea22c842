/** Deletions whose events or previous values exceed the send budget. The reference is a member that holds them in memory. */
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
import { grpcMessage, grpcMessages, type RawClient } from "../../../src/transport/testing/raw-client.ts";
import { waitFor } from "../../../src/transport/testing/wait-for.ts";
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

async function start(t: TestContext, serverBytes = 512 * KiB) {
  const server = await BoundedServer.start({ ...limits, serverBytes, stallTimeoutMs: 600_000 });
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
      await waitFor("the watches", () => created === watches.length);

      const success = [put("l"), remove({ key: all.key, rangeEnd: bytesOf("kz") }), put("kz")];
      await client.call(KV.method.txn, { success });
      await client.put("k000007", "later");
      call.send(encodeRequest(Watch.method.watch, { requestUnion: { case: "progressRequest", value: {} } }));
      await Promise.race([progressed.promise, call.ended]);
      call.cancel();

      await waitFor("the release of all pins", () => server.server.store.pins.oldest! >= deletionRevision);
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
    await waitFor("the first events", () => server.usedBytes > 100 * KiB);

    await client.call(KV.method.compact, { revision: BigInt(await client.put("later", "")) });
    assert.ok(server.usedBytes < 512 * KiB, `${server.usedBytes} bytes are held`);

    server.read(raw);
    await waitFor(
      "the last event",
      () => raw.bodyOf(1).length > keyCount * valueBytes && server.usedBytes === 0,
    );
    await raw.sync();
    const { events } = fromBinary(WatchResponseSchema, grpcMessages(raw.bodyOf(1))[1]!);
    assert.equal(events.filter(({ prevKv }) => prevKv?.value.length === valueBytes).length, keyCount);
  });

  for (const fragment of [false, true]) {
    it(`ends ${fragment ? "a watch with fragments" : "the stream"} if a compaction cannot wait`, async (t) => {
      const { server, client } = await start(t);
      await client.call(KV.method.deleteRange, all);
      const raw = await server.stalledClient();
      watch(raw, [{ ...all, prevKv: true, fragment, startRevision: BigInt(deletionRevision) }]);
      await waitFor("the first events", () => server.usedBytes > 100 * KiB);

      const revision = await client.put("later", "");
      await client.call(KV.method.compact, { revision: BigInt(revision) });
      server.server.store.expireReads(revision as Revision);
      server.read(raw);

      if (!fragment) return assert.equal((await raw.response(1)).resetCode, internalError);

      await waitFor(
        "the cancellation",
        () => server.server.watchHub.counts.watchers === 0 && server.usedBytes === 0,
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
      await waitFor("the deletion", () => server.server.store.revision >= deletionRevision);
      await client.call(KV.method.compact, { revision: BigInt(await client.put("later", "")) });
      assert.ok(server.usedBytes < 0.6 * expected.length, `${server.usedBytes} bytes are held`);

      server.read(raw);
      assert.equal(digest((await raw.response(1)).body), digest(expected));
    });
  }

  it("returns its previous values over JSON", async (t) => {
    const { server } = await start(t);
    const body = JSON.stringify({ key: btoa("k"), range_end: btoa("l"), prev_kv: true });
    const response = await fetch(`http://127.0.0.1:${server.port}/v3/kv/deleterange`, {
      method: "POST",
      body,
    });
    assert.equal(((await response.json()) as { prev_kvs: unknown[] }).prev_kvs.length, keyCount);
  });
});
