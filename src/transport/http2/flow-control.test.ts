import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { IterationBudget } from "../../lib/iteration-budget.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { GrpcCall, GrpcHandler } from "../grpc.ts";
import {
  type Frame,
  grpcMessage,
  grpcMessages,
  type RawClient,
  requestFields,
} from "../testing/raw-client.ts";
import { testLimits, testRoutes } from "../testing/test-server.ts";
import { assertServes, unaryPath, withClient } from "../testing/with-client.ts";
import { ErrorCode } from "./protocol.ts";

const blobPath = "/test.Echo/Blob";
const MiB = 1024 * 1024;

/** Returns the test routes plus a streaming method whose calls start paused. */
function pausedRoutes(calls: GrpcCall[], messages: Uint8Array[]): ReadonlyMap<string, GrpcHandler> {
  const paused: GrpcHandler = {
    kind: "stream",
    open(call) {
      calls.push(call);
      call.pause();
      return { onMessage: (message) => messages.push(message), onHalfClose: () => call.end() };
    },
  };
  return new Map([...testRoutes, ["/test.Echo/Paused", paused]]);
}

function dataFrames(client: RawClient, streamId: number): Frame[] {
  return client.frames.filter(({ type, streamId: id }) => type === 0 && id === streamId);
}

describe("receiving", () => {
  const calls: GrpcCall[] = [];
  const messages: Uint8Array[] = [];
  const routes = pausedRoutes(calls, messages);

  it(
    "does not refill a paused call's window, and resets the stream on overrun",
    withClient(
      { streamWindowBytes: 65_535 },
      async (client) => {
        client.call(1, "/test.Echo/Paused");
        for (let sent = 0; sent < 60_000; sent += 10_000)
          client.data(1, grpcMessage(Buffer.alloc(9_995)), false);
        await client.sync();
        assert.equal(
          client.frames.some(({ type, streamId }) => type === 8 && streamId === 1),
          false,
        );
        client.data(1, grpcMessage(Buffer.alloc(9_995)), false);
        assert.equal(await client.resetCode(1), ErrorCode.flowControlError);
        assert.equal(calls.at(-1)!.cancelled, true);
        await assertServes(client, 3);
      },
      { routes },
    ),
  );

  it(
    "delivers all messages in order when a call resumes",
    withClient(
      { streamWindowBytes: 65_535 },
      async (client) => {
        messages.length = 0;
        client.call(1, "/test.Echo/Paused");
        const sent = Array.from({ length: 6 }, (_, index) => Buffer.alloc(9_995, index));
        for (const message of sent) client.data(1, grpcMessage(message), false);
        client.data(1, Buffer.alloc(0), true);
        await client.sync();
        assert.equal(messages.length, 0);
        calls.at(-1)!.resume();
        assert.equal((await client.response(1)).trailers["grpc-status"], "0");
        assert.deepEqual(
          messages.map((message) => Buffer.from(message)),
          sent,
        );
      },
      { routes },
    ),
  );

  it(
    "refills the window when a call resumes before the half-close",
    withClient(
      { streamWindowBytes: 65_535 },
      async (client) => {
        client.call(1, "/test.Echo/Paused");
        for (let count = 0; count < 6; count++) client.data(1, grpcMessage(Buffer.alloc(9_995)), false);
        await client.sync();
        calls.at(-1)!.resume();
        assert.equal((await client.frameOf(8, 1)).payload.readUInt32BE(0), 60_000);
      },
      { routes },
    ),
  );

  it(
    "accepts a message larger than the window",
    withClient(
      { streamWindowBytes: 65_535 },
      async (client) => {
        const message = Buffer.alloc(500_000, "large");
        const framed = grpcMessage(message);
        client.call(1, unaryPath);
        let granted = 65_535;
        let seen = 0;
        for (let at = 0; at < framed.length;) {
          const updates = client.frames.filter(({ type, streamId }) => type === 8 && streamId === 1);
          for (; seen < updates.length; seen++) granted += updates[seen]!.payload.readUInt32BE(0);
          const count = Math.min(16_384, framed.length - at, granted - at);
          if (count === 0) await client.sync();
          else client.data(1, framed.subarray(at, at + count), at + count === framed.length);
          at += count;
        }
        client.windowUpdate(1, MiB);
        client.windowUpdate(0, MiB);
        assert.deepEqual(grpcMessages((await client.response(1)).body), [message]);
      },
      { limits: { ...testLimits, maxReceiveBytes: MiB } },
    ),
  );

  it(
    "refills the connection window even if streams are unread",
    withClient(
      { connectionWindowBytes: 100_000 },
      async (client) => {
        for (let count = 0; count < 20; count++) {
          const id = 2 * count + 3;
          client.call(id, "/test.Echo/Paused");
          client.data(id, Buffer.alloc(10_000), false);
          await client.sync();
        }
        const updates = client.frames.filter(({ type, streamId }) => type === 8 && streamId === 0);
        assert.equal(updates.length, 1 + 4);
      },
      { routes },
    ),
  );

  it(
    "sends a stream WINDOW_UPDATE only for a request that needs it",
    withClient(
      {},
      async (client) => {
        const bodies = new Map([
          [1, grpcMessage(Buffer.alloc(200_000))],
          [3, grpcMessage(Buffer.alloc(300_000))],
        ]);
        for (const id of bodies.keys()) client.call(id, "/test.Echo/Blob");
        await client.upload(bodies, true);
        for (const id of bodies.keys())
          assert.equal((await client.response(id)).trailers["grpc-status"], "0");
        const updated = client.frames.filter(({ type, streamId }) => type === 8 && streamId > 0);
        assert.deepEqual(
          updated.map(({ streamId }) => streamId),
          [3],
        );
      },
      { limits: { ...testLimits, maxReceiveBytes: MiB } },
    ),
  );

  it(
    "counts padding against the window and refills it",
    withClient({ streamWindowBytes: 65_535 }, async (client) => {
      client.call(1, "/test.Echo/Stream");
      const message = grpcMessage(Buffer.from("m"));
      const padded = Buffer.concat([Buffer.of(255), message, Buffer.alloc(255)]);
      for (let count = 0; count < 300; count++) client.frame(0, 8, 1, padded);
      client.data(1, Buffer.alloc(0), true);
      assert.equal(grpcMessages((await client.response(1)).body).length, 300);
      assert.ok(client.frames.some(({ type, streamId }) => type === 8 && streamId === 1));
    }),
  );

  it(
    "shrinks the stream windows until buffered bytes are read",
    withClient(
      {},
      async (client) => {
        const initialWindows = () =>
          client.frames
            .filter(({ type, payload }) => type === 4 && payload.length === 6)
            .map(({ payload }) => payload.readUInt32BE(2));
        calls.length = 0;
        const ids = [1, 3, 5, 7];
        for (const id of ids) client.call(id, "/test.Echo/Paused");
        await client.upload(new Map(ids.map((id) => [id, grpcMessage(Buffer.alloc(16_000))])), false);
        for (const id of ids)
          for (const _ of [1, 2]) client.data(id, grpcMessage(Buffer.alloc(16_000)), false);
        await client.sync();
        assert.deepEqual(initialWindows(), [1024]);
        await assertServes(client, 9);
        for (const _ of [1, 2]) client.frame(4, 1, 0);
        for (const call of calls) call.resume();
        await client.sync();
        assert.deepEqual(initialWindows(), [1024, 64 * 1024]);
        assert.ok(calls.every(({ cancelled }) => !cancelled));
      },
      { routes, admission: { requestBytes: 8 * 150_000 } },
    ),
  );
});

