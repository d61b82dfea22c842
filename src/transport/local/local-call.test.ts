import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { EndedCall, GrpcCall, GrpcHandler, GrpcRoutes } from "../grpc.ts";
import { CallRecords } from "../grpc-server/call-records.ts";
import { joinParts, LocalCall, localHighWaterBytes, localPendingMaxBytes } from "./local-call.ts";

const path = "/test.Service/Method";
const metadata = { get: () => undefined, entries: () => [] };
const peer = { address: "test", secure: false };
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function open(handler: GrpcHandler, more: { path?: string; timeoutMs?: number } = {}): LocalCall {
  const routes: GrpcRoutes = new Map([[path, handler]]);
  return new LocalCall(routes, { path, metadata, peer, ...more });
}
const single = (onRequest: (call: GrpcCall, message: Uint8Array) => void): GrpcHandler => ({
  kind: "single",
  onRequest,
});
const isEtcdError = (code: GrpcCode, message: RegExp) => (error: unknown) =>
  error instanceof EtcdError && error.code === code && message.test(error.message);

describe("LocalCall", () => {
  it("delivers the request to the handler and returns the response", async () => {
    const call = open(single((c, message) => c.respondParts([bytes("<"), message, bytes(">")])));
    await call.send(bytes("hello"));
    assert.equal(new TextDecoder().decode(joinParts((await call.next())!)), "<hello>");
    assert.equal(await call.next(), undefined);
  });

  it("fails when the handler fails or throws", async () => {
    const failing = open(single((c) => c.fail(new EtcdError(GrpcCode.notFound, "no such thing"))));
    await failing.send(bytes(""));
    await assert.rejects(failing.next(), isEtcdError(GrpcCode.notFound, /no such thing/));
    const throwing = open(
      single(() => {
        throw new Error("broken");
      }),
    );
    await throwing.send(bytes(""));
    await assert.rejects(throwing.next(), isEtcdError(GrpcCode.unknown, /broken/));
  });

  it("rejects unknown methods and services with grpc-go's messages", async () => {
    const handler = single((c) => c.end());
    const method = open(handler, { path: "/test.Service/Other" });
    await method.send(bytes(""));
    await assert.rejects(
      method.next(),
      isEtcdError(GrpcCode.unimplemented, /^unknown method Other for service test.Service$/),
    );
    const service = open(handler, { path: "/test.Other/Method" });
    await service.send(bytes(""));
    await assert.rejects(service.next(), isEtcdError(GrpcCode.unimplemented, /^unknown service test.Other$/));
  });

  it("fails with EOF if half-closed without a message, like a gRPC call", async () => {
    const call = open(single((c) => c.end()));
    call.halfClose();
    await assert.rejects(call.next(), isEtcdError(GrpcCode.unknown, /^EOF$/));
  });

  it("delivers responses in order, followed by the status", async () => {
    let handlerCall: GrpcCall | undefined;
    const call = open(
      single((c) => {
        handlerCall = c;
        c.write(bytes("1"));
      }),
    );
    await call.send(bytes(""));
    assert.deepEqual(await call.next(), [bytes("1")]);
    const waiting = call.next();
    handlerCall!.write(bytes("2"));
    handlerCall!.write(bytes("3"));
    handlerCall!.fail(new EtcdError(GrpcCode.aborted, "enough"));
    assert.deepEqual(await waiting, [bytes("2")]);
    assert.deepEqual(await call.next(), [bytes("3")]);
    await assert.rejects(call.next(), isEtcdError(GrpcCode.aborted, /enough/));
  });

  it("signals backpressure and drain to the producer", async () => {
    let drained = 0;
    let hasCapacity = true;
    const call = open(
      single((c) => {
        c.onDrain(() => drained++);
        for (let i = 0; i < 4; i++) hasCapacity = c.write(new Uint8Array(localHighWaterBytes / 4));
      }),
    );
    await call.send(bytes(""));
    assert.equal(hasCapacity, false);
    assert.equal(call.pendingBytes, localHighWaterBytes);
    await call.next();
    await call.next();
    assert.equal(drained, 0);
    await call.next();
    assert.equal(drained, 1);
  });

  it("cancels a producer that ignores backpressure", async () => {
    let cancelled = 0;
    const chunk = new Uint8Array(1024 * 1024);
    const call = open(
      single((c) => {
        c.onCancel(() => cancelled++);
        while (!c.cancelled && c.pendingBytes <= 2 * localPendingMaxBytes) c.write(chunk);
      }),
    );
    await call.send(bytes(""));
    assert.equal(cancelled, 1);
    await assert.rejects(call.next(), isEtcdError(GrpcCode.resourceExhausted, /not reading responses/));
  });

  it("blocks the client while the handler has paused the call", async () => {
    const got: string[] = [];
    let handlerCall: GrpcCall | undefined;
    const call = open({
      kind: "stream",
      open: (c) => {
        handlerCall = c;
        return {
          onMessage(message) {
            got.push(new TextDecoder().decode(message));
            c.pause();
          },
          onHalfClose: () => c.end(),
        };
      },
    });
    await call.send(bytes("1"));
    let sent = false;
    const second = call.send(bytes("2")).then(() => {
      sent = true;
    });
    await Promise.resolve();
    assert.equal(sent, false);
    handlerCall!.resume();
    await second;
    assert.deepEqual(got, ["1", "2"]);
    call.halfClose();
    assert.equal(await call.next(), undefined);
  });

  it("notifies the handler when the client cancels", async () => {
    let cancelled = 0;
    const call = open(single((c) => c.onCancel(() => cancelled++)));
    await call.send(bytes(""));
    call.cancel();
    call.cancel();
    assert.equal(cancelled, 1);
    await assert.rejects(call.next(), isEtcdError(GrpcCode.canceled, /context canceled/));
  });

  it("notifies the handler when other code fails the call", async () => {
    let cancelled = 0;
    const call = open(single((c) => c.onCancel(() => cancelled++)));
    await call.send(bytes(""));
    call.fail(new EtcdError(GrpcCode.unavailable, "no leader"));
    call.cancel();
    assert.equal(cancelled, 1);
    await assert.rejects(call.next(), isEtcdError(GrpcCode.unavailable, /no leader/));
  });

  it("fails at its deadline", async () => {
    let cancelled = 0;
    const call = open(
      single((c) => c.onCancel(() => cancelled++)),
      { timeoutMs: 5 },
    );
    assert.ok(call.timeoutMs! <= 5);
    await call.send(bytes(""));
    await assert.rejects(call.next(), isEtcdError(GrpcCode.deadlineExceeded, /context deadline exceeded/));
    assert.equal(cancelled, 1);
    const late = open(
      single(() => assert.fail("reached its handler")),
      { timeoutMs: 1e-6 },
    );
    await late.send(bytes(""));
    await assert.rejects(late.next(), isEtcdError(GrpcCode.deadlineExceeded, /context deadline exceeded/));
  });
});

