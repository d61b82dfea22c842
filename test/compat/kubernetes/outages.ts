/**
 * Checks a store restart under a running API server, leader failure in a three-member cluster, and further
 * API servers.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { assertNothingLost as assertStored, Ledger } from "../../framework/ledger.ts";
import { type Report, withTimeout } from "../../framework/report.ts";
import { untilRedundant } from "../../robustness/witness/test-witness.ts";
import { type ControlPlanes, type Member, stopStore } from "./control-planes.ts";
import type { KubeClient, KubeList, Watch } from "./kube-client.ts";
import { metric } from "./metrics.ts";
import { type Context, configMap, namespace } from "./objects.ts";

export async function restartChecks(context: Context): Promise<void> {
  await context.report.check(
    "watches resume and nothing is lost after the store is killed and restarted",
    () => killAndRestart(context),
    180_000,
  );
}

async function killAndRestart(context: Context): Promise<void> {
  const { world, members, api } = context;
  const { client } = api;
  const path = (await namespace(context, "restart"))("configmaps");
  await client.create(path, configMap("before"));
  const { resourceVersion } = (await client.list(path)).metadata;
  const watch = client.watch(path, { resourceVersion });
  for (let i = 0; i < 20; i++) await client.create(path, configMap(`a${i}`));
  await Promise.all(members.map(({ server }) => server.kill()));
  const down = async (): Promise<boolean> => (await client.send("GET", "/readyz")).status !== 200;
  await eventually("the API server reports that it is not ready", down, {
    timeoutMs: 60_000,
    intervalMs: 200,
  });
  await Promise.all(members.map((member) => world.restart(member, members)));
  const up = async (): Promise<boolean> => (await client.send("GET", "/readyz")).status === 200;
  await eventually("the API server is ready again", up, { timeoutMs: 60_000, intervalMs: 200 });
  for (let i = 0; i < 20; i++) await client.create(path, configMap(`b${i}`));
  await watch.until("the last event arrives", ({ object }) => object.metadata.name === "b19");
  const names = [...Array(20).keys()];
  assert.deepEqual(watch.changes(), [...names.map((i) => `ADDED a${i}`), ...names.map((i) => `ADDED b${i}`)]);
  watch.close();
  assert.equal((await client.list(path)).items.length, 41);
  assert.equal(api.process.exit, undefined);
}

/**
 * Creates objects sequentially until stopped. Records which writes were acknowledged and the longest gap
 * between them.
 */
export class Writer {
  /** Has the objects' names and resource versions. */
  readonly ledger = new Ledger();
  readonly failures: string[] = [];
  longestMs = 0;
  #isRunning = true;
  readonly #done: Promise<void>;

  constructor(client: KubeClient, path: string) {
    this.#done = this.#write(client, path);
  }

  async #write(client: KubeClient, path: string): Promise<void> {
    let last = performance.now();
    for (let i = 0; this.#isRunning; i++) {
      const response = await client
        .send("POST", path, configMap(`w${i}`))
        .catch((error) => ({ status: 0, text: `${error}` }));
      if (response.status !== 201) {
        this.failures.push(`w${i}: ${response.status} ${response.text.slice(0, 200)}`);
        continue;
      }
      this.longestMs = Math.max(this.longestMs, performance.now() - last);
      last = performance.now();
      this.ledger.acknowledge(`w${i}`, Number(JSON.parse(response.text).metadata.resourceVersion));
    }
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#done;
  }

  summary(): string {
    const pause = `longest write gap ${Math.round(this.longestMs)} ms`;
    const counts = `${this.ledger.acknowledgedCount} acknowledged, ${this.failures.length} failed`;
    return [`${pause}, ${counts}`, ...this.failures].join("\n");
  }
}

export async function clusterChecks(world: ControlPlanes, report: Report): Promise<void> {
  const members = await world.startStore(3);
  const api = await world.startApi(members);
  const context = { world, members, api, report };
  let round = 0;
  for (const how of ["SIGKILL", "SIGTERM"] as const) {
    const name = how === "SIGKILL" ? "killed" : "stopped";
    await report.check(
      `the leader of three members is ${name} during writes and rejoins`,
      () => leaderFailure(context, how, ++round),
      240_000,
    );
  }
  if (world.hasSharedLog)
    await report.check("one of three members serves alone", () => lastMember(context), 240_000);
  else await quorumChecks(context);
  await report.check(
    "a GET from the cache returns the latest write, also through a follower",
    () => cachedGets(context),
    240_000,
  );
  await report.check("a second API server sees what the first one wrote", () => secondApi(context), 240_000);
  await api.stop();
  await stopStore(members);
}

