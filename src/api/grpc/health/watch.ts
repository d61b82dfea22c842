/** Health.Watch. */

import { HealthCheckResponse_ServingStatus as Status } from "../../../codec/gen/services.ts";
import { toBinary } from "../../../codec/messages.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { parse, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { HealthStatus } from "./health-status.ts";

export const healthWatchMethod: RpcMethod = {
  path: "/grpc.health.v1.Health/Watch",
  access: "anyone",
  keptBytes: 512,
  learnerServes: "none",
  handler: (_server, { health }) => watchHandler(health),
};

function watchHandler(health: HealthStatus): SingleRequestHandler {
  return unary((call, message) => {
    const { service } = parse("HealthCheckRequest", message);
    const current = health.of(service);
    sendStatus(call, current ?? Status.SERVICE_UNKNOWN);
    if (current !== undefined) call.onCancel(health.watch((status) => sendStatus(call, status), service));
  });
}

function sendStatus(call: GrpcCall, status: Status): void {
  call.write(toBinary("HealthCheckResponse", { status }));
}
