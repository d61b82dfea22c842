import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { GrpcCall, GrpcHandler, GrpcLimits, Peer } from "../grpc.ts";
import type { FetchHandler } from "../http.ts";
import type { Http2ConnectionError } from "../http2/protocol.ts";
import type { Listener } from "../listen/listener.ts";
import { RpcServer, type RpcServerOptions } from "../rpc-server.ts";

/** Limits based on etcd's defaults, with a small maximum message size. */
export const testLimits: GrpcLimits = {
  maxReceiveBytes: 64 * 1024,
  maxConcurrentStreams: 100,
  keepaliveMinTimeMs: 5_000,
  keepaliveIntervalMs: 0,
  keepaliveTimeoutMs: 0,
};

/** An in-process server that records the errors it reports. */
export class TestServer {
  readonly server: RpcServer;
  readonly listener: Listener;
  readonly internalErrors: unknown[];
  readonly errors: string[];

  private constructor(server: RpcServer, listener: Listener, internalErrors: unknown[], errors: string[]) {
    this.server = server;
    this.listener = listener;
    this.internalErrors = internalErrors;
    this.errors = errors;
  }

  static async start(
    options: Partial<RpcServerOptions> & { fetch?: FetchHandler } = {},
  ): Promise<TestServer> {
    const internalErrors: unknown[] = [];
    const errors: string[] = [];
    const server = new RpcServer({
      routes: testRoutes,
      fetch: () => new Response("hello\n"),
      limits: testLimits,
      observer: {
        onInternalError: (cause) => internalErrors.push(cause),
        onConnectionError: (cause: Http2ConnectionError, _peer: Peer) => errors.push(cause.message),
      },
      ...options,
    });
    return new TestServer(server, await server.listen("http://127.0.0.1:0"), internalErrors, errors);
  }

  get port(): number {
    return this.listener.port!;
  }

  async stop(): Promise<void> {
    // The server's timers do not keep the event loop alive, and Deno ends a test whose event loop is empty.
    const hold = setInterval(() => {}, 1_000);
    try {
      await this.server.shutdown(0);
    } finally {
      clearInterval(hold);
    }
  }
}

/** Echoes the request. */
const echo: GrpcHandler = { kind: "single", onRequest: (call, message) => call.respond(message) };

/** Echoes each message, and ends when the client half-closes. */
const echoStream: GrpcHandler = {
  kind: "stream",
  open: (call) => ({ onMessage: (message) => call.write(message), onHalfClose: () => call.end() }),
};

/** Parses a decimal size; returns 0 for anything else. */
function sizeIn(message: Uint8Array): number {
  const text = Buffer.from(message).toString();
  return /^\d{1,8}$/.test(text) ? Number(text) : 0;
}

/** Responds with the requested number of bytes. */
const blob: GrpcHandler = {
  kind: "single",
  onRequest: (call, message) => call.respond(Buffer.alloc(sizeIn(message), 0x62)),
};

/** Responds with the requested number of bytes, in parts of at most 1000 bytes. */
const parts: GrpcHandler = {
  kind: "single",
  onRequest(call, message) {
    const total = sizeIn(message);
    const all: Uint8Array[] = [];
    for (let left = total; left > 0; left -= 1000) all.push(Buffer.alloc(Math.min(left, 1000), 0x70));
    call.respondParts(all);
  },
};

/** Never responds, and holds nothing once its call is cancelled. */
const hang: GrpcHandler = { kind: "single", onRequest: (call) => call.onCancel(() => {}) };

/** Fails in the way that the request specifies. */
const fail: GrpcHandler = {
  kind: "single",
  onRequest(call: GrpcCall, message) {
    const text = Buffer.from(message).toString();
    if (text === "throw") throw new Error("a bug");
    if (text === "redirect") throw errors.noConnection();
    if (text === "throw-etcd") throw new EtcdError(GrpcCode.notFound, "etcdserver: thrown");
    call.fail(new EtcdError(GrpcCode.outOfRange, text));
  },
};

export const testRoutes: ReadonlyMap<string, GrpcHandler> = new Map<string, GrpcHandler>([
  ["/test.Echo/Unary", echo],
  ["/test.Echo/Stream", echoStream],
  ["/test.Echo/Blob", blob],
  ["/test.Echo/Parts", parts],
  ["/test.Echo/Hang", hang],
  ["/test.Echo/Fail", fail],
]);
