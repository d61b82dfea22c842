import assert from "node:assert/strict";
import { it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import {
  HealthListResponseSchema,
  HealthCheckResponse_ServingStatus as Status,
} from "../../../codec/gen/grpc/health/v1/health_pb.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import type { ServiceDependencies } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { HealthStatus } from "./health-status.ts";
import { healthListMethod } from "./list.ts";

it("lists the overall serving status", () => {
  const health = new HealthStatus();
  const handler = healthListMethod.handler({} as ServerView, { health } as ServiceDependencies);
  const list = () => {
    let response: Uint8Array | undefined;
    const call = { respond: (bytes: Uint8Array) => (response = bytes) } as unknown as GrpcCall;
    handler.onRequest(call, new Uint8Array());
    const { statuses } = fromBinary(HealthListResponseSchema, response ?? assert.fail("no response"));
    return Object.entries(statuses).map(([name, { status }]) => [name, status]);
  };
  assert.deepEqual(list(), [["", Status.SERVING]]);
  health.set(false);
  assert.deepEqual(list(), [["", Status.NOT_SERVING]]);
  health.setDependency("etclite.SharedLog", true);
  assert.deepEqual(list(), [
    ["", Status.NOT_SERVING],
    ["etclite.SharedLog", Status.SERVING],
  ]);
});

it("notifies watchers when a dependency changes the status of their service", () => {
  const health = new HealthStatus();
  health.setDependency("etclite.SharedLog", true);
  const overall: Status[] = [];
  const sharedLog: Status[] = [];
  health.watch((status) => overall.push(status));
  health.watch((status) => sharedLog.push(status), "etclite.SharedLog");
  health.setDependency("etclite.SharedLog", false);
  health.setDependency("etclite.SharedLog", true);
  health.set(false);
  health.setDependency("etclite.SharedLog", true);
  assert.deepEqual(overall, [Status.NOT_SERVING, Status.SERVING, Status.NOT_SERVING]);
  assert.deepEqual(sharedLog, [Status.NOT_SERVING, Status.SERVING]);
});
