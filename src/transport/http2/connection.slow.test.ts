import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { frameBytes, grpcFields, grpcMessage, RawClient } from "../testing/raw-client.ts";
import { testLimits } from "../testing/test-server.ts";
import { assertServes, unaryPath, withClient } from "../testing/with-client.ts";
import { clientPreface, ErrorCode } from "./protocol.ts";

const blobPath = "/test.Echo/Blob";

async function assertEnhanceYourCalm(client: RawClient, text: string): Promise<void> {
  assert.deepEqual(await client.goaway().then(({ code, text: debug }) => ({ code, text: debug })), {
    code: ErrorCode.enhanceYourCalm,
    text,
  });
}

describe("HTTP/2 connection", () => {
  describe("preface", () => {
    it(
      "announces its settings and windows",
      withClient({ maxConcurrentStreams: 7 }, async (client) => {
        const { payload } = await client.frameOf(4);
        const settings = new Map<number, number>();
        for (let at = 0; at < payload.length; at += 6) {
          settings.set(payload.readUInt16BE(at), payload.readUInt32BE(at + 2));
        }
        assert.deepEqual(
          [...settings],
          [
            [3, 7],
            [4, 256 * 1024],
            [6, 64 * 1024],
          ],
        );
        const update = await client.frameOf(8, 0);
        assert.equal(update.payload.readUInt32BE(0) + 65_535, 256 * 1024);
        await client.sync();
      }),
    );

    it(
      "may arrive byte by byte",
      withClient({}, async (_client, server) => {
        const slow = await RawClient.plain(server.port);
        for (const byte of clientPreface) {
          slow.send(Buffer.of(byte));
          await new Promise((resolve) => setImmediate(resolve));
        }
        slow.settings([]);
        await assertServes(slow, 1);
        slow.destroy();
      }),
    );

    it(
      "must be valid",
      withClient({}, async (_client, server) => {
        const client = await RawClient.plain(server.port);
        client.send("PRI * HTTP/2.0\r\n\r\nSN\r\n\r\n");
        assert.equal((await client.goaway()).code, ErrorCode.protocolError);
        await client.closed();
      }),
    );

    it(
      "must be followed by SETTINGS",
      withClient({}, async (_client, server) => {
        const client = await RawClient.plain(server.port);
        client.send(clientPreface);
        client.ping();
        assert.equal((await client.goaway()).code, ErrorCode.protocolError);
        await client.closed();
      }),
    );

    it(
      "must arrive within the timeout",
      withClient({ prefaceTimeoutMs: 30 }, async (_client, server) => {
        const stalled = await RawClient.plain(server.port);
        stalled.send(clientPreface);
        assert.equal((await stalled.goaway()).code, ErrorCode.protocolError);
        await stalled.closed();
      }),
    );
  });

  describe("streams", () => {
    it(
      "beyond maxConcurrentStreams get REFUSED_STREAM",
      withClient({ maxConcurrentStreams: 3 }, async (client, server) => {
        for (const id of [1, 3, 5, 7]) client.unary(id, "/test.Echo/Hang", Buffer.alloc(0));
        assert.equal(await client.resetCode(7), ErrorCode.refusedStream);
        assert.equal(server.server.counters.streamsRefused, 1);
        client.reset(3);
        await assertServes(client, 9);
      }),
    );

    it(
      "that stay open after their response are reset, and late frames are ignored",
      withClient({}, async (client) => {
        client.call(1, "/test.Echo/None");
        assert.equal((await client.response(1)).trailers["grpc-status"], "12");
        assert.equal(await client.resetCode(1), ErrorCode.noError);
        client.data(1, Buffer.alloc(100), false);
        client.windowUpdate(1, 10);
        client.headers(1, [["a", "b"]], true);
        await assertServes(client, 3);
      }),
    );

    it(
      "that the client ends itself are not reset",
      withClient({}, async (client) => {
        client.call(1, "/test.Echo/None");
        client.data(1, grpcMessage(Buffer.alloc(0)), true);
        await client.response(1);
        await client.sync();
        assert.equal(
          client.frames.some(({ type }) => type === 3),
          false,
        );
      }),
    );

    it(
      "reject frames once closed",
      withClient({}, async (client) => {
        client.unary(1, unaryPath, Buffer.alloc(0));
        await client.response(1);
        client.data(1, Buffer.alloc(1), false);
        assert.equal(await client.resetCode(1), ErrorCode.streamClosed);
        client.unary(3, unaryPath, Buffer.alloc(0));
        await client.response(3);
        client.headers(3, grpcFields(unaryPath), true);
        assert.equal((await client.goaway()).code, ErrorCode.streamClosed);
      }),
    );

    it(
      "must have increasing IDs",
      withClient({}, async (client) => {
        client.unary(5, unaryPath, Buffer.alloc(0));
        await client.response(5);
        client.headers(3, grpcFields(unaryPath), true);
        assert.deepEqual(await client.goaway().then(({ code, lastStreamId }) => [code, lastStreamId]), [
          ErrorCode.protocolError,
          5,
        ]);
        await client.closed();
      }),
    );
  });

  describe("header blocks", () => {
    it(
      "are reassembled from CONTINUATION frames",
      withClient({}, async (client) => {
        const { encodeFields } = await import("../hpack/encoder.ts");
        const block = encodeFields(grpcFields(unaryPath));
        client.frame(1, 0, 1, block.subarray(0, 5));
        client.frame(9, 0, 1, block.subarray(5, 6));
        client.frame(9, 4, 1, block.subarray(6));
        client.data(1, grpcMessage(Buffer.from("x")), true);
        assert.equal((await client.response(1)).trailers["grpc-status"], "0");
      }),
    );

    it(
      "of different connections are reassembled separately",
      withClient({}, async (client, { port }) => {
        const { encodeFields } = await import("../hpack/encoder.ts");
        const other = await RawClient.open(port);
        const calls = [
          [client, encodeFields(grpcFields(unaryPath)), "0"],
          [other, encodeFields(grpcFields("/test.Echo/Unknown")), "12"],
        ] as const;
        // The second round reuses a buffer of the first.
        for (const id of [1, 3]) {
          for (const [each, block] of calls) {
            each.frame(1, 0, id, block.subarray(0, -1));
          }
          const third = await RawClient.open(port);
          await assertServes(third, 1);
          third.destroy();
          for (const [each, block, status] of calls) {
            each.frame(9, 4, id, block.subarray(-1));
            each.data(id, grpcMessage(Buffer.from("x")), true);
            const { headers, trailers } = await each.response(id);
            assert.equal({ ...headers, ...trailers }["grpc-status"], status);
          }
        }
        other.destroy();
      }),
    );

    it(
      "are limited in frame count",
      withClient({ maxContinuations: 3 }, async (client) => {
        client.frame(1, 0, 1, Buffer.of(0x82));
        for (let index = 0; index < 4; index++) client.frame(9, 0, 1);
        await assertEnhanceYourCalm(client, "too many CONTINUATION frames");
        await client.closed();
      }),
    );

    it(
      "are limited in size",
      withClient({ maxHeaderBlockBytes: 100 }, async (client) => {
        client.frame(1, 0, 1, Buffer.alloc(60, 0x82));
        client.frame(9, 0, 1, Buffer.alloc(60, 0x82));
        await assertEnhanceYourCalm(client, "header block too large");
      }),
    );

    it(
      "are limited in list size, without breaking the connection",
      withClient({ maxHeaderListBytes: 500 }, async (client) => {
        client.call(1, unaryPath, [["x", "y".repeat(500)]]);
        assert.equal(await client.resetCode(1), ErrorCode.frameSizeError);
        await assertServes(client, 3);
      }),
    );

    it(
      "that cannot be decoded close the connection",
      withClient({}, async (client) => {
        client.frame(1, 5, 1, Buffer.of(0x80));
        assert.equal((await client.goaway()).code, ErrorCode.compressionError);
        await client.closed();
      }),
    );

    it(
      "are cached without returning stale results",
      withClient({}, async (client) => {
        // The same bytes decode to a different path after the table has changed.
        const path = (text: string) => Buffer.concat([Buffer.of(0x44, text.length), Buffer.from(text)]);
        const { encodeFields } = await import("../hpack/encoder.ts");
        const rest = encodeFields(grpcFields("/").filter(([name]) => name !== ":path"));
        const message = grpcMessage(Buffer.from("q"));
        client.frame(1, 4, 1, Buffer.concat([path(unaryPath), rest]));
        client.data(1, message, true);
        for (const id of [3, 5]) {
          client.frame(1, 4, id, Buffer.concat([Buffer.of(0xbe), rest]));
          client.data(id, message, true);
        }
        client.frame(1, 4, 7, Buffer.concat([path("/test.Echo/None"), rest]));
        client.data(7, message, true);
        client.frame(1, 4, 9, Buffer.concat([Buffer.of(0xbe), rest]));
        client.data(9, message, true);
        client.frame(1, 4, 11, Buffer.concat([Buffer.of(0xbf), rest]));
        client.data(11, message, true);
        const statuses: (string | undefined)[] = [];
        for (const id of [1, 3, 5, 7, 9, 11])
          statuses.push((await client.response(id)).trailers["grpc-status"]);
        assert.deepEqual(statuses, ["0", "0", "0", "12", "12", "0"]);
      }),
    );
  });

  describe("a flood", () => {
    const perSecond = 4_000;
    const limits = {
      maxResets: 20,
      resetRefillPerSecond: perSecond,
      maxControlFrames: 20,
      controlRefillPerSecond: perSecond,
      sentBytesPerControlFrame: 1024 * 1024,
    };
    const frames = 400;
    /** Up to 64 frames can pass between two clock checks. */
    const minMs = ((frames - 20 - 64) / perSecond) * 1000;
    const emptyBytes = Buffer.alloc(0);
    const hang = (client: RawClient, index: number) =>
      client.unary(3 + 2 * index, "/test.Echo/Hang", Buffer.alloc(0));
    const floods: Record<string, (client: RawClient, index: number) => void> = {
      resets(client, index) {
        hang(client, index);
        client.reset(3 + 2 * index);
      },
      "streams that the server must reset"(client, index) {
        hang(client, index);
        client.windowUpdate(3 + 2 * index, 0);
      },
      "resets of closed streams": (client) => client.reset(1),
      SETTINGS: (client) => client.settings([]),
      "SETTINGS acknowledgements": (client) => client.frame(4, 1, 0),
      "PING acknowledgements": (client) => client.frame(6, 1, 0, Buffer.alloc(8)),
      WINDOW_UPDATE: (client) => client.windowUpdate(0, 1),
      PRIORITY: (client) => client.frame(2, 0, 1, Buffer.of(0, 0, 0, 3, 0)),
      "unknown frames": (client) => client.frame(0x77, 0, 0),
      "empty DATA": (client) => client.data(1, emptyBytes, false),
      "one-byte DATA": (client) => client.data(1, Buffer.of(0), false),
    };
    for (const [name, flood] of Object.entries(floods)) {
      it(
        `of ${name} is throttled without closing the connection`,
        withClient(limits, async (client, server) => {
          // The buckets refill from the server's last clock check, which is during this set-up.
          const startMs = performance.now();
          if (name.includes("DATA")) client.call(1, "/test.Echo/Stream");
          else client.unary(1, unaryPath, emptyBytes);
          await client.sync();
          for (let index = 0; index < frames; index++) flood(client, index);
          await assertServes(client, 2001);
          const tookMs = performance.now() - startMs;
          assert.ok(tookMs >= minMs, `it took ${tookMs} ms`);
          assert.deepEqual(server.errors, []);
        }),
      );
    }

    it(
      "is not assumed when a client cancels long-running calls",
      withClient({ ...limits, maxResets: 0, resetRefillPerSecond: 0, resetAgeMs: 5 }, async (client) => {
        const count = 90;
        for (let index = 0; index < count; index++) hang(client, index);
        await client.sync();
        const openedMs = performance.now();
        await eventually("the calls to be old enough", () => performance.now() > openedMs + 10);
        for (let index = 0; index < count; index++) client.reset(3 + 2 * index);
        await assertServes(client, 2001);
      }),
    );

    it(
      "is not assumed when a client sends small window updates throughout a long read",
      withClient({ ...limits, controlRefillPerSecond: 0, sentBytesPerControlFrame: 1024 }, async (client) => {
        const bytes = 3_000_000;
        const chunk = 4096;
        client.unary(1, blobPath, Buffer.from(String(bytes)));
        for (let given = 0, seen = 0; seen < bytes;) {
          const had = seen;
          seen = await client.until("more", () => {
            const length = client.bodyOf(1).length;
            return length > had ? length : undefined;
          });
          for (; given + chunk <= seen; given += chunk) {
            client.windowUpdate(0, chunk);
            client.windowUpdate(1, chunk);
          }
        }
        assert.equal((await client.response(1)).trailers["grpc-status"], "0");
      }),
    );

    it(
      "earns no credit from tiny windows",
      withClient(
        { ...limits, controlRefillPerSecond: 0, sentBytesPerControlFrame: 1024 },
        async (client, server) => {
          client.settings([[4, 0]]);
          client.unary(1, blobPath, Buffer.from("100000"));
          for (let index = 0; index < 1000; index++) client.windowUpdate(1, 1);
          // Other connections are still served.
          const other = await RawClient.open(server.port);
          for (let id = 1; id < 21; id += 2) await assertServes(other, id);
          other.destroy();
          assert.ok(client.bodyOf(1).length < 200, `${client.bodyOf(1).length} bytes`);
        },
      ),
    );

    it(
      "is charged to the request budget, and closes the connection when that is exhausted",
      withClient(
        limits,
        async (client) => {
          client.send(Buffer.concat(new Array(1000).fill(frameBytes(2, 0, 1, Buffer.of(0, 0, 0, 3, 0)))));
          const reason = "the connection holds too much of the server's memory (see --memory-limit)";
          await assertEnhanceYourCalm(client, reason);
        },
        { admission: { requestBytes: 1000 }, limits: { ...testLimits, maxReceiveBytes: 500 } },
      ),
    );

    it(
      "of unread acknowledgements closes the connection",
      withClient({ maxPendingAcks: 50 }, async (client, server) => {
        // Fill the socket buffers with responses, so that acknowledgements have to queue.
        client.windowUpdate(0, 2 ** 30);
        client.settings([[4, 2 ** 30]]);
        client.socket.pause();
        for (let id = 1; id < 17; id += 2) client.unary(id, blobPath, Buffer.from("4000000"));
        await eventually("the socket to be full", () => server.server.counters.streamsOpened === 8);
        for (let index = 0; index < 100; index++) client.settings([]);
        await eventually("the connection to close", () => server.server.counters.connectionErrors === 1);
        assert.deepEqual(server.errors, ["too many unread PING and SETTINGS acknowledgements"]);
      }),
    );
  });
});
