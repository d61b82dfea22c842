/** A complete in-memory server on the system clock, serving HTTP on a loopback port. */

import { startTestServer } from "../../../../test/framework/test-server.ts";
import { Metrics } from "../../../lib/metrics.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { systemClock } from "../../../runtime/system-clock.ts";
import { HeavyWork } from "../../../server/memory/heavy-work.ts";
import type { GrpcRoutes } from "../../../transport/grpc.ts";
import { TestServer } from "../../../transport/testing/test-server.ts";
import { createAuthenticator } from "../../grpc/caller.ts";
import { HealthStatus } from "../../grpc/health/health-status.ts";
import { createRoutes, services } from "../../grpc/services.ts";
import { createHttpHandler, type HttpOptions } from "../app.ts";

export const maxReceiveBytes = 2 * 1024 * 1024;

export interface TestApp {
  readonly url: string;
  readonly routes: GrpcRoutes;
  stop(): Promise<void>;
}

/** HTTP options for tests: a healthy member that allows every origin and host. */
export function testHttpOptions(routes: GrpcRoutes): HttpOptions {
  return {
    services,
    routes,
    heavyWork: new HeavyWork(systemClock),
    metrics: new Metrics(),
    logger: silentLogger,
    health: {
      alarms: () => [],
      hasLeader: () => true,
      isLearner: () => false,
      tryRead: async () => {},
    },
    versions: () => ({ server: "3.7.4", cluster: "3.7.0", storage: "3.7.0" }),
    cors: ["*"],
    hostWhitelist: ["*"],
    gateway: true,
    maxReceiveBytes,
  };
}

export async function startTestApp(
  options: Partial<HttpOptions> & { readonly wrapRoutes?: (routes: GrpcRoutes) => GrpcRoutes } = {},
): Promise<TestApp> {
  const { server } = await startTestServer({ clock: systemClock });
  const { wrapRoutes = (routes) => routes } = options;
  const routes = wrapRoutes(createRoutes(server, new HealthStatus()));
  const fetch = createHttpHandler({ ...testHttpOptions(routes), ...options });
  const http = await TestServer.start({ routes, fetch, authenticator: createAuthenticator(server) });
  return {
    url: `http://127.0.0.1:${http.port}`,
    routes,
    async stop() {
      await http.stop();
      await server.stop();
    },
  };
}