describe("LocalCall metrics", () => {
  it("match those of a gRPC call", async () => {
    const slow: string[] = [];
    const times = {
      now: () => 0,
      histogramOf: () => undefined,
      slowMs: -1,
      onSlow: ({ path, request, response }: EndedCall) =>
        slow.push(`${path} ${request.length} ${response.length}`),
    };
    const routes: GrpcRoutes = new Map([
      ["/a/Echo", single((call, message) => call.respond(message))],
      ["/a/Reject", single((call) => call.fail(new EtcdError(GrpcCode.notFound, "no")))],
    ]);
    const records = new CallRecords(routes.keys(), times);
    for (const path of ["/a/Echo", "/a/Echo", "/a/Reject", "/a/None"]) {
      const call = new LocalCall(routes, { path, metadata, peer, records });
      await call.send(new Uint8Array(3));
      await call.next().catch(() => {});
    }
    const echo = records.methods.get("/a/Echo")!.counters;
    assert.deepEqual([echo.started, echo.messagesReceived, echo.messagesSent], [2, 2, 2]);
    assert.equal(echo.handled[GrpcCode.ok], 2);
    const rejected = records.methods.get("/a/Reject")!.counters;
    assert.deepEqual(
      [rejected.started, rejected.messagesSent, rejected.handled[GrpcCode.notFound]],
      [1, 0, 1],
    );
    assert.deepEqual(records.bytes, { receivedBytes: 9, sentBytes: 6 });
    assert.deepEqual(slow, ["/a/Echo 3 1", "/a/Echo 3 1", "/a/Reject 3 0"]);
  });
});
