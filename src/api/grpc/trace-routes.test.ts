import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeLeaseGrantRequest, encodeLeaseId } from "../../codec/lease.ts";
import { type MessageInit, toBinary } from "../../codec/messages.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { GrpcCall, GrpcHandler } from "../../transport/grpc.ts";
import { traceRoutes } from "./trace-routes.ts";

/** A double cannot hold this ID. */
const id = (2n ** 62n + 1n) as LeaseId;

class RecordedSpan {
  readonly name: string;
  readonly attributes: Readonly<Record<string, unknown>>;
  readonly children: RecordedSpan[] = [];
  isEnded = false;

  constructor(name: string, attributes: RecordedSpan["attributes"]) {
    this.name = name;
    this.attributes = attributes;
  }

  child(name: string, attributes: RecordedSpan["attributes"]): RecordedSpan {
    const span = new RecordedSpan(name, attributes);
    this.children.push(span);
    return span;
  }

  event(): void {}

  end(): void {
    this.isEnded = true;
  }
}

const call = {
  metadata: new Map(),
  peer: { address: "127.0.0.1" },
  onCancel() {},
  write: () => true,
  end() {},
} as unknown as GrpcCall;

/** Returns the traced handler, and the list that receives the child spans of its call. */
function trace(path: string, handler: GrpcHandler) {
  const callSpan = new RecordedSpan(path, {});
  const routes = traceRoutes(new Map([[path, handler]]), { startSpan: () => callSpan });
  return { handler: routes.get(path)!, spans: callSpan.children };
}

function attributesOf(path: string, request: Uint8Array): RecordedSpan["attributes"] {
  const { handler, spans } = trace(path, { kind: "single", onRequest() {} });
  assert.ok(handler.kind === "single");
  handler.onRequest(call, request);
  return spans[0]!.attributes;
}

function firstOperationOf(request: MessageInit<"TxnRequest">): unknown[] {
  const txn = attributesOf("/etcdserverpb.KV/Txn", toBinary("TxnRequest", request));
  return [txn["success_first_type"], txn["success_first_key"], txn["success_first_lease"]];
}

function openKeepAlive() {
  const calls: GrpcCall[] = [];
  const { handler, spans } = trace("/etcdserverpb.Lease/LeaseKeepAlive", {
    kind: "stream",
    open(tracedCall) {
      calls.push(tracedCall);
      return { onMessage() {}, onHalfClose() {} };
    },
  });
  assert.ok(handler.kind === "stream");
  const requests = handler.open(call);
  return { requests, responses: calls[0]!, spans };
}

describe("the spans of operations", () => {
  it("have the ID of a granted or revoked lease as an integer", () => {
    const grant = encodeLeaseGrantRequest({ id, ttlSeconds: 5 });
    assert.deepEqual(attributesOf("/etcdserverpb.Lease/LeaseGrant", grant), { id, ttl: 5 });
    assert.deepEqual(attributesOf("/etcdserverpb.Lease/LeaseRevoke", encodeLeaseId(id)), { id });
  });

  it("describe the first operations of a transaction as etcd does", () => {
    const key = new TextEncoder().encode("k");
    const put = { request: { case: "requestPut", value: { key, lease: id } } } as const;
    const deletion = { request: { case: "requestDeleteRange", value: { key } } } as const;
    const nested = { request: { case: "requestTxn", value: {} } } as const;

    assert.deepEqual(firstOperationOf({ success: [put] }), ["put", "k", id]);
    assert.deepEqual(firstOperationOf({ success: [nested, put] }), ["txn", "k", id]);
    assert.deepEqual(firstOperationOf({ success: [deletion] }), ["delete_range", "k", -1n]);
    assert.deepEqual(firstOperationOf({}), ["", "", -1n]);
  });

  it("hide nothing of an embedded store's put from its handler", () => {
    let seen: GrpcCall | undefined;
    const onRequest = (traced: GrpcCall) => {
      seen = traced;
    };
    const { handler } = trace("/etcdserverpb.KV/Put", { kind: "single", onRequest });
    assert.ok(handler.kind === "single");

    handler.onRequest({ ...call, guestWriteId: 7, grantTtlSeconds: 60 }, new Uint8Array());
    assert.deepEqual([seen?.guestWriteId, seen?.grantTtlSeconds], [7, 60]);
  });

  it("include each renewal, until its response or the end of its stream", () => {
    const { requests, responses, spans } = openKeepAlive();
    requests.onMessage(encodeLeaseId(id));
    requests.onMessage(encodeLeaseId(7n as LeaseId));
    responses.write(new Uint8Array(0));
    assert.deepEqual(
      spans.map(({ name, attributes, isEnded }) => [name, attributes, isEnded]),
      [
        ["lease_renew", { id }, true],
        ["lease_renew", { id: 7n }, false],
      ],
    );

    responses.end();
    assert.ok(spans[1]!.isEnded);
  });

  it("are limited in number while renewals get no response", () => {
    const { requests, spans } = openKeepAlive();
    for (let sent = 0; sent < 1500; sent++) requests.onMessage(encodeLeaseId(id));
    assert.equal(spans.filter((span) => !span.isEnded).length, 1000);
  });
});
