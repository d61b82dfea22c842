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
    call.respond(Uint8Array.from(health.services.flatMap((service) => entryOf(health, service))));
  });
}

/**
 * Encodes a service's entry in a HealthListResponse, because the table-driven codec does not
 * support maps. Every length fits in one byte.
 */
function entryOf(health: HealthStatus, service: string): number[] {
  const status = health.of(service)!;
  const value = toBinary(HealthCheckResponseSchema, create(HealthCheckResponseSchema, { status }));
  const entry = [0x0a, service.length, ...Buffer.from(service), 0x12, value.length, ...value];
  return [0x0a, entry.length, ...entry];
}
