import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import type { GrpcCall } from "../grpc.ts";
import { catchingRoutes } from "../testing/catching-routes.ts";
import { grpcMessage, grpcMessages, requestFields } from "../testing/raw-client.ts";
import { unaryPath, withClient } from "../testing/with-client.ts";

describe("a unary call", () => {
  it(
    "receives headers, a message and status OK",
    withClient({}, async (client) => {
      for (let id = 1; id < 40; id += 2) {
        const message = Buffer.from(`message ${id}`);
        client.unary(id, unaryPath, message);
        const response = await client.response(id);
        assert.equal(response.status, "200");
        assert.deepEqual(response.headers, { ":status": "200", "content-type": "application/grpc" });
        assert.deepEqual(response.trailers, { "grpc-status": "0", "grpc-message": "" });
        assert.deepEqual(grpcMessages(response.body), [message]);
      }
    }),
  );

  it(
    "accepts an empty message, and one sent byte by byte",
    withClient({}, async (client) => {
      client.unary(1, unaryPath, Buffer.alloc(0));
      assert.deepEqual(grpcMessages((await client.response(1)).body), [Buffer.alloc(0)]);
      client.call(3, unaryPath);
      for (const byte of grpcMessage(Buffer.from("slow"))) client.data(3, Buffer.of(byte), false);
      client.data(3, Buffer.alloc(0), true);
      assert.deepEqual(grpcMessages((await client.response(3)).body), [Buffer.from("slow")]);
    }),
  );

  it(
    "responds before the client half-closes, as grpc-go does",
    withClient({}, async (client) => {
      client.call(1, unaryPath);
      client.data(1, grpcMessage(Buffer.from("x")), false);
      assert.equal((await client.response(1)).trailers["grpc-status"], "0");
    }),
  );

  it(
    "fails with the handler's code and percent-encoded message",
    withClient({}, async (client) => {
      client.unary(1, "/test.Echo/Fail", Buffer.from("50% für\nSie"));
      const { trailers, headers } = await client.response(1);
      assert.equal(headers[":status"], "200");
      assert.equal(trailers["grpc-status"], "11");
      assert.equal(trailers["grpc-message"], "50%25 f%C3%BCr%0ASie");
    }),
  );

  it(
    "fails with the error that the handler throws",
    withClient({}, async (client, server) => {
      client.unary(1, "/test.Echo/Fail", Buffer.from("throw-etcd"));
      assert.deepEqual((await client.response(1)).trailers["grpc-message"], "etcdserver: thrown");
      assert.equal(server.internalErrors.length, 0);
      client.unary(3, "/test.Echo/Fail", Buffer.from("throw"));
      assert.equal((await client.response(3)).trailers["grpc-status"], "2");
      assert.equal(server.internalErrors.splice(0).length, 1);
    }),
  );

  it("exposes decoded metadata", async () => {
    const calls: GrpcCall[] = [];
    await withClient(
      {},
      async (client) => {
        const binary = Buffer.of(0, 255, 10);
        client.call(1, "/test.Echo/Catch", [
          ["token", "abc"],
          ["x-bin", binary.toString("base64")],
          ["y-bin", binary.toString("base64").replace(/=+$/, "")],
          ["user-agent", "test"],
        ]);
        client.data(1, grpcMessage(Buffer.alloc(0)), true);
        await eventually("the call", () => calls.length === 1);
        const call = calls[0]!;
        assert.equal(call.path, "/test.Echo/Catch");
        assert.equal(call.metadata.get("token"), "abc");
        assert.equal(call.metadata.get("x-bin"), binary.toString("latin1"));
        assert.equal(call.metadata.get("te"), undefined);
        assert.deepEqual(
          [...call.metadata.entries()].map(([name]) => name),
          [":authority", "token", "x-bin", "y-bin", "user-agent"],
        );
        assert.match(call.peer.address, /^127\.0\.0\.1:\d+$/);
        assert.equal(call.peer.secure, false);
        assert.equal(call.timeoutMs, undefined);
        call.fail(new EtcdError(GrpcCode.aborted, "done"));
        call.respond(Buffer.alloc(1));
        call.end();
        assert.equal((await client.response(1)).trailers["grpc-status"], "10");
      },
      { routes: catchingRoutes(calls) },
    )();
  });

  it(
    "updates the counters",
    withClient({}, async (client, server) => {
      client.unary(1, unaryPath, Buffer.alloc(10));
      client.unary(3, unaryPath, Buffer.alloc(20));
      client.unary(5, "/test.Echo/Fail", Buffer.from("no"));
      for (const id of [1, 3, 5]) await client.response(id);
      const { counters } = server.server.methods.get(unaryPath)!;
      assert.deepEqual(
        { ...counters, handled: counters.handled[0] },
        { started: 2, messagesReceived: 2, messagesSent: 2, handled: 2 },
      );
      assert.equal(server.server.methods.get("/test.Echo/Fail")!.counters.handled[11], 1);
      assert.equal(server.server.counters.grpcReceivedBytes, 32);
      assert.equal(server.server.counters.grpcSentBytes, 30);
    }),
  );
});

