import { grpcProxyFor, type HttpProxy } from "../../transport/http1/client/proxy.ts";
import type { Endpoint } from "../endpoint.ts";

/**
 * Returns the `proxyFor` option that follows `HTTPS_PROXY` and `NO_PROXY` in `env`, as etcd's commands do.
 */
export function proxySelector(env: NodeJS.ProcessEnv): (endpoint: Endpoint) => HttpProxy | undefined {
  return ({ address }) => ("path" in address ? undefined : grpcProxyFor(env, address.host, address.port));
}