/** Kills each member of a pair with a witness in turn, under an API server whose client holds a Lease. */
export async function pairChecks(world: ControlPlanes, report: Report): Promise<void> {
  const members = await world.startStore(2);
  const api = await world.startApi(members);
  const { client } = api;
  const inNamespace = await namespace({ world, members, api, report }, "pair");
  const [path, leases] = [inNamespace("configmaps"), "/apis/coordination.k8s.io/v1/namespaces/pair/leases"];
  const killEach = async (): Promise<void> => {
    const watch = client.watch(path, { resourceVersion: (await client.list(path)).metadata.resourceVersion });
    const { uid } = (
      await client.create(leases, { metadata: { name: "held" }, spec: { holderIdentity: "me" } })
    ).metadata;
    const writer = new Writer(client, path);
    const renewals = [performance.now()];
    let isHeld = true;
    const holder = (async () => {
      for (; isHeld; await sleep(leaderElection.retryMs)) {
        const renewal = client.patch(`${leases}/held`, {
          spec: { renewTime: new Date().toISOString().replace("Z", "000Z") },
        });
        await withTimeout(renewal, leaderElection.renewDeadlineMs / 2).then(
          () => renewals.push(performance.now()),
          () => {},
        );
      }
    })();
    const progress = async () => {
      const [writes, renewed] = [writer.ledger.acknowledgedCount, renewals.length];
      await eventually(
        "writes and renewals continue",
        () => writer.ledger.acknowledgedCount > writes + 50 && renewals.length > renewed + 1,
      );
    };
    const ports = members.map(({ metricsPort }) => metricsPort);
    const leader = await leaderOf(world, members);
    try {
      for (const member of [leader, members.find((other) => other !== leader)!]) {
        await progress();
        await member.server.kill();
        await progress();
        await world.restart(member, members);
        await untilRedundant(ports);
      }
      await progress();
    } finally {
      isHeld = false;
      await Promise.all([holder, writer.stop()]);
    }
    await assertNothingLost(client, path, writer, watch);
    watch.close();
    assert.equal((await client.get(`${leases}/held`)).metadata.uid, uid);
    const gapMs = Math.max(...renewals.slice(1).map((ms, at) => ms - renewals[at]!));
    console.log(`longest gap between renewals ${Math.round(gapMs)} ms; ${writer.summary()}`);
    assert.ok(gapMs < leaderElection.renewDeadlineMs, "a controller would have lost its Lease");
  };
  await report.check("no write or Lease is lost while each member is killed in turn", killEach, 240_000);
  await api.stop();
  await stopStore(members);
}

/** The defaults of client-go's leader election, which also limits each attempt to half of the deadline. */
const leaderElection = { retryMs: 2_000, renewDeadlineMs: 10_000 };

async function leaderFailure(context: Context, how: "SIGKILL" | "SIGTERM", round: number): Promise<void> {
  const { world, members, api } = context;
  const { client } = api;
  const path = (await namespace(context, `leader-${round}`))("configmaps");
  const { resourceVersion } = (await client.list(path)).metadata;
  const watch = client.watch(path, { resourceVersion });
  const writer = new Writer(client, path);
  const written = (count: number) => (): boolean => writer.ledger.acknowledgedCount >= count;
  await eventually("writes succeed", written(50), { timeoutMs: 60_000 });
  const leader = await leaderOf(world, members);
  leader.server.signal(how);
  await leader.server.exited;
  const soFar = writer.ledger.acknowledgedCount;
  await eventually("writes continue without the old leader", written(soFar + 50), { timeoutMs: 90_000 });
  await world.restart(leader, members);
  await eventually("writes continue after it rejoins", written(writer.ledger.acknowledgedCount + 50), {
    timeoutMs: 60_000,
  });
  await writer.stop();
  await assertNothingLost(client, path, writer, watch);
  watch.close();
  assert.ok(writer.longestMs < 30_000, `no write for ${writer.longestMs} ms`);
  console.log(writer.summary());
}

async function quorumChecks(context: Context): Promise<void> {
  const { report } = context;
  await report.check("the API server notices the loss of the quorum", () => quorumLoss(context), 240_000);
  await report.check(
    "watches and writes recover from a short loss of the quorum after a compaction",
    () => shortQuorumLoss(context),
    240_000,
  );
}