describe("content type and encoding", () => {
  it(
    "responds with the content subtype of the request",
    withClient({}, async (client) => {
      const fields = requestFields("POST", unaryPath);
      for (const [id, type] of [
        [1, "application/grpc+proto"],
        [3, "application/grpc"],
        [5, "application/grpc+proto"],
      ] as const) {
        client.headers(id, [...fields, ["content-type", type]], false);
        client.data(id, grpcMessage(Buffer.from("x")), true);
        const { headers, trailers } = await client.response(id);
        assert.equal(headers["content-type"], type);
        assert.equal(trailers["grpc-status"], "0");
      }
    }),
  );

  it(
    "accepts gzip, as etcd does",
    withClient({}, async (client) => {
      client.call(1, unaryPath, [["grpc-encoding", "gzip"]]);
      client.data(1, grpcMessage(gzipSync(Buffer.from("compressed")), 1), true);
      assert.deepEqual(grpcMessages((await client.response(1)).body), [Buffer.from("compressed")]);
      client.call(3, unaryPath, [["grpc-encoding", "gzip"]]);
      client.data(3, grpcMessage(Buffer.from("plain"), 0), true);
      assert.deepEqual(grpcMessages((await client.response(3)).body), [Buffer.from("plain")]);
    }),
  );

  it(
    "limits the decompressed size",
    withClient({}, async (client) => {
      client.call(1, unaryPath, [["grpc-encoding", "gzip"]]);
      client.data(1, grpcMessage(gzipSync(Buffer.alloc(10_000_000)), 1), true);
      const { trailers } = await client.response(1);
      assert.equal(trailers["grpc-status"], "8");
      assert.equal(
        trailers["grpc-message"],
        "grpc: received message after decompression larger than max 65536",
      );
      client.call(3, unaryPath, [["grpc-encoding", "gzip"]]);
      client.data(3, grpcMessage(Buffer.from("not gzip"), 1), true);
      assert.equal((await client.response(3)).trailers["grpc-status"], "13");
    }),
  );

  it(
    "uses literals for a client with a small header table",
    withClient({}, async (client) => {
      client.unary(1, unaryPath, Buffer.from("a"));
      await client.response(1);
      client.settings([[1, 0]]);
      for (const id of [3, 5]) {
        client.unary(id, unaryPath, Buffer.from("b"));
        const response = await client.response(id);
        assert.deepEqual(response.headers, { ":status": "200", "content-type": "application/grpc" });
        assert.deepEqual(response.trailers, { "grpc-status": "0", "grpc-message": "" });
      }
      const blocks = client.frames.filter(({ type, streamId }) => type === 1 && streamId === 3);
      assert.equal(blocks[0]!.payload[0], 0x20, "the table is emptied first");
    }),
  );
});
