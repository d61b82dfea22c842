/** Measures the CPU time of members without clients, and the bytes that they write for occasional puts. */
import assert from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { KV } from "../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../src/lib/testing/eventually.ts";
import { GrpcClient } from "../test/framework/grpc-client.ts";
import { TestClient } from "../test/framework/test-client.ts";
import { type Column, type Comparison, compare, describeSettings } from "./comparison.ts";
import { type Context, mebibytes, type Shape, type Subject, sleep, threadCpuMs } from "./context.ts";
import { type Deployment, shapes, withDeployment } from "./deployment.ts";
import { fill, keyOf } from "./growth.ts";

interface Scenario {
  readonly title: string;
  readonly shape: Shape;
  readonly isPreloaded?: boolean;
  readonly putsPerSecond?: number;
}

interface Cost {
  readonly cpuMsPerSecond: number;
  readonly anonymousMiB: number;
  /** NaN without puts. */
  readonly bytesPerPut: number;
}

const preloadedKeys = 50_000;
const overwrittenKeys = 100;
const valueBytes = 256;
/** etclite checkpoints a preload only after a pause. Without one, that could be charged to the later puts. */
const afterPreloadMs = 20_000;
const settleMs = 30_000;
/** Spans two of etclite's longest delays before it writes to the database. */
const durationMs = 120_000;

const { single, plain, cluster: secured } = shapes;
const withoutClients: readonly Scenario[] = [
  ...[single, plain, secured].map((shape) => ({ title: shape.title, shape })),
  { title: `${single.title}, preloaded`, shape: single, isPreloaded: true },
];
const withPuts: readonly Scenario[] = [
  { title: `0.1 puts/s, ${single.title}`, shape: single, putsPerSecond: 0.1 },
  { title: `1 put/s, ${plain.title}`, shape: plain, putsPerSecond: 1 },
  { title: `1 put/s, ${single.title}, preloaded`, shape: single, putsPerSecond: 1, isPreloaded: true },
  { title: `30 puts/s, ${single.title}`, shape: single, putsPerSecond: 30 },
];

const cpu = { field: "cpuMsPerSecond", title: "server CPU", unit: "ms/s", digits: 2 } as const;
const memory = { field: "anonymousMiB", title: "anonymous memory", unit: "MiB", digits: 1 } as const;
const written = { field: "bytesPerPut", title: "written per put", unit: "bytes" } as const;

export async function idle(context: Context): Promise<void> {
  const costOf = await measureAll(context, [...withoutClients, ...withPuts]);
  const settings = describeSettings(context, [
    `Means per member over ${(durationMs * context.scale) / 1000} s`,
    `Preloaded stores have ${(preloadedKeys * context.scale).toLocaleString("en")} keys`,
  ]);
  const comparisonOf = (
    title: string,
    scenarios: readonly Scenario[],
    columns: readonly Column<keyof Cost>[],
  ): Comparison<keyof Cost> => ({
    title,
    settings,
    columns,
    workloads: scenarios.map((scenario) => scenario.title),
    measure: costOf,
  });

  await compare({ ...context, rounds: 1 }, [
    comparisonOf("Idle members", withoutClients, [{ ...cpu, goal: { ratioMax: 0.3 } }, memory]),
    comparisonOf("Occasional puts", withPuts, [{ ...written, goal: { ratioMax: 0.6 } }, cpu]),
  ]);
}

/**
 * Runs every scenario on every subject at the same time. Returns a function that looks up a result, or
 * rejects with its error.
 */
async function measureAll(context: Context, scenarios: readonly Scenario[]) {
  const runs = scenarios.flatMap((scenario) =>
    context.subjects.map((subject) => ({ scenario, subject, ready: Promise.withResolvers<void>() })),
  );
  const allReady = Promise.all(runs.map(({ ready }) => ready.promise));

  const costs = runs.map(({ scenario, subject, ready }, index) => {
    const own = { ...context, dir: join(context.dir, `idle-${index}`) };
    const awaitOthers = async () => {
      ready.resolve();
      await allReady;
    };
    const cost = withDeployment(own, subject, scenario.shape, (deployment) =>
      measure(own, deployment, scenario, awaitOthers),
    );
    // A deployment that fails to start must not block the remaining ones.
    return cost.finally(ready.resolve);
  });
  await Promise.allSettled(costs);

  return (subject: Subject, title: string): Promise<Cost> =>
    costs[runs.findIndex((run) => run.subject === subject && run.scenario.title === title)]!;
}

async function measure(
  { scale }: Context,
  deployment: Deployment,
  { isPreloaded = false, putsPerSecond = 0 }: Scenario,
  awaitOthers: () => Promise<void>,
): Promise<Cost> {
  const servers = deployment.cluster.members.map(({ server }) => server!);
  const mean = (read: (server: (typeof servers)[number]) => number) =>
    servers.reduce((sum, server) => sum + read(server), 0) / servers.length;
  const keys = isPreloaded ? preloadedKeys * scale : overwrittenKeys;
  const putFor = (ms: number) =>
    putsPerSecond === 0
      ? sleep(ms).then(() => 0)
      : withClient(deployment, (client) => putSteadily(client, keys, putsPerSecond, ms));

  const isServing = () =>
    withClient(deployment, (client) => client.put("ready", "")).then(Boolean, () => false);
  await eventually("the first put succeeds", isServing, { timeoutMs: 60_000 });
  if (isPreloaded) {
    await withClient(deployment, (client) => fill(client, keys));
    await sleep(afterPreloadMs * scale);
  }
  await awaitOthers();

  const term = await termOf(deployment);
  await putFor(settleMs * scale);

  const startMs = performance.now();
  const startCpuMs = mean(threadCpuMs);
  const startBytes = mean((server) => server.writtenBytes());
  const puts = await putFor(durationMs * scale);
  const cost = {
    cpuMsPerSecond: (1000 * (mean(threadCpuMs) - startCpuMs)) / (performance.now() - startMs),
    anonymousMiB: mebibytes(mean((server) => server.anonymousBytes())),
    bytesPerPut: puts === 0 ? Number.NaN : (mean((server) => server.writtenBytes()) - startBytes) / puts,
  };

  assert.equal(await termOf(deployment), term, "there was an election");
  return cost;
}

/** Returns the number of puts, after `ms`. */
async function putSteadily(client: TestClient, keys: number, perSecond: number, ms: number): Promise<number> {
  const startMs = performance.now();
  const sleepUntil = (atMs: number) => sleep(Math.max(0, startMs + atMs - performance.now()));

  const count = Math.ceil((perSecond * ms) / 1000);
  for (let put = 0; put < count; put++) {
    await sleepUntil((1000 * put) / perSecond);
    await client.call(KV.method.put, { key: keyOf(randomInt(keys)), value: randomBytes(valueBytes) });
  }
  await sleepUntil(ms);
  return count;
}

const termOf = (deployment: Deployment): Promise<bigint> =>
  withClient(deployment, async (client) => {
    const { header } = await client.call(KV.method.range, { key: keyOf(0) });
    return header!.raftTerm;
  });

/** Connects to the first member only for the duration of `use`. */
async function withClient<T>({ cluster, caFile }: Deployment, use: (client: TestClient) => Promise<T>) {
  const tls = caFile === undefined ? {} : { ca: readFileSync(caFile) };
  const client = new TestClient(new GrpcClient(cluster.urls[0]!, tls));
  try {
    return await use(client);
  } finally {
    client.close();
  }
}
