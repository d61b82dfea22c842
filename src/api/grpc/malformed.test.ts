import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { GrpcCall } from "../../transport/grpc.ts";
import { observeMethod } from "./election/observe.ts";
import { rangeMethod } from "./kv/range.ts";
import { rangeStreamMethod } from "./kv/range-stream.ts";
import { snapshotMethod } from "./maintenance/snapshot.ts";
import type { RpcMethod, ServiceDependencies } from "./method.ts";
import type { MaintenanceSource } from "./server-view.ts";

/** A field whose length prefix is truncated. */
const malformed = Uint8Array.of(0x0a, 0xff);
const server = { settings: {} } as MaintenanceSource;

function rejectionOf(method: RpcMethod<MaintenanceSource>): EtcdError {
  const errors: EtcdError[] = [];
  const call = { fail: (error: EtcdError) => errors.push(error) };
  method.handler(server, {} as ServiceDependencies).onRequest(call as unknown as GrpcCall, malformed);
  assert.equal(errors.length, 1);
  return errors[0]!;
}

describe("A malformed request", () => {
  it("is rejected with grpc-go's message for unary methods", () => {
    const { code, message } = rejectionOf(rangeMethod);
    assert.equal(code, GrpcCode.internal);
    assert.match(message, /^grpc: error unmarshalling request: /);
  });

  it("is rejected with grpc-go's message for streaming methods", () => {
    const methods = [rangeStreamMethod, snapshotMethod, observeMethod];
    for (const { code, message } of methods.map(rejectionOf)) {
      assert.equal(code, GrpcCode.internal);
      assert.match(message, /^grpc: failed to unmarshal the received message: /);
    }
  });
});
