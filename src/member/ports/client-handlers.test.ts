import assert from "node:assert/strict";
import { it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { startTestServer } from "../../../test/framework/test-server.ts";
import {
  HealthCheckResponseSchema,
  HealthCheckResponse_ServingStatus as Status,
} from "../../codec/gen/grpc/health/v1/health_pb.ts";
import { configFromObject } from "../../config/from-object.ts";
import { Metrics } from "../../lib/metrics.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { DiskSpaceMonitor } from "../../state/persistence/disk-space-monitor.ts";
import { joinParts, LocalCall } from "../../transport/local/local-call.ts";
import { callHandler } from "../../transport/testing/standard-fetch.ts";
import { createClientHandlers } from "./client-handlers.ts";

it("health checks wait for startup and fail during shutdown", async () => {
  const { server } = await startTestServer({ clock: systemClock });
  const config = configFromObject({ storageBackend: "memory" });
  const logger = silentLogger;
  const diskMonitor = new DiskSpaceMonitor(systemClock, logger, []);
  const { served, health } = createClientHandlers({
    config,
    logger,
    server,
    data: { diskMonitor },
    metrics: new Metrics(),
  });
  const peer = { address: "test", secure: false };
  const statusOf = async (path: string) =>
    (await callHandler(served.fetch, new Request(`http://localhost${path}`), peer)).status;
  const grpcStatus = async () => {
    const metadata = { get: () => undefined, entries: () => [] };
    const call = new LocalCall(served.routes, { path: "/grpc.health.v1.Health/Check", metadata, peer });
    await call.send(new Uint8Array());
    return fromBinary(HealthCheckResponseSchema, joinParts((await call.next())!)).status;
  };
  const ready = () => Promise.all(["/health", "/readyz"].map(statusOf));
  const alive = () => Promise.all(["/health?serializable=true", "/livez"].map(statusOf));
  try {
    const early = ready();
    assert.equal(await grpcStatus(), Status.UNKNOWN);
    assert.deepEqual(await alive(), [200, 200]);
    health.set(true);
    assert.deepEqual(await early, [200, 200]);
    assert.equal(await grpcStatus(), Status.SERVING);
    health.set(false);
    assert.deepEqual(await ready(), [503, 503]);
    assert.equal(await grpcStatus(), Status.NOT_SERVING);
    assert.deepEqual(await alive(), [200, 200]);
  } finally {
    await server.stop();
  }
});

it("an absent member reports no leader, so that etcd's alert rules fire", async (t) => {
  const { server } = await startTestServer({ clock: systemClock });
  t.after(() => server.stop());
  const [logger, metrics] = [silentLogger, new Metrics()];
  const config = configFromObject({ storageBackend: "memory" });
  const diskMonitor = new DiskSpaceMonitor(systemClock, logger, []);
  createClientHandlers({ config, logger, server, data: { diskMonitor }, metrics });
  assert.match(metrics.expose(), /^etcd_server_has_leader 1$/m);

  server.availability.absence = "disk-full";
  assert.match(metrics.expose(), /^etcd_server_has_leader 0$/m);
});
