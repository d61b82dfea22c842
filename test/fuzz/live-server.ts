/** A complete in-process server without a socket. It must keep responding whatever it receives. */
import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { create, toBinary } from "@bufbuild/protobuf";
import { HealthStatus } from "../../src/api/grpc/health/health-status.ts";
import { createRoutes, extensionServices, services } from "../../src/api/grpc/services.ts";
import { createHttpHandler } from "../../src/api/http/app.ts";
import { testHttpOptions } from "../../src/api/http/testing/test-app.ts";
import { EtcdError, GrpcCode } from "../../src/codec/errors/etcd-error.ts";
import { PutRequestSchema } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { systemClock } from "../../src/runtime/system-clock.ts";
import type { GrpcRoutes, Peer } from "../../src/transport/grpc.ts";
import type { FetchHandler } from "../../src/transport/http.ts";
import { LocalCall } from "../../src/transport/local/local-call.ts";
import { withTimeout } from "../framework/report.ts";
import { startTestServer, type TestServer } from "../framework/test-server.ts";

/** Restart after this many requests, because all written data stays in memory. */
const requestsMax = 20_000;
/** Longer than any server timeout. */
const hangMs = 60_000;
const alarmCodes: readonly GrpcCode[] = [GrpcCode.resourceExhausted, GrpcCode.dataLoss];
const putRequest = toBinary(PutRequestSchema, create(PutRequestSchema, { key: Uint8Array.of(1) }));

export const peer: Peer = { address: "fuzz", secure: false };

/**
 * These methods can make a single-member server lose quorum or require authentication, so it is replaced
 * afterwards.
 */
const disruptiveMethods = /\/(?:MemberAdd|MemberRemove|MemberPromote|MemberUpdate|AuthEnable|Downgrade)$/;

export class LiveServer {
  routes: GrpcRoutes = new Map();
  fetch: FetchHandler = () => new Response();
  #running: TestServer | undefined;
  #requests = 0;

  static async start(): Promise<LiveServer> {
    const live = new LiveServer();
    await live.#restart();
    return live;
  }

  async #restart(): Promise<void> {
    await this.#running?.server.stop();
    this.#requests = 0;
    this.#running = await startTestServer({
      clock: systemClock,
    });
    this.routes = createRoutes(this.#running.server, new HealthStatus());
    this.fetch = createHttpHandler({
      ...testHttpOptions(this.routes),
      services: [...services, ...extensionServices],
    });
  }

  /** Asserts that the server still responds. Call after each request, with its method path. */
  async assertResponsive(path: string): Promise<void> {
    if (disruptiveMethods.test(path) || ++this.#requests > requestsMax) await this.#restart();
    const call = new LocalCall(this.routes, { path: "/etcdserverpb.KV/Put", metadata: noMetadata, peer });
    await call.send(putRequest);
    try {
      await withTimeout(call.next(), hangMs, "a follow-up put");
    } catch (error) {
      if (!(error instanceof EtcdError) || !alarmCodes.includes(error.code)) throw error;
      // The request raised an alarm, which would reject all later writes. Force a restart.
      this.#requests = requestsMax;
    }
    assert.deepEqual(this.#running?.fatal, [], "the server hit a fatal error");
  }

  async close(): Promise<void> {
    await this.#running?.server.stop();
  }
}

export const noMetadata = { get: () => undefined, entries: () => [] };

/** Methods that may block on other clients. */
const mayWait = /\/(?:Watch|Observe|Lock|Campaign)$/;

/**
 * Awaits a method's response. Resolves to undefined if a blocking method blocks, and rejects if any other
 * method hangs.
 */
export function awaitResponse<T>(path: string, response: Promise<T>): Promise<T | undefined> {
  return mayWait.test(path)
    ? Promise.race([response, drainEventLoop()])
    : withTimeout(response, hangMs, path);
}

/** Waits for enough event-loop iterations for any response that needs no timer. */
async function drainEventLoop(): Promise<undefined> {
  for (let iterations = 0; iterations < 20; iterations++) await nextIteration();
  return undefined;
}

/** Prefixes of etcd errors that have no gRPC code of their own. */
const knownErrorPrefixes = /^(?:etcdserver|lease|auth|context|grpc|EOF|raft|mvcc|election|"leader" field)/;

/**
 * Fails on an error that etcd does not define, which means that an internal error leaked into the response.
 */
export function checkStatus(code: number, message: string): void {
  assert.ok(
    code !== GrpcCode.unknown || knownErrorPrefixes.test(message),
    `unexpected error response: ${message}`,
  );
}
