/**
 * Requests, connections and failures that leave a cluster's data as it was, however often they are repeated.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { Cluster, KV, Lease, Maintenance, Watch } from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Election } from "../../../../src/codec/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../../../src/codec/gen/v3lockpb/v3lock_pb.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { GrpcClient } from "../../../framework/grpc-client.ts";
import { bytesOf, pathOf, TestClient } from "../../../framework/test-client.ts";

/** A member's client port. */
export class Target {
  readonly url: URL;
  /** One connection that all operations share. */
  readonly connection: GrpcClient;
  readonly client: TestClient;
  readonly #ca: string | undefined;

  /** `ca` is the PEM text of the CA, for an `https` URL. */
  constructor(url: string, ca?: string) {
    this.url = new URL(url);
    this.#ca = ca;
    this.connection = this.connect();
    this.client = new TestClient(this.connection);
  }

  /** Resolves once the member serves linearizable reads. */
  static async whenReady(url: string, ca?: string): Promise<Target> {
    return eventually(
      `${url} is ready`,
      async () => {
        const target = new Target(url, ca);
        try {
          await target.client.get("absent");
          return target;
        } catch (error) {
          target.client.close();
          throw error;
        }
      },
      { retryOnError: true },
    );
  }

  connect(): GrpcClient {
    return new GrpcClient(this.url.origin, { ca: this.#ca });
  }

  openTcp(): Socket {
    return connect(Number(this.url.port), this.url.hostname);
  }

  /** Sends an HTTP/1.1 request on a new connection, and drops that after the first bytes of the response. */
  async expectStatus(
    status: number,
    request: string,
    body = "",
    headers: readonly string[] = [],
  ): Promise<void> {
    const { hostname: host, port } = this.url;
    const socket =
      this.#ca === undefined ? this.openTcp() : connectTls({ host, port: Number(port), ca: this.#ca });
    const head = [
      `${request} HTTP/1.1`,
      `Host: ${this.url.host}`,
      `Content-Length: ${body.length}`,
      ...headers,
    ];
    socket.write(`${head.join("\r\n")}\r\n\r\n${body}`);
    socket.once("end", () => socket.destroy(new Error(`${request}: the server closed the connection`)));
    const [response] = await once(socket, "data").finally(() => socket.destroy());
    assert.ok(String(response).startsWith(`HTTP/1.1 ${status} `), String(response));
  }
}

/** `id` is positive, and different in each call. Rejects if the outcome is not the expected one. */
export type Operation = (target: Target, id: number) => Promise<unknown>;

/** The shortest TTL that etcd grants with the default election timeout. */
const shortTtlSeconds = 2;
const longTtlSeconds = 600;
const invalidArgument = 3;
const notFound = 5;
const outOfRange = 11;
const unimplemented = 12;

const keyOf = (kind: string, id: number) => bytesOf(`${kind}/${id}`);
const base64KeyOf = (kind: string, id: number) => btoa(`${kind}/${id}`);
const createRequestOf = (key: Uint8Array) => ({
  requestUnion: { case: "createRequest" as const, value: { key } },
});

/** Resolves once the watcher exists. `next` resolves when the next response arrives. */
async function openWatch(client: TestClient, key: Uint8Array) {
  let onResponse = () => {};
  const call = client.stream(Watch.method.watch, [createRequestOf(key)], () => onResponse());
  const next = () =>
    new Promise<void>((resolve, reject) => {
      onResponse = resolve;
      call.ended.then(() => reject(new Error("the watch stream has closed")), reject);
    });
  await next();
  return { call, next };
}

async function withLease(client: TestClient, use: (lease: bigint) => Promise<unknown>): Promise<void> {
  const ID = await client.grant(longTtlSeconds);
  await use(ID);
  await client.call(Lease.method.leaseRevoke, { ID });
}

export const requests = {
  async "short-lived keys"({ client }, id) {
    await client.put(`key/${id}`, "v".repeat(id % 2000));
    const { deleted } = await client.call(KV.method.deleteRange, { key: keyOf("key", id), prevKv: true });
    assert.equal(deleted, 1n);
  },
  "gets of absent keys": ({ client }, id) => client.get(`absent/${id}`, { serializable: id % 2 === 0 }),
  ranges: ({ client }, id) =>
    client.call(KV.method.range, { key: keyOf("key", id), rangeEnd: bytesOf("service0"), limit: 10n }),
  async transactions({ client }, id) {
    const compare = [{ key: keyOf("absent", id) }];
    const success = [{ request: { case: "requestPut" as const, value: { key: bytesOf("latest") } } }];
    assert.ok((await client.call(KV.method.txn, { compare, success })).succeeded);
  },
  "revoked leases": ({ client }, id) =>
    withLease(client, async (lease) => {
      await client.put(`session/${id}`, "", { lease });
      await client.renew(lease);
      await client.call(Lease.method.leaseTimeToLive, { ID: lease, keys: true });
    }),
  async "expired leases"({ client }, id) {
    const lease = await client.grant(shortTtlSeconds);
    // On a busy host, the lease may expire first.
    await client.put(`service/${id}`, "", { lease }).catch((error) => assert.equal(error.code, notFound));
  },
  async "watch events"({ client }, id) {
    const { call, next } = await openWatch(client, keyOf("watched", id % 1000));
    await Promise.all([next(), client.put(`watched/${id % 1000}`, "")]);
    call.cancel();
  },
  async "watches without events"({ client }, id) {
    (await openWatch(client, keyOf("unchanged", id))).call.cancel();
  },
  locks: ({ client }, id) =>
    withLease(client, (lease) => client.call(Lock.method.lock, { name: keyOf("lock", id), lease })),
  elections: ({ client }, id) =>
    withLease(client, async (lease) => {
      const { leader } = await client.call(Election.method.campaign, { name: keyOf("election", id), lease });
      await client.call(Election.method.resign, { leader: leader! });
    }),
  status: ({ client }) =>
    Promise.all([client.call(Maintenance.method.status, {}), client.call(Cluster.method.memberList, {})]),
} satisfies Record<string, Operation>;

const webSocketHeaders = [
  "Connection: Upgrade",
  "Upgrade: websocket",
  "Sec-WebSocket-Version: 13",
  `Sec-WebSocket-Key: ${btoa("a nonce of 16 B.")}`,
];

export const connections = {
  async "gRPC connections"(target, id) {
    const client = new TestClient(target.connect());
    await openWatch(client, keyOf("unchanged", id)).finally(() => client.close());
  },
  "JSON requests": (target, id) =>
    target.expectStatus(200, "POST /v3/kv/range", JSON.stringify({ key: base64KeyOf("absent", id) })),
  "JSON watches"(target, id) {
    const request = { create_request: { key: base64KeyOf("unchanged", id) } };
    return target.expectStatus(200, "POST /v3/watch", JSON.stringify(request));
  },
  "gRPC-web requests": (target) =>
    target.expectStatus(200, `POST ${pathOf(Maintenance.method.status)}`, "\0\0\0\0\0", [
      "Content-Type: application/grpc-web+proto",
    ]),
  WebSockets: (target) => target.expectStatus(101, "GET /v3/watch", "", webSocketHeaders),
  "health checks": (target) => target.expectStatus(200, "GET /health"),
  scrapes: (target) => target.expectStatus(200, "GET /metrics"),
} satisfies Record<string, Operation>;

/** Sends `text` without a handshake, and waits until the server has closed the connection. */
async function sendAndClose(target: Target, text: string): Promise<void> {
  const socket = target.openTcp().on("error", () => {});
  await new Promise((resolve) => socket.on("close", resolve).resume().end(text));
}

export const failures = {
  "unknown methods": ({ connection }, id) =>
    assert.rejects(connection.unary(`/etcdserverpb.KV/Method${id}`, new Uint8Array()), {
      code: unimplemented,
    }),
  "malformed messages": ({ connection }) =>
    assert.rejects(connection.unary(pathOf(KV.method.put), Uint8Array.of(10, 200)), /unmarshal/),
  "invalid requests": ({ client }) => assert.rejects(client.put("", ""), { code: invalidArgument }),
  "future revisions": ({ client }, id) =>
    assert.rejects(client.call(KV.method.range, { key: keyOf("key", id), revision: 1n << 50n }), {
      code: outOfRange,
    }),
  "unknown leases": ({ client }, id) =>
    assert.rejects(client.put("key", "", { lease: BigInt(id) }), { code: notFound }),
  "abandoned puts": ({ client }) => client.put("abandoned", "", { timeoutMs: 1 }).catch(() => {}),
  "abandoned lock waits": ({ client }, id) =>
    withLease(client, async (holder) => {
      const name = keyOf("contended", id);
      await client.call(Lock.method.lock, { name, lease: holder });
      await withLease(client, (lease) =>
        assert.rejects(client.call(Lock.method.lock, { name, lease }, { timeoutMs: 20 })),
      );
    }),
  "unknown paths": (target, id) => target.expectStatus(404, `GET /unknown/${id}`),
  "malformed JSON": (target, id) => target.expectStatus(400, "POST /v3/kv/put", `{"field${id}":`),
  "silent connections": (target) => sendAndClose(target, ""),
  "failed handshakes": (target, id) => sendAndClose(target, `neither TLS nor HTTP ${id}\r\n\r\n`),
} satisfies Record<string, Operation>;
