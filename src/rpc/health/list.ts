/** Health.List. */
import { create, toBinary } from "../../codec/messages.ts";
import {
  HealthCheckResponseSchema,
  HealthListRequestSchema,
} from "../../gen/tables/grpc/health/v1/health.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { parse, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { HealthStatus } from "./health-status.ts";

export const healthListMethod: RpcMethod = {
  path: "/grpc.health.v1.Health/List",
  access: "anyone",
  learnerServes: "none",
  handler: (_server, { health }) => listHandler(health),
};

function listHandler(health: HealthStatus): SingleRequestHandler {
  return unary((call, message) => {
    parse(HealthListRequestSchema, message);
    const response = create(HealthCheckResponseSchema, { status: health.current });
    call.respond(listOfOne(toBinary(HealthCheckResponseSchema, response)));
  });
}

/**
 * Encodes a HealthListResponse with one entry for the empty service name, because the table-driven codec does
 * not support maps. Every length fits in one byte.
 */
function listOfOne(status: Uint8Array): Uint8Array {
  const entry = [0x0a, 0, 0x12, status.length, ...status];
  return Uint8Array.from([0x0a, entry.length, ...entry]);
}
