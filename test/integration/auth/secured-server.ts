/** An in-process member behind real sockets, with users and roles. */
import type { DescMethod } from "@bufbuild/protobuf";
import { HealthStatus } from "../../../src/api/grpc/health/health-status.ts";
import { createRoutes } from "../../../src/api/grpc/services.ts";
import { createHttpHandler } from "../../../src/api/http/app.ts";
import { maxReceiveBytes, testHttpOptions } from "../../../src/api/http/testing/test-app.ts";
import type { Permission_Type } from "../../../src/codec/gen/authpb/auth_pb.ts";
import { Auth } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import type { AuditLog } from "../../../src/server/audit/audit-log.ts";
import type { AuthenticationOptions } from "../../../src/server/auth/authentication.ts";
import { FakeTokens, fakeAuthentication } from "../../../src/server/auth/testing/fake-tokens.ts";
import type { EtcdServer } from "../../../src/server/etcd-server.ts";
import type { GrpcRoutes } from "../../../src/transport/grpc.ts";
import { RpcServer } from "../../../src/transport/rpc-server.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { type RequestOf, TestClient } from "../../framework/test-client.ts";
import { startTestServer } from "../../framework/test-server.ts";

const callTimeoutMs = 60_000;

export const bytes = (text: string) => new TextEncoder().encode(text);

export const metadataOf = (token: string | undefined): Record<string, string> =>
  token === undefined ? {} : { token };

export class SecuredServer {
  readonly server: EtcdServer;
  readonly routes: GrpcRoutes;
  readonly url: string;
  readonly tokens: FakeTokens;
  readonly client: TestClient;
  readonly #ports: RpcServer;

  private constructor(
    server: EtcdServer,
    routes: GrpcRoutes,
    ports: RpcServer,
    url: string,
    tokens: FakeTokens,
  ) {
    this.server = server;
    this.routes = routes;
    this.#ports = ports;
    this.url = url;
    this.tokens = tokens;
    this.client = new TestClient(new GrpcClient(url));
  }

  static async start(more: Partial<AuthenticationOptions> = {}, audit?: AuditLog): Promise<SecuredServer> {
    const tokens = new FakeTokens();
    const { server } = await startTestServer({
      clock: systemClock,
      authentication: fakeAuthentication(tokens, more),
      audit,
    });
    const routes = createRoutes(server, new HealthStatus());
    const fetch = createHttpHandler({ ...testHttpOptions(routes), cors: [] });
    const limits = {
      maxReceiveBytes,
      maxConcurrentStreams: 1000,
      keepaliveMinTimeMs: 5000,
      keepaliveIntervalMs: 0,
      keepaliveTimeoutMs: 20_000,
    };
    const ports = new RpcServer({ routes, fetch, limits });
    const { port } = await ports.listen("http://127.0.0.1:0");
    return new SecuredServer(server, routes, ports, `http://127.0.0.1:${port}`, tokens);
  }

  /** Calls a unary method with a token, if one is given. */
  call<Method extends DescMethod>(method: Method, request: RequestOf<Method>, token?: string) {
    return this.client.call(method, request, { timeoutMs: callTimeoutMs, metadata: metadataOf(token) });
  }

  addUser(name: string, token?: string) {
    return this.call(Auth.method.userAdd, { name, password: `${name}'s` }, token);
  }

  addRole(name: string, token?: string) {
    return this.call(Auth.method.roleAdd, { name }, token);
  }

  grantRole(user: string, role: string, token?: string) {
    return this.call(Auth.method.userGrantRole, { user, role }, token);
  }

  grant(role: string, permType: Permission_Type, key: string, rangeEnd = "", token?: string) {
    const perm = { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) };
    return this.call(Auth.method.roleGrantPermission, { name: role, perm }, token);
  }

  /** Creates the root user and enables authentication. */
  async enable(): Promise<void> {
    await this.addUser("root");
    await this.grantRole("root", "root");
    await this.call(Auth.method.authEnable, {});
  }

  async login(name: string): Promise<string> {
    return (await this.call(Auth.method.authenticate, { name, password: `${name}'s` })).token;
  }

  async stop(): Promise<void> {
    this.client.close();
    await this.#ports.shutdown(0);
    await this.server.stop();
  }
}
