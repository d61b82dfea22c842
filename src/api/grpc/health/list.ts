/** Health.List. */

import { toBinary } from "../../../codec/messages.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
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
    parse("HealthListRequest", message);
    const statuses = health.services.map((service) => [service, { status: health.of(service)! }] as const);
    call.respond(toBinary("HealthListResponse", { statuses: Object.fromEntries(statuses) }));
  });
}
