/** The registry of served methods. Unknown methods fail with Unimplemented. */

import {
  Admin,
  Auth,
  Cluster,
  Election,
  Explore,
  Health,
  KV,
  Lease,
  Lock,
  Maintenance,
  Watch,
} from "../../codec/gen/services.ts";
import { methodsOf, type Service } from "../../codec/services.ts";
import { Metrics } from "../../lib/metrics.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { guardAccess, guardTrust } from "./access.ts";
import { adminMethods } from "./admin.ts";
import { roleAddMethod, userAddMethod, userChangePasswordMethod } from "./auth/accounts.ts";
import { authenticateMethod } from "./auth/authenticate.ts";
import { proposingMethods } from "./auth/proposing.ts";
import { ClientRequests } from "./client-requests.ts";
import {
  memberAddMethod,
  memberListMethod,
  memberPromoteMethod,
  memberRemoveMethod,
  memberUpdateMethod,
} from "./cluster.ts";
import { campaignMethod, leaderMethod, proclaimMethod, resignMethod } from "./election/election.ts";
import { observeMethod } from "./election/observe.ts";
import { exploreMethods } from "./explore.ts";
import { guardKeys, type KeyDenial } from "./guard-keys.ts";
import { type GuardedServer, RouteGuard } from "./guard-routes.ts";
import { healthCheckMethod } from "./health/check.ts";
import type { HealthStatus } from "./health/health-status.ts";
import { healthListMethod } from "./health/list.ts";
import { healthWatchMethod } from "./health/watch.ts";
import { compactMethod } from "./kv/compact.ts";
import { deleteRangeMethod } from "./kv/delete-range.ts";
import { putMethod } from "./kv/put.ts";
import { rangeMethod } from "./kv/range.ts";
import { rangeStreamMethod } from "./kv/range-stream.ts";
import { txnMethod } from "./kv/txn.ts";
import { grantMethod } from "./lease/grant.ts";
import { keepAliveMethod } from "./lease/keep-alive.ts";
import { revokeMethod } from "./lease/revoke.ts";
import { leasesMethod, timeToLiveMethod } from "./lease/time-to-live.ts";
import { lockMethod, unlockMethod } from "./lock/lock.ts";
import { defragmentMethod } from "./maintenance/defragment.ts";
import { downgradeMethod } from "./maintenance/downgrade.ts";
import { hashKvMethod, hashMethod } from "./maintenance/hash.ts";
import { moveLeaderMethod } from "./maintenance/move-leader.ts";
import { snapshotMethod } from "./maintenance/snapshot.ts";
import { alarmMethod, statusMethod } from "./maintenance/status.ts";
import type { RpcMethod, RpcStreamMethod, ServiceDependencies } from "./method.ts";
import { reflectionMethods, reflectionServices } from "./reflection/reflection.ts";
import type { LeaseSource, MaintenanceSource, WatchService } from "./server-view.ts";
import { WaiterQueue } from "./waiters/waiter-queue.ts";
import { watchMethod } from "./watch/watch.ts";

/** Descriptors of all etcd services, whether or not they are served. */
export const services: readonly Service[] = [
  KV,
  Watch,
  Lease,
  Cluster,
  Maintenance,
  Auth,
  Lock,
  Election,
  Health,
];

/** etclite's extension services. */
export const extensionServices: readonly Service[] = [Explore, Admin, ...reflectionServices];

type FullServer = MaintenanceSource & LeaseSource & WatchService & GuardedServer;

export const methods: readonly (RpcMethod<FullServer> | RpcStreamMethod<FullServer>)[] = [
  rangeMethod,
  rangeStreamMethod,
  putMethod,
  deleteRangeMethod,
  txnMethod,
  compactMethod,
  watchMethod,
  grantMethod,
  revokeMethod,
  keepAliveMethod,
  timeToLiveMethod,
  leasesMethod,
  memberAddMethod,
  memberRemoveMethod,
  memberUpdateMethod,
  memberListMethod,
  memberPromoteMethod,
  alarmMethod,
  statusMethod,
  defragmentMethod,
  downgradeMethod,
  moveLeaderMethod,
  hashMethod,
  hashKvMethod,
  snapshotMethod,
  lockMethod,
  unlockMethod,
  campaignMethod,
  proclaimMethod,
  leaderMethod,
  observeMethod,
  resignMethod,
  authenticateMethod,
  userAddMethod,
  userChangePasswordMethod,
  ...proposingMethods,
  roleAddMethod,
  ...exploreMethods,
  ...adminMethods,
  healthCheckMethod,
  healthListMethod,
  healthWatchMethod,
  ...reflectionMethods([...services, ...extensionServices]),
];

export interface RouteOptions extends Pick<ServiceDependencies, "backups" | "renewConnections"> {
  readonly keyDenial?: KeyDenial | undefined;
}

export function createRoutes(
  server: FullServer,
  health: HealthStatus,
  metrics: Metrics = new Metrics(),
  { keyDenial, ...optional }: RouteOptions = {},
): Map<string, GrpcHandler> {
  const routes = new Map<string, GrpcHandler>();
  // Internal Lock and Election calls use the same routes, and so the same checks, as external calls.
  const waiters = new WaiterQueue(server, routes);
  const guard = new RouteGuard(server, new ClientRequests(metrics));
  const unaryPaths = new Set(
    services
      .flatMap((service) => methodsOf(service))
      .flatMap(({ path, kind }) => (kind === "unary" ? [path] : [])),
  );
  for (const method of methods) {
    const { path, access, learnerServes, isUrgent, keptBytes, isLogin } = method;
    const handler = method.handler(server, { ...optional, waiters, health });
    const needsLatestTrust = "needsLatestTrust" in method && method.needsLatestTrust;
    const authorized =
      handler.kind === "single"
        ? guardTrust(server, needsLatestTrust, guardAccess(server, access, handler))
        : handler;
    const guarded = keyDenial ? guardKeys(server, keyDenial, path, authorized) : authorized;
    const kind = unaryPaths.has(path) ? "unary" : "stream";
    const checkElements = "checkElements" in method ? method.checkElements?.bind(method, server) : undefined;
    const traits = { isUrgent, keptBytes, isLogin, checkElements };
    routes.set(path, Object.assign(guard.guard(guarded, { learnerServes }, kind), traits));
  }
  return routes;
}
