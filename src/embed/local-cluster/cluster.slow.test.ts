import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Client } from "../../client/client.ts";
import { check } from "../../client/methods/health.ts";
import { put as putMethod, range } from "../../client/methods/kv.ts";
import { HealthCheckResponse_ServingStatus as Status } from "../../codec/gen/services.ts";
import { ConfigError } from "../../config/config.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { EtcdCluster } from "./cluster.ts";
import type { EtcdClusterOptions } from "./options.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-local-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const fatal: Error[] = [];
const start = (options: EtcdClusterOptions): Promise<EtcdCluster> =>
  EtcdCluster.start({ onFatal: (error) => fatal.push(error), ...options });

async function call<Body>(endpoint: string, path: string, request: object): Promise<Body> {
  const response = await fetch(`${endpoint}/v3/${path}`, { method: "POST", body: JSON.stringify(request) });
  assert.equal(response.status, 200);
  return (await response.json()) as Body;
}

async function namesIn({ endpoints }: EtcdCluster): Promise<string[]> {
  type List = { members: { name: string; isLearner?: boolean }[] };
  const { members } = await call<List>(endpoints[0]!, "cluster/member/list", { linearizable: true });
  return members.map(({ name, isLearner }) => (isLearner ? `${name} (learner)` : name)).toSorted();
}

async function withCluster(
  options: EtcdClusterOptions,
  test: (cluster: EtcdCluster) => Promise<void>,
): Promise<void> {
  const cluster = await start({ heartbeatIntervalMs: 20, electionTimeoutMs: 600, ...options });
  try {
    await test(cluster);
    assert.deepEqual(fatal, []);
  } finally {
    await cluster.close();
  }
}

const endpointOf = (cluster: EtcdCluster, name: string): string => cluster.endpoints[Number(name[1]) - 1]!;

/** Returns the value of the key "k", over a new connection. */
async function read(endpoint: string, { serializable = false, timeoutMs = 30_000 } = {}): Promise<string> {
  const client = new Client({ endpoints: [endpoint] });
  try {
    const { kvs } = await client.unary(range, { key: Buffer.from("k"), serializable }, { timeoutMs });
    return Buffer.from(kvs[0]?.value ?? []).toString();
  } finally {
    client.close();
  }
}

/** Retries, because a loaded host causes elections. */
async function write(endpoint: string, value: string): Promise<void> {
  const client = new Client({ endpoints: [endpoint] });
  const attempt = () =>
    client.unary(putMethod, { key: Buffer.from("k"), value: Buffer.from(value) }, { timeoutMs: 10_000 });
  await attempt()
    .catch(attempt)
    .catch(attempt)
    .finally(() => client.close());
}

/**
 * Sends a request on a new connection. `ended` resolves to the error code, or to "end" after an orderly
 * close.
 */
function openConnection(endpoint: string) {
  const socket = connect(Number(new URL(endpoint).port), "127.0.0.1");
  socket.write("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n");
  return {
    socket,
    responded: new Promise((resolve) => socket.once("data", resolve)),
    ended: new Promise((resolve) => {
      socket
        .on("error", (error: NodeJS.ErrnoException) => resolve(error.code))
        .on("end", () => resolve("end"));
    }),
  };
}

describe("an in-process cluster", () => {
  it("keeps its data and can grow across restarts on different ports", {
    timeout: 120_000,
  }, async () => {
    const dataDir = join(dir, "grows");
    for (const [members, names] of [
      [1, ["m1"]],
      [3, ["m1", "m2", "m3"]],
    ] as const) {
      const cluster = await start({ members, dataDir });
      try {
        assert.deepEqual(await namesIn(cluster), names);
        const last = cluster.endpoints.at(-1)!;
        const key = btoa("a");
        if (members === 1) await call(last, "kv/put", { key, value: btoa("kept") });
        const { kvs } = await call<{ kvs?: { value: string }[] }>(last, "kv/range", { key });
        assert.equal(atob(kvs?.[0]?.value ?? ""), "kept");
      } finally {
        await cluster.close();
      }
    }
    await assert.rejects(start({ members: 2, dataDir }), (error) => {
      assert.ok(error instanceof ConfigError);
      assert.match(error.message, /contains data for 3 members: members is 2, but must be at least 3$/);
      return true;
    });
    assert.deepEqual(fatal, []);
  });

  it("fails if one member cannot start while the others wait for it", {
    timeout: 60_000,
  }, async () => {
    const dataDir = join(dir, "broken");
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, "m2"), "not a directory");
    await assert.rejects(start({ members: 3, dataDir }), /m2/);
    rmSync(join(dataDir, "m2"));
    const cluster = await start({ members: 3, dataDir });
    await cluster.close();
  });

  it("aborts startup while members wait for each other", { timeout: 60_000 }, async () => {
    const reason = new Error("enough");
    const dataDir = join(dir, "stopped");
    await assert.rejects(start({ members: 3, dataDir, signal: AbortSignal.abort(reason) }), reason);
  });
});