/**
 * The remaining member redirects its clients, and must still end the watches of one that finds no other
 * member.
 */
async function quorumLoss(context: Context): Promise<void> {
  const { world, members, api } = context;
  const { client } = api;
  const path = (await namespace(context, "quorum"))("configmaps");
  const watch = client.watch(path, { resourceVersion: (await client.list(path)).metadata.resourceVersion });
  await client.create(path, configMap("before"));
  await watch.until("the watch is established", ({ object }) => object.metadata.name === "before");

  const isReady = async () => (await client.send("GET", "/readyz")).status === 200;
  const limits = { timeoutMs: 60_000, intervalMs: 200 };
  const lost = members.slice(1);
  await Promise.all(lost.map(({ server }) => server.kill()));
  const startMs = performance.now();
  await eventually("the API server ends its clients' watches", () => watch.ended !== undefined, limits);
  console.log(`the watch ended after ${Math.round(performance.now() - startMs)} ms`);
  assert.match(api.process.log(), /etcdserver: no leader/);
  await eventually("the API server is not ready", async () => !(await isReady()), limits);

  await Promise.all(lost.map((member) => world.restart(member, members)));
  await eventually("the API server is ready again", isReady, limits);
  await client.create(path, configMap("after"));
}

/** Longer than a request timeout. */
const quorumLossMs = 8_000;

/**
 * Freezes two members while ConfigMaps are written and Secrets are only watched. The remaining member ends
 * the API server's watches with `no leader`. Also with etcd, a quiet one can then find its revision
 * compacted, so that the API server ends its clients' watches.
 */
async function shortQuorumLoss(context: Context): Promise<void> {
  const { world, members, api } = context;
  const { client } = api;
  const inNamespace = await namespace(context, "short-quorum");
  const [configMaps, secrets] = [inNamespace("configmaps"), inNamespace("secrets")];
  const watch = await untilWatchWorks(client, secrets, await listAndWatch(client, secrets));

  const writer = new Writer(client, configMaps);
  const writeMore = (what: string) => {
    const count = writer.ledger.acknowledgedCount + 50;
    return eventually(what, () => writer.ledger.acknowledgedCount >= count, { timeoutMs: 60_000 });
  };
  const frozen = members.slice(1);
  try {
    await writeMore("writes succeed");
    const { resourceVersion } = (await listOnceCached(client, configMaps)).metadata;
    await world.ctl(members[0]!, "compact", resourceVersion);

    for (const { server } of frozen) server.signal("SIGSTOP");
    await sleep(quorumLossMs);
    for (const { server } of frozen) server.signal("SIGCONT");
    await writeMore("writes continue");
  } finally {
    await writer.stop();
  }

  (await untilWatchWorks(client, secrets, watch)).close();
  assertWritesExist(await listOnceCached(client, configMaps), writer);
  assert.ok(writer.longestMs < 30_000, `no write for ${writer.longestMs} ms`);
  console.log(writer.summary());
}

/** The API server responds with status 429 while it fills a cache again. */
function listOnceCached(client: KubeClient, path: string): Promise<KubeList> {
  return eventually(`${path} is listed`, () => client.list(path), { retryOnError: true });
}

async function listAndWatch(client: KubeClient, path: string): Promise<Watch> {
  const { resourceVersion } = (await listOnceCached(client, path)).metadata;
  return client.watch(path, { resourceVersion });
}

/**
 * Resolves to a watch that has received a new object. Like an informer, this replaces a watch that ends, but
 * not one that stays silent.
 */
async function untilWatchWorks(client: KubeClient, path: string, watch: Watch): Promise<Watch> {
  const { name } = (await client.create(path, { metadata: { generateName: "probe-" } })).metadata;
  const hasEvent = () =>
    watch.events.some(({ type, object }) => type === "ADDED" && object.metadata.name === name);
  await eventually("the watch receives the object or ends", () => hasEvent() || watch.ended !== undefined);

  return hasEvent() ? watch : untilWatchWorks(client, path, await listAndWatch(client, path));
}

