/** An in-process member behind real sockets, with small send budgets. */
import { create, toBinary } from "@bufbuild/protobuf";
import { createAuthenticator } from "../../../src/api/grpc/caller.ts";
import { HealthStatus } from "../../../src/api/grpc/health/health-status.ts";
import { createRoutes } from "../../../src/api/grpc/services.ts";
import { createHttpHandler } from "../../../src/api/http/app.ts";
import { maxReceiveBytes, testHttpOptions } from "../../../src/api/http/testing/test-app.ts";
import { PutRequestSchema } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import type { EtcdServer } from "../../../src/server/etcd-server.ts";
import type { EtcdServerSettings } from "../../../src/server/server-options.ts";
import type { SendLimits } from "../../../src/transport/admission/send-budget.ts";
import { RpcServer } from "../../../src/transport/rpc-server.ts";
import { RawClient } from "../../../src/transport/testing/raw-client.ts";
import { startTestServer, testSettings } from "../../framework/test-server.ts";

const KiB = 1024;

/** Limits small enough for a test to reach. */
export const limits = {
  connectionBytes: 256 * KiB,
  serverBytes: 3 * KiB * KiB,
  largeReadBytes: 64 * KiB,
  turnTimeoutMs: 1000,
  stallTimeoutMs: 1000,
} satisfies Partial<SendLimits>;

const settingInitialWindow = 4;
export const wideWindow = 2 ** 30;

export class BoundedServer {
  readonly server: EtcdServer;
  readonly ports: RpcServer;
  readonly port: number;
  readonly #clients: RawClient[] = [];

  private constructor(server: EtcdServer, ports: RpcServer, port: number) {
    this.server = server;
    this.ports = ports;
    this.port = port;
  }

  static async start(
    sendLimits: Record<keyof typeof limits, number> = limits,
    requestBytes = 256 * KiB * KiB,
    limitBytes?: number,
    settings: Pick<EtcdServerSettings, "heldResponseBytesMax"> = {},
  ): Promise<BoundedServer> {
    const { server } = await startTestServer({
      clock: systemClock,
      // As in `memoryBudget`.
      settings: {
        ...testSettings,
        rowCacheBytes: sendLimits.connectionBytes,
        prevKvBytesMax: sendLimits.serverBytes,
        ...settings,
      },
    });
    const routes = createRoutes(server, new HealthStatus());
    const ports = new RpcServer({
      routes,
      fetch: createHttpHandler({ ...testHttpOptions(routes), cors: [] }),
      limits: {
        maxReceiveBytes,
        maxConcurrentStreams: 1000,
        keepaliveMinTimeMs: 5000,
        keepaliveIntervalMs: 0,
        keepaliveTimeoutMs: 20_000,
      },
      admission: { send: sendLimits, requestBytes, memory: limitBytes ? { limitBytes } : undefined },
      authenticator: createAuthenticator(server),
    });
    const { port } = await ports.listen("http://127.0.0.1:0");
    return new BoundedServer(server, ports, port!);
  }

  get usedBytes(): number {
    return this.ports.sendBudget.usedBytes;
  }

  /**
   * Whether nothing is held, with `clients` still connected. The server counts a socket's backlog only when
   * it writes to that socket, so each client first makes it write.
   */
  async holdsNothing(...clients: RawClient[]): Promise<boolean> {
    if (this.usedBytes > 0) await Promise.all(clients.map((client) => client.sync()));
    return this.usedBytes === 0;
  }

  /** Opens a client whose stream window is 0, so it receives no response data until it opens the window. */
  async stalledClient(): Promise<RawClient> {
    const client = await RawClient.open(this.port, [[settingInitialWindow, 0]]);
    this.#clients.push(client);
    await client.sync();
    return client;
  }

  async readingClient(): Promise<RawClient> {
    const client = await RawClient.open(this.port, [[settingInitialWindow, wideWindow]]);
    this.#clients.push(client);
    client.windowUpdate(0, wideWindow);
    await client.sync();
    return client;
  }

  /** Opens the client's flow-control windows so that it receives all responses. */
  read(client: RawClient): void {
    client.windowUpdate(0, wideWindow);
    client.settings([[settingInitialWindow, wideWindow]]);
  }

  /** Writes `keys` keys, named `prefix` plus a number, each with a value of `valueBytes` bytes. */
  async fill(prefix: string, keys: number, valueBytes = 1000): Promise<void> {
    const client = await this.readingClient();
    const value = new Uint8Array(valueBytes).fill(0x76);
    for (let i = 0; i < keys; i++) {
      const key = Buffer.from(`${prefix}${String(i).padStart(6, "0")}`);
      const message = toBinary(PutRequestSchema, create(PutRequestSchema, { key, value }));
      client.unary(2 * i + 1, "/etcdserverpb.KV/Put", message);
    }
    await client.response(2 * keys - 1);
    client.destroy();
  }

  /** Waits until each of `calls` calls to `path` has either been handled or is waiting for send budget. */
  async waitUntilIdle(path: string, calls: number): Promise<void> {
    const { handled } = this.ports.methods.get(path)!.counters;
    await eventually(
      `${calls} calls of ${path}`,
      () => handled[0]! + this.ports.sendBudget.waitingCalls === calls,
    );
  }

  async stop(): Promise<void> {
    for (const client of this.#clients) client.destroy();
    await this.ports.shutdown(0);
    await this.server.stop();
  }
}
