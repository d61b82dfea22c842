/** The gRPC methods that the proxy serves, by path. */

import { reflectionHandler, reflectionServices } from "../../../api/grpc/reflection/reflection.ts";
import { services } from "../../../api/grpc/services.ts";
import { methodsOf } from "../../../codec/services.ts";
import type { GrpcHandler } from "../../../transport/grpc.ts";
import { type Edits, forward } from "./forward.ts";
import { keepAliveHandler } from "./lease/keep-alive.ts";
import { KeepAliveHub } from "./lease/keep-alive-hub.ts";
import { type KnownProxies, memberListHandler } from "./members/known-proxies.ts";
import type { ProxyNamespace } from "./namespace/namespace.ts";
import * as shapes from "./namespace/shapes.ts";
import type { ProxyMetrics } from "./proxy-metrics.ts";
import type { Upstream } from "./upstream.ts";
import { watchHandler } from "./watch/client-watches.ts";
import { ProxyWatchHub } from "./watch/watch-hub.ts";

export interface RoutesOptions {
  readonly upstream: Upstream;
  readonly metrics: ProxyMetrics;
  readonly namespace: ProxyNamespace | undefined;
  /** `--advertise-client-url`. If empty, MemberList returns the cluster's members. */
  readonly advertiseClientUrl: string;
  readonly knownProxies: KnownProxies | undefined;
}

export interface ProxyRoutes {
  readonly routes: ReadonlyMap<string, GrpcHandler>;
  readonly watches: ProxyWatchHub;
}

export function createProxyRoutes(options: RoutesOptions): ProxyRoutes {
  const { upstream, metrics, namespace, advertiseClientUrl, knownProxies } = options;
  const watches = new ProxyWatchHub({ upstream, metrics, namespace });
  const edits = namespace === undefined ? new Map<string, Edits>() : editsOf(namespace);
  const routes = new Map<string, GrpcHandler>();
  for (const { path, kind } of services.flatMap(methodsOf)) {
    if (kind === "unary") routes.set(path, forward(upstream, path, false, edits.get(path)));
    if (kind === "server_streaming") routes.set(path, forward(upstream, path, true, edits.get(path)));
  }
  routes.set("/etcdserverpb.Watch/Watch", watchHandler(watches));
  routes.set("/etcdserverpb.Lease/LeaseKeepAlive", keepAliveHandler(new KeepAliveHub(upstream)));
  const reflection = reflectionHandler([...services, ...reflectionServices]);
  for (const { path } of reflectionServices.flatMap(methodsOf)) routes.set(path, reflection);
  if (advertiseClientUrl !== "") {
    routes.set("/etcdserverpb.Cluster/MemberList", memberListHandler(advertiseClientUrl, knownProxies));
  }
  return { routes, watches };
}

/** As in etcd, the Lock and Election services are not namespaced. */
function editsOf(namespace: ProxyNamespace): Map<string, Edits> {
  const edit = (request: shapes.Shape | undefined, response: shapes.Shape): Edits => ({
    ...(request === undefined ? {} : { request: (message) => namespace.editLarge(message, request) }),
    response: (message) => namespace.editLarge(message, response),
  });
  return new Map([
    ["/etcdserverpb.KV/Range", edit(shapes.rangeRequest, shapes.rangeResponse)],
    ["/etcdserverpb.KV/RangeStream", edit(shapes.rangeRequest, shapes.rangeStreamResponse)],
    ["/etcdserverpb.KV/Put", edit(shapes.putRequest, shapes.putResponse)],
    ["/etcdserverpb.KV/DeleteRange", edit(shapes.deleteRangeRequest, shapes.deleteRangeResponse)],
    ["/etcdserverpb.KV/Txn", edit(shapes.txnRequest, shapes.txnResponse)],
    ["/etcdserverpb.Lease/LeaseTimeToLive", edit(undefined, shapes.leaseTimeToLiveResponse)],
  ]);
}