describe("sending", () => {
  for (const [name, window] of [
    ["sent at once", MiB],
    ["queued behind a closed window", 0],
  ] as const) {
    it(
      `starts a DATA frame for each message ${name}`,
      withClient({}, async (client) => {
        client.settings([[4, window]]);
        client.call(1, "/test.Echo/Stream");
        const messages = [3, 0, 7, 20_000, 1].map((bytes) => grpcMessage(Buffer.alloc(bytes)));
        const all = Buffer.concat(messages);
        client.data(1, all.subarray(0, 16_000), false);
        client.data(1, all.subarray(16_000), true);
        await client.sync();
        client.windowUpdate(1, MiB);
        await client.response(1);
        const lengths = dataFrames(client, 1).map(({ payload }) => payload.length);
        assert.deepEqual(lengths, [8, 5, 12, 16_384, 3_621, 6]);
      }),
    );
  }

  it(
    "respects the stream window",
    withClient({}, async (client) => {
      client.settings([[4, 10]]);
      client.unary(1, blobPath, Buffer.from("100"));
      await client.until("10 bytes", () => client.bodyOf(1).length === 10 || undefined);
      client.windowUpdate(1, 20);
      await client.until("30 bytes", () => client.bodyOf(1).length === 30 || undefined);
      await client.sync();
      assert.equal(client.bodyOf(1).length, 30);
      // A larger initial window also applies to open streams.
      client.settings([[4, 30]]);
      await client.until("50 bytes", () => client.bodyOf(1).length === 50 || undefined);
      client.settings([[4, 0]]);
      client.windowUpdate(1, 25);
      await client.sync();
      assert.equal(client.bodyOf(1).length, 50, "the window was negative");
      client.windowUpdate(1, 1000);
      const { body, trailers } = await client.response(1);
      assert.equal(body.length, 105);
      assert.equal(trailers["grpc-status"], "0");
    }),
  );

  it(
    "respects the connection window",
    withClient({}, async (client) => {
      client.unary(1, blobPath, Buffer.from("60000"));
      client.unary(3, blobPath, Buffer.from("60000"));
      await client.until(
        "65535 bytes",
        () => client.bodyOf(1).length + client.bodyOf(3).length === 65_535 || undefined,
      );
      await client.sync();
      assert.equal(client.bodyOf(1).length + client.bodyOf(3).length, 65_535);
      // Responses without a body are still sent.
      client.call(5, "/test.Echo/None");
      assert.equal((await client.response(5)).trailers["grpc-status"], "12");
      client.windowUpdate(0, 100_000);
      assert.equal((await client.response(1)).body.length, 60_005);
      assert.equal((await client.response(3)).body.length, 60_005);
    }),
  );

  it(
    "schedules streams round-robin",
    withClient({}, async (client) => {
      client.settings([[4, 10 * MiB]]);
      for (const id of [1, 3, 5]) client.unary(id, blobPath, Buffer.from("200000"));
      await client.until(
        "the frames that the window allows",
        () => client.frames.filter(({ type }) => type === 0).length >= 4,
      );
      client.windowUpdate(0, 10 * MiB);
      for (const id of [1, 3, 5]) assert.equal((await client.response(id)).body.length, 200_005);
      const order = client.frames.filter(({ type }) => type === 0).map(({ streamId }) => streamId);
      const firstHalf = order.slice(0, Math.floor(order.length / 2));
      for (const id of [1, 3, 5]) {
        assert.ok(firstHalf.filter((streamId) => streamId === id).length >= 4, `order was ${order}`);
      }
    }),
  );

  it(
    "splits large responses into 16 KiB frames",
    withClient({}, async (client) => {
      client.settings([[4, 2 ** 30]]);
      client.windowUpdate(0, 2 ** 30);
      client.unary(1, blobPath, Buffer.from("5000000"));
      client.unary(3, "/test.Echo/Parts", Buffer.from("3000000"));
      const blob = await client.response(1);
      assert.equal(blob.body.length, 5_000_005);
      assert.equal(blob.body.readUInt32BE(1), 5_000_000);
      assert.ok(blob.body.subarray(5).every((byte) => byte === 0x62));
      const parts = await client.response(3);
      assert.equal(parts.body.readUInt32BE(1), 3_000_000);
      assert.equal(parts.body.length, 3_000_005);
      assert.ok(dataFrames(client, 1).every(({ payload }) => payload.length <= 16_384));
    }),
  );

  it(
    "defers requests while too much output is pending, exempting one large response",
    withClient(
      {},
      async (client) => {
        client.settings([[4, 0]]);
        client.windowUpdate(0, MiB);
        client.unary(1, blobPath, Buffer.from("1100000"));
        client.unary(3, blobPath, Buffer.from("60000"));
        client.unary(5, blobPath, Buffer.from("60000"));
        client.unary(7, blobPath, Buffer.from("10"));
        client.windowUpdate(7, 100);
        await client.sync();
        await client.sync();
        assert.ok(client.frames.every(({ streamId }) => streamId !== 7));
        client.windowUpdate(3, 100_000);
        assert.equal((await client.response(7)).body.length, 15);
      },
      { admission: { send: { connectionBytes: 100_000 } } },
    ),
  );
});

describe("frame processing", () => {
  // With this clock, the time budget is always used up by the second check.
  let nowMs = 0;
  const busy = { nextIteration: systemClock.nextIteration, monotonicMs: () => (nowMs += 10) };
  const clock = { ...busy, iterationBudget: new IterationBudget(busy) };
  const run = withClient(
    {},
    async (client, server) => {
      const count = 1_000;
      client.call(1, "/test.Echo/Stream");
      const chunks = Array.from({ length: count }, (_, index) => grpcMessage(Buffer.from(`${index}`)));
      const { frameBytes } = await import("../testing/raw-client.ts");
      client.send(Buffer.concat(chunks.map((chunk) => frameBytes(0, 0, 1, chunk))));
      client.data(1, Buffer.alloc(0), true);
      client.headers(3, requestFields("GET", "/"), true);
      const texts = grpcMessages((await client.response(1)).body).map(String);
      assert.deepEqual(
        texts,
        Array.from({ length: count }, (_, index) => `${index}`),
      );
      assert.equal((await client.response(3)).status, "200");
      assert.deepEqual(server.errors, []);
    },
    { clock },
  );
  it("yields when the time budget is used up, without losing or reordering frames", run);
});
