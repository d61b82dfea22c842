import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import type { GrpcCall } from "../grpc.ts";
import { ErrorCode } from "../http2/protocol.ts";
import { catchingRoutes } from "../testing/catching-routes.ts";
import { grpcMessage } from "../testing/raw-client.ts";
import { assertServes, withClient } from "../testing/with-client.ts";

const hangPath = "/test.Echo/Hang";

describe("cancellation", () => {
  it("is triggered by RST_STREAM, a closed connection, or the deadline", async () => {
    const calls: GrpcCall[] = [];
    await withClient(
      {},
      async (client, server) => {
        const cancelled: string[] = [];
        client.unary(1, "/test.Echo/Catch", Buffer.alloc(0));
        await eventually("the call", () => calls.length === 1);
        calls[0]!.onCancel(() => cancelled.push("reset"));
        client.reset(1);
        await eventually("the reset", () => calls[0]!.cancelled);
        calls[0]!.respond(Buffer.alloc(1));

        client.call(3, "/test.Echo/Catch", [["grpc-timeout", "30m"]]);
        client.data(3, grpcMessage(Buffer.alloc(0)), true);
        await eventually("the call", () => calls.length === 2);
        calls[1]!.onCancel(() => cancelled.push("deadline"));
        // On a busy host the timeout may already have elapsed.
        assert.ok(calls[1]!.timeoutMs! <= 30);
        const { trailers } = await client.response(3);
        assert.equal(trailers["grpc-status"], "4");
        assert.equal(trailers["grpc-message"], "context deadline exceeded");

        client.call(5, "/test.Echo/CatchStream");
        await eventually("the call", () => calls.length === 3);
        calls[2]!.onCancel(() => cancelled.push("closed"));
        client.destroy();
        await eventually("the close", () => calls[2]!.cancelled);
        calls[2]!.onCancel(() => cancelled.push("at once"));
        calls[2]!.write(Buffer.alloc(10));
        assert.deepEqual(cancelled, ["reset", "deadline", "closed", "at once"]);
        const { handled } = server.server.methods.get("/test.Echo/Catch")!.counters;
        assert.deepEqual([handled[1], handled[4]], [1, 1]);
        assert.equal(server.server.counters.streamsReset, 1);
      },
      { routes: catchingRoutes(calls) },
    )();
  });

  it("notifies the handler when the server fails the call, regardless of the client", async () => {
    const calls: GrpcCall[] = [];
    await withClient(
      {},
      async (client) => {
        let cancelled = 0;
        client.call(1, "/test.Echo/CatchStream");
        await eventually("the call", () => calls.length === 1);
        calls[0]!.onCancel(() => cancelled++);
        // Set the compressed flag without declaring an encoding.
        const message = grpcMessage(Buffer.from("x"));
        message[0] = 1;
        client.data(1, message, true);
        assert.equal((await client.response(1)).trailers["grpc-status"], "13");
        assert.equal(cancelled, 1);
      },
      { routes: catchingRoutes(calls) },
    )();
  });

  it(
    "does not affect a completed response that is still being sent",
    withClient({}, async (client) => {
      client.call(1, "/test.Echo/Blob", [["grpc-timeout", "50m"]]);
      client.data(1, grpcMessage(Buffer.from("1000000")), true);
      // The handler has completed the response, so the deadline no longer applies.
      client.windowUpdate(0, 10_000_000);
      client.windowUpdate(1, 10_000_000);
      assert.equal((await client.response(1)).body.length, 1_000_005);
      await assertServes(client, 3);
    }),
  );

  it("resets the stream if the deadline expires with streaming output pending", async () => {
    const calls: GrpcCall[] = [];
    await withClient(
      {},
      async (client) => {
        client.call(1, "/test.Echo/CatchStream", [["grpc-timeout", "50m"]]);
        await eventually("the call", () => calls.length === 1);
        calls[0]!.write(Buffer.alloc(100_000));
        assert.equal(await client.resetCode(1), ErrorCode.cancel);
        assert.equal(calls[0]!.cancelled, true);
        client.windowUpdate(0, 100_000);
        await assertServes(client, 3);
      },
      { routes: catchingRoutes(calls) },
    )();
  });

  it("does not occur after the response", async () => {
    const calls: GrpcCall[] = [];
    await withClient(
      {},
      async (client) => {
        client.call(1, "/test.Echo/Catch", [["grpc-timeout", "20m"]]);
        client.data(1, grpcMessage(Buffer.alloc(0)), true);
        await eventually("the call", () => calls.length === 1);
        calls[0]!.respond(Buffer.from("in time"));
        await client.response(1);
        // Once this later deadline has fired, the first one would have fired too.
        client.call(3, hangPath, [["grpc-timeout", "60m"]]);
        client.data(3, grpcMessage(Buffer.alloc(0)), true);
        assert.equal((await client.response(3)).trailers["grpc-status"], "4");
        assert.equal(calls[0]!.cancelled, false);
      },
      { routes: catchingRoutes(calls) },
    )();
  });
});
