/** Health.Check. */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { HealthStatus } from "./health-status.ts";

export const healthCheckMethod: RpcMethod = {
  path: "/grpc.health.v1.Health/Check",
  access: "anyone",
  isUrgent: true,
  // As in etcd, a learner rejects the call, so that load balancers do not send clients to it.
  learnerServes: "none",
  handler: (_server, { health }) => checkHandler(health),
};

function checkHandler(health: HealthStatus): SingleRequestHandler {
  return unaryMessages("HealthCheckRequest", "HealthCheckResponse", async ({ service }) => {
    const status = health.of(service);
    if (status === undefined) throw new EtcdError(GrpcCode.notFound, "unknown service");
    return { status };
  });
}