describe("a fault", { timeout: 120_000 }, () => {
  const seed = [{ key: "k", value: "seeded" }];

  it("kill resets connections, and the members return with their data", () =>
    withCluster({ seed, snapshotCount: 5, snapshotCatchupEntries: 1 }, async (cluster) => {
      const endpoint = endpointOf(cluster, await cluster.leader());
      const open = openConnection(endpoint);
      await open.responded;
      const killed = await cluster.kill(`m${cluster.endpoints.indexOf(endpoint) + 1}`);
      assert.equal(await open.ended, "ECONNRESET");
      assert.equal(await openConnection(endpoint).ended, "ECONNREFUSED");
      const next = await cluster.leader();
      assert.notEqual(next, killed);
      for (let count = 1; count <= 12; count++) await write(endpointOf(cluster, next), `write ${count}`);
      await cluster.restore(killed);
      assert.equal(await read(endpoint), "write 12");

      // No member can copy the data from another.
      for (const { name } of cluster.status()) await cluster.kill(name);
      await assert.rejects(cluster.leader(), /no leader/);
      await cluster.restore();
      for (const each of cluster.endpoints) assert.equal(await read(each), "write 12");
    }));

  it("pause holds requests until the member is restored", () =>
    withCluster({ seed }, async (cluster) => {
      const paused = await cluster.pause("leader");
      const held = openConnection(endpointOf(cluster, paused));
      await write(endpointOf(cluster, await cluster.leader()), "during the pause");
      assert.equal(await Promise.race([held.responded, held.ended, "waiting"]), "waiting");
      await cluster.restore();
      assert.match(String(await held.responded), /^HTTP\/1.1 200/);
      held.socket.destroy();
      assert.equal(await read(endpointOf(cluster, paused)), "during the pause");
    }));

  it("partition leaves a member reachable but stale", () =>
    withCluster({ seed }, async (cluster) => {
      const endpoint = endpointOf(cluster, await cluster.partition("leader"));
      await write(endpointOf(cluster, await cluster.leader()), "new");
      assert.equal(await read(endpoint, { serializable: true }), "seeded");
      await assert.rejects(read(endpoint, { timeoutMs: 100 }));
      await cluster.restore();
      assert.equal(await read(endpoint), "new");
    }));

  it("a partitioned member is not ready, and its writes are applied once by its peers", () =>
    withCluster({ members: 3 }, async (cluster) => {
      const endpoint = endpointOf(cluster, await cluster.partition("follower"));
      const isolated = new Client({ endpoints: [endpoint] });
      const reasons = new Set<string | undefined>();
      const client = new Client({
        endpoints: cluster.endpoints,
        onFailedAttempt: ({ error }) => reasons.add(error.reason),
      });
      const untilStatus = (status: Status) =>
        eventually(
          "the health status changes",
          async () => (await isolated.unary(check, {})).status === status,
        );
      try {
        await untilStatus(Status.NOT_SERVING);
        assert.match(await (await fetch(`${endpoint}/readyz`)).text(), /this member has no leader/);

        const key = Buffer.from("counted");
        let count = 0n;
        for (; !reasons.has("noConnection"); count++) await client.unary(putMethod, { key });

        // A load balancer can choose again only for a new connection.
        const session = connectHttp2(endpoint).on("error", () => {});
        const goaway = once(session, "goaway");
        const headers = { ":method": "POST", ":path": putMethod.path, "content-type": "application/grpc" };
        const reject = () => {
          const stream = session.request({ ...headers, "client-api-version": "3.7" });
          stream.on("error", () => {}).resume();
          stream.end(Buffer.alloc(5));
        };
        const timer = setInterval(reject, 200);
        await goaway.finally(() => clearInterval(timer));
        session.destroy();

        await cluster.restore();
        await untilStatus(Status.SERVING);
        assert.equal((await isolated.unary(range, { key })).kvs[0]!.version, count);
      } finally {
        isolated.close();
        client.close();
      }
    }));

  it("delay adds latency, and invalid faults are rejected", () =>
    withCluster({ members: 1 }, async (cluster) => {
      await cluster.delay("m1", 150);
      const startMs = performance.now();
      const { socket, responded } = openConnection(cluster.endpoints[0]!);
      await responded;
      socket.destroy();
      assert.ok(performance.now() - startMs >= 150);
      await assert.rejects(cluster.delay("m1", -1), /must be a number from 0 to 60000 ms/);
      await assert.rejects(cluster.kill("m2"), /unknown member "m2", expected m1, leader or follower/);
      await assert.rejects(cluster.partition("m1"), /requires at least 2 members/);
    }));
});