/** A shared log needs no quorum, so writes and watches continue through the remaining member. */
async function lastMember(context: Context): Promise<void> {
  const { world, members, api } = context;
  const { client } = api;
  const path = (await namespace(context, "alone"))("configmaps");
  const watch = client.watch(path, { resourceVersion: (await client.list(path)).metadata.resourceVersion });

  const lost = members.slice(1);
  await Promise.all(lost.map(({ server }) => server.kill()));
  // A request that was sent to a killed member fails, but may have been applied.
  const exists = async () =>
    [201, 409].includes((await client.send("POST", path, configMap("alone"))).status);
  await eventually("a write succeeds", exists, { timeoutMs: 60_000, intervalMs: 200 });
  await watch.until("the watch reports the write", ({ object }) => object.metadata.name === "alone");
  watch.close();

  await Promise.all(lost.map((member) => world.restart(member, members)));
}

/** Asserts that every acknowledged write exists and that the watch received it exactly once. */
export async function assertNothingLost(
  client: KubeClient,
  path: string,
  writer: Writer,
  watch: Watch,
): Promise<void> {
  assertWritesExist(await client.list(path), writer);
  const names = Object.keys(writer.ledger.permanent);
  const last = names.at(-1);
  await watch.until("the watch receives the last write", ({ object }) => object.metadata.name === last);
  const received = watch.changes();
  assert.equal(new Set(received).size, received.length, "duplicate watch events");
  const missing = names.filter((name) => !received.includes(`ADDED ${name}`));
  assert.deepEqual(missing, [], "acknowledged writes are missing from the watch");
}

function assertWritesExist({ items }: KubeList, writer: Writer): void {
  const stored = items.map(({ metadata }) => [metadata.name, Number(metadata.resourceVersion)]);
  assertStored(Object.fromEntries(stored), writer.ledger.permanent);
}

async function leaderOf(world: ControlPlanes, members: readonly Member[]): Promise<Member> {
  let leader: Member | undefined;
  const hasLeader = async (): Promise<boolean> => {
    for (const member of members) {
      const { stdout } = await world.ctl(member, "endpoint", "status", "-w=json");
      const { Status: status } = JSON.parse(stdout)[0];
      if (status.leader !== 0 && status.leader === status.header.member_id) leader = member;
    }
    return leader !== undefined;
  };
  await eventually("a leader is elected", hasLeader, { timeoutMs: 30_000, intervalMs: 200 });
  return leader as Member;
}

/**
 * A GET without a resource version reads the store's revision, and waits until the cache has reached it. If
 * the last write was to another resource, only the response to a progress request takes the cache there.
 */
async function cachedGets(context: Context): Promise<void> {
  const { world, members, api } = context;
  const inNamespace = await namespace(context, "cached");
  const [configMaps, secrets] = [inNamespace("configmaps"), inNamespace("secrets")];
  await api.client.create(configMaps, configMap("read"));

  const leader = await leaderOf(world, members);
  const onFollower = await world.startApi([members.find((member) => member !== leader)!]);
  const rounds = 50;
  try {
    for (const { client } of [api, onFollower]) {
      await listOnceCached(client, configMaps);
      const before = await cachedReadCount(client);

      for (let round = 0; round < rounds; round++) {
        const written = await api.client.patch(`${configMaps}/read`, { data: { round: `${round}` } });
        await api.client.create(secrets, { metadata: { generateName: "other-" } });
        assert.deepEqual(await client.get(`${configMaps}/read`), written);
      }

      // The count includes the read that precedes a patch.
      const count = (await cachedReadCount(client)) - before;
      assert.ok(count >= rounds, `the cache has served only ${count} of ${rounds} GETs`);
    }
  } finally {
    await onFollower.stop();
  }
}

/** The number of consistent reads of ConfigMaps that the API server's cache has served. */
async function cachedReadCount(client: KubeClient): Promise<number> {
  const labels = { resource: "configmaps", success: "true", fallback: "false" };
  return metric(await client.text("/metrics"), "apiserver_watch_cache_consistent_read_total", labels);
}

async function secondApi(context: Context): Promise<void> {
  const { world, members, api } = context;
  const path = (await namespace(context, "second"))("configmaps");
  const other = await world.startApi(members);
  try {
    const watch = other.client.watch(path, {
      resourceVersion: (await other.client.list(path)).metadata.resourceVersion,
    });
    for (let i = 0; i < 50; i++) {
      await api.client.create(path, configMap(`c${i}`));
      const { items } = await other.client.list(path); // a list without a resource version is linearizable
      assert.equal(items.length, i + 1);
    }
    await watch.until(
      "the second API server's watch receives the last write",
      ({ object }) => object.metadata.name === "c49",
    );
    assert.equal(watch.changes().length, 50);
    watch.close();
  } finally {
    await other.stop();
  }
}
