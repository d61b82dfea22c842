/** Well-behaved clients that make a server keep long-lived state. They work with etcd too. */
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { decode, encode } from "../../../../src/codec/messages.ts";
import { GrpcClient } from "../../../framework/grpc-client.ts";
import type { ServerProcess } from "../../../framework/server-process.ts";

const times = <T>(count: number, work: (at: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, at) => work(at)));
const root = { name: "root", password: "secret" };

/** The clients of one workload. */
export class Fleet {
  /** The number of connections and streams that ended after the server had accepted them. */
  lost = 0;
  token = "";
  readonly #server: ServerProcess;
  readonly #clients: GrpcClient[] = [];
  readonly #sockets: Socket[] = [];

  constructor(server: ServerProcess) {
    this.#server = server;
  }

  connect(): GrpcClient {
    this.#clients.push(new GrpcClient(this.#server.url));
    return this.#clients.at(-1)!;
  }

  /**
   * Posts JSON on a new connection, which stays open. Resolves to the start of the response, which must
   * include `expected`.
   */
  post(path: string, json: object, expected = '"header"'): Promise<string> {
    const socket = connect(this.#server.clientPort, "127.0.0.1").on("error", () => {});
    this.#sockets.push(socket);
    const body = JSON.stringify(json);
    const head = `Host: localhost\r\n${this.token && `Authorization: ${this.token}\r\n`}Content-Length: ${body.length}`;
    socket.write(`POST /v3/${path} HTTP/1.1\r\n${head}\r\n\r\n${body}`);
    return new Promise((resolve, reject) => {
      let response = "";
      socket.on("data", (chunk) => {
        response += chunk;
        if (/"(message|cancel_reason)"/.test(response)) reject(new Error(response));
        else if (response.includes(expected)) resolve(response);
      });
      socket.on("close", () => {
        this.lost++;
        reject(new Error("the connection was closed"));
      });
    });
  }

  /** Creates `count` watchers on a new stream. */
  watch(client: GrpcClient, count: number, prefix: string): Promise<void> {
    return new Promise((resolve, reject) => {
      let created = 0;
      const call = client.call("/etcdserverpb.Watch/Watch", (message) => {
        const { canceled, cancel_reason } = decode("WatchResponse", message);
        if (canceled) reject(new Error(cancel_reason));
        else if (++created === count) resolve();
      });
      call.ended.catch((error: unknown) => {
        if (created > 0) this.lost++;
        reject(error);
      });
      for (let at = 0; at < count; at++)
        call.send(encode("WatchRequest", { create_request: { key: Buffer.from(`${prefix}/${at}`) } }));
    });
  }

  /** Grants a lease on a new connection, and renews it once on a stream that stays open. */
  async holdLease(): Promise<void> {
    const client = this.connect();
    const granted = await client.unary(
      "/etcdserverpb.Lease/LeaseGrant",
      encode("LeaseGrantRequest", { TTL: 3600n }),
    );
    await new Promise((resolve, reject) => {
      const call = client.call("/etcdserverpb.Lease/LeaseKeepAlive", resolve);
      call.ended.catch((error: unknown) => {
        this.lost++;
        reject(error);
      });
      call.send(encode("LeaseKeepAliveRequest", { ID: decode("LeaseGrantResponse", granted).ID }));
    });
  }

  close(): void {
    for (const client of this.#clients) client.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}

export interface Workload {
  /** The number of items that one call of `add` creates. */
  readonly batch: number;
  /**
   * Set if the items are idle connections, of which a full server replaces the latest instead of rejecting a
   * new one.
   */
  readonly isReplaced?: boolean;
  /** `add` rejects if the server does. `release` frees an item. */
  start(fleet: Fleet): Promise<{ add(round: number): Promise<unknown>; release?(): Promise<unknown> }>;
}

async function startWaiters(fleet: Fleet) {
  const client = fleet.connect();
  const all = encode("RangeRequest", { key: Buffer.of(0), range_end: Buffer.of(0), count_only: true });
  const keys = async () => decode("RangeResponse", await client.unary("/etcdserverpb.KV/Range", all)).count;
  let failure: unknown;
  const lockAll = async (lease: bigint) => {
    await client.unary(
      "/etcdserverpb.Lease/LeaseGrant",
      encode("LeaseGrantRequest", { ID: lease, TTL: 3600n }),
    );
    const request = (at: number) => encode("LockRequest", { name: Buffer.from(`lock${at}`), lease });
    times(200, (at) => client.unary("/v3lockpb.Lock/Lock", request(at), 600_000)).catch((error: unknown) => {
      failure = error;
    });
    while ((await keys()) < 200n * lease) {
      if (failure) throw failure;
      await sleep(10);
    }
  };
  await lockAll(1n);
  return {
    add: (round: number) => lockAll(BigInt(round + 2)),
    release: () =>
      client.unary("/v3lockpb.Lock/Unlock", encode("UnlockRequest", { key: Buffer.from("lock0/1") })),
  };
}

export const fleetWorkloads: Readonly<Record<string, Workload>> = {
  /** A connection with 36 watchers. */
  nodes: {
    batch: 20,
    start: async (fleet) => ({ add: () => times(20, () => fleet.watch(fleet.connect(), 36, "/resources")) }),
  },
  /** A connection that keeps a lease alive. */
  leases: { batch: 20, start: async (fleet) => ({ add: () => times(20, () => fleet.holdLease()) }) },
  /** Of different keys, on one connection. */
  watchers: {
    batch: 1000,
    async start(fleet) {
      const client = fleet.connect();
      return { add: (round) => fleet.watch(client, 1000, `/resources/${round}`) };
    },
  },
  "http-watches": {
    batch: 50,
    start: async (fleet) => ({
      add: () => times(50, () => fleet.post("watch", { create_request: { key: "aw==" } }, '"created"')),
    }),
  },
  /** On one connection. */
  waiters: { batch: 200, start: startWaiters },
  /** A client that logs in over HTTP and stays connected. */
  logins: {
    batch: 300,
    isReplaced: true,
    async start(fleet) {
      await fleet.post("auth/user/add", root);
      await fleet.post("auth/user/grant", { user: root.name, role: "root" });
      await fleet.post("auth/enable", {});
      const logIn = () => fleet.post("auth/authenticate", root, '"token"');
      fleet.token = /"token":\s*"([^"]+)/.exec(await logIn())![1]!;
      return { add: () => times(300, logIn) };
    },
  },
};