describe("the options of a cluster", { timeout: 120_000 }, () => {
  it("provide mutual TLS and users with grants", () => {
    const users = [{ name: "app", password: "p", grants: [{ access: "read", prefix: "k" }] }] as const;
    const options = { members: 1, tls: true, clientCertAuth: true, bcryptCost: 4, users };
    return withCluster({ ...options, seed: [{ key: "k", value: "v" }] }, async ({ endpoints, env }) => {
      const [ca, cert, key] = ["CACERT", "CERT", "KEY"].map((name) => readFileSync(env[`ETCD_${name}`]!));
      const as = (name: string, password: string) =>
        Client.connect({ endpoints, tls: { ca, cert, key }, user: { name, password } });
      const clients = [
        await as(env["ETCD_USERNAME"]!, env["ETCD_PASSWORD"]!),
        await as("root", env["ETCD_ROOT_PASSWORD"]!),
      ] as const;
      try {
        const request = { key: Buffer.from("k") };
        assert.equal((await clients[0].unary(range, request)).kvs.length, 1);
        await assert.rejects(clients[0].unary(putMethod, request), /permission denied/);
        await clients[1].unary(putMethod, request);
      } finally {
        for (const client of clients) client.close();
      }
    });
  });

  it("name a rejected key of the seed by its position in its own file", async () => {
    const seed = [join(dir, "first.json"), join(dir, "second.json")];
    writeFileSync(seed[0], JSON.stringify({ keys: { a: "", b: "" } }));
    writeFileSync(seed[1], JSON.stringify({ keys: { c: "", big: "x".repeat(4096) } }));

    await assert.rejects(start({ members: 1, maxRequestBytes: 2048, seed }), {
      message: /second\.json: cannot write entry 2 \(big\)/,
    });
  });

  it("are rejected with what was expected", async () => {
    const cases: [object, RegExp][] = [
      [{ members: "3" }, /^members is "3", but must be between 1 and 6$/],
      [{ port: 65_535 }, /^port is 65535, but must be between 0 and 65533$/],
      [{ users: { app: "secret" } }, /^users: expected a list like/],
      [{ listenClientUrls: "http://127.0.0.1:1" }, /set the client port with port$/],
      [{ walDir: "wal" }, /^walDir cannot be shared by 3 members/],
      [{ sharedLog: "postgres://db/etclite" }, /^sharedLog cannot be set for a local cluster/],
      [{ clientCertAuth: true }, /^clientCertAuth requires tls$/],
      [{ quotaBackendByte: 1 }, /did you mean "quotaBackendBytes"/],
      [
        { members: 1, maxRequestBytes: 2048, seed: [{ key: "big", value: "x".repeat(4096) }] },
        /entry 1 \(big\).*too large/,
      ],
    ];
    for (const [options, message] of cases)
      await assert.rejects(start(options), { name: "ConfigError", message });
  });
});

describe("a local pair with a witness", () => {
  it("serves while either member is killed or partitioned", { timeout: 120_000 }, async () => {
    await assert.rejects(start({ witness: true }), /members is 3, but must be 2 with witness/);
    await withCluster({ members: 2, witness: true }, async (cluster) => {
      for (const fault of ["kill", "partition"] as const) {
        await write(cluster.endpoints[0]!, fault);
        const victim = await cluster[fault]("leader");
        const survivor = await cluster.leader();
        assert.notEqual(survivor, victim);
        assert.equal(await read(endpointOf(cluster, survivor)), fault);
        await cluster.restore();
      }
    });
  });
});
