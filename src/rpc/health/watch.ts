/** Health.Watch. */
import { create, toBinary } from "../../codec/messages.ts";
import {
  HealthCheckRequestSchema,
  HealthCheckResponseSchema,
  HealthCheckResponse_ServingStatus as Status,
} from "../../gen/tables/grpc/health/v1/health.ts";
import type { GrpcCall, SingleRequestHandler } from "../../transport/grpc.ts";
import { parse, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { HealthStatus } from "./health-status.ts";

export const healthWatchMethod: RpcMethod = {
  path: "/grpc.health.v1.Health/Watch",
  access: "anyone",
  learnerServes: "none",
  handler: (_server, { health }) => watchHandler(health),
};

function watchHandler(health: HealthStatus): SingleRequestHandler {
  return unary((call, message) => {
    const { service } = parse(HealthCheckRequestSchema, message);
    if (service !== "") return sendStatus(call, Status.SERVICE_UNKNOWN);
    sendStatus(call, health.current);
    call.onCancel(health.watch((status) => sendStatus(call, status)));
  });
}

function sendStatus(call: GrpcCall, status: Status): void {
  call.write(toBinary(HealthCheckResponseSchema, create(HealthCheckResponseSchema, { status })));
}
