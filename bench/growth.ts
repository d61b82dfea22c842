/**
 * Compares the CPU time of single operations on a store with much data. Each runs in a process that has just
 * opened that store.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { KV, Lease, Maintenance, Watch } from "../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { prefixEnd } from "../src/lib/bytes.ts";
import type { Cluster } from "../test/framework/cluster/cluster.ts";
import { GrpcClient } from "../test/framework/grpc-client.ts";
import { Random } from "../test/framework/random.ts";
import { bytesOf, TestClient } from "../test/framework/test-client.ts";
import { flushMs } from "./cold.ts";
import { compare, describeSettings } from "./comparison.ts";
import { type Context, orderForRound, type Subject, sleep } from "./context.ts";
import { cpuSecondsOf, shapes, withDeployment } from "./deployment.ts";

type Step = (client: TestClient, keys: number) => Promise<unknown>;

/**
 * `load` runs before the restart and `prepare` after it. Only `run` is measured, with the background work
 * that it causes.
 */
interface Operation {
  readonly keys: number;
  /** etcd has no such setting. */
  readonly memoryLimit?: string;
  readonly load?: Step;
  readonly prepare?: Step;
  readonly run: Step;
}

const batchKeys = 100;
const lease = 1n;
const all = { key: bytesOf("/growth/"), rangeEnd: prefixEnd(bytesOf("/growth/")) };
export const keyOf = (index: number, bytes = 30) =>
  bytesOf(`/growth/${String(index).padStart(9, "0")}`.padEnd(bytes, "k"));

/** Returns the numbers below `count` in a random order, which is the same in every run. */
function shuffled(count: number): Uint32Array {
  const random = new Random(1);
  const numbers = new Uint32Array(count);
  for (let next = 0; next < count; next++) {
    const at = random.below(next + 1);
    numbers[next] = numbers[at]!;
    numbers[at] = next;
  }
  return numbers;
}

/** Puts `count` keys in a random order, one revision per batch. */
export async function fill(
  client: TestClient,
  count: number,
  { keyBytes = 30, valueBytes = 256, leaseId = 0n } = {},
) {
  const order = shuffled(count);
  const value = new Uint8Array(valueBytes).fill(1);
  for (let first = 0; first < count; first += batchKeys) {
    const success = Array.from({ length: Math.min(batchKeys, count - first) }, (_, at) => {
      const put = { key: keyOf(order[first + at]!, keyBytes), value, lease: leaseId };
      return { request: { case: "requestPut" as const, value: put } };
    });
    await client.call(KV.method.txn, { success });
  }
}

export async function assertCount(client: TestClient, expected: number): Promise<void> {
  const { count } = await client.call(KV.method.range, { ...all, countOnly: true });
  assert.equal(Number(count), expected);
}

const repeated =
  (times: number, step: Step): Step =>
  async (client, keys) => {
    for (let round = 0; round < times; round++) await step(client, keys);
  };

const drainQueue: Step = async (client, keys) => {
  for (let index = 0; index < keys; index++) {
    const { kvs } = await client.call(KV.method.range, { ...all, limit: 1n });
    assert.equal(Buffer.compare(kvs[0]!.key, keyOf(index)), 0);
    await client.call(KV.method.deleteRange, { key: kvs[0]!.key });
  }
};

const changeAndCompact: Step = async (client) => {
  await fill(client, batchKeys);
  const revision = BigInt((await client.status()).revision);
  await client.call(KV.method.compact, { revision, physical: true });
};

/** Fifty watchers start at different early revisions, and each waits for the last change. */
const resumeWatchers: Step = async (client, keys) => {
  await client.put("last", "");
  const watchers = Array.from({ length: 50 }, async (_, at) => {
    const startRevision = BigInt(2 + Math.floor(((50 - at) * keys) / batchKeys / 500));
    const requestUnion = { case: "createRequest" as const, value: { key: bytesOf("last"), startRevision } };
    const received = Promise.withResolvers<void>();
    const call = client.stream(Watch.method.watch, [{ requestUnion }], ({ events }) => {
      if (events.length > 0) received.resolve();
    });
    call.ended.then(() => received.reject(new Error("the watch has ended")), received.reject);
    await received.promise;
  });
  await Promise.all(watchers);
};

const listOldRevisions: Step = async (client, keys) => {
  for (let round = 1; round < 8; round++) {
    const revision = BigInt(1 + round * Math.ceil(keys / batchKeys));
    const { kvs } = await client.call(KV.method.range, { ...all, revision });
    assert.equal(kvs.filter(({ version }) => version === BigInt(round)).length, keys);
  }
};

const listAll: Step = async (client, keys) => {
  const { kvs } = await client.call(KV.method.range, all);
  assert.equal(kvs.length, keys);
};

/** Together, these responses and transactions take far more than 128 MiB. */
const sortAndWriteAtOnce: Step = async (client, keys) => {
  const sorts = Array.from({ length: 10 }, async () => {
    const { kvs } = await client.call(KV.method.range, { ...all, sortOrder: 2, sortTarget: 3 });
    assert.equal(kvs.length, keys);
  });

  const putOf = (index: number) => ({
    request: { case: "requestPut" as const, value: { key: bytesOf(`/written/${index}`) } },
  });
  const success = Array.from({ length: 60 }, (_, group) => {
    const puts = Array.from({ length: 60 }, (_, at) => putOf(60 * group + at));
    return { request: { case: "requestTxn" as const, value: { success: puts } } };
  });
  const writes = Array.from({ length: 10 }, () => client.call(KV.method.txn, { success }));
  await Promise.all([...sorts, ...writes]);
};

const saveSnapshot: Step = async (client, keys) => {
  let bytes = 0;
  const call = client.stream(Maintenance.method.snapshot, [{}], ({ blob }) => {
    bytes += blob.length;
  });
  call.end();
  await call.ended;
  assert.ok(bytes > 256 * keys);
};

const putAndListKeysOf =
  (keyBytes: number): Step =>
  async (client, keys) => {
    await fill(client, keys, { keyBytes });
    assert.equal((await client.readAll(0)).rows.length, keys);
  };

const operations: Readonly<Record<string, Operation>> = {
  "drain-queue": {
    keys: 3_000,
    load: (client, keys) => fill(client, keys, { valueBytes: 4096 }),
    run: drainQueue,
  },
  "small-compaction": {
    keys: 200_000,
    load: fill,
    prepare: changeAndCompact,
    run: repeated(5, changeAndCompact),
  },
  "resumed-watchers": { keys: 200_000, load: fill, run: resumeWatchers },
  "old-list": { keys: 20_000, load: repeated(8, fill), run: listOldRevisions },
  "list-in-128MiB": { keys: 200_000, memoryLimit: "128MiB", load: fill, run: listAll },
  "heavy-in-128MiB": { keys: 50_000, memoryLimit: "128MiB", load: fill, run: sortAndWriteAtOnce },
  hashkv: { keys: 200_000, load: fill, run: repeated(5, (client) => client.hashKv(0)) },
  "hashkv-5kB": {
    keys: 30_000,
    load: (client, keys) => fill(client, keys, { valueBytes: 5000 }),
    run: repeated(5, (client) => client.hashKv(0)),
  },
  snapshot: { keys: 200_000, load: fill, run: repeated(3, saveSnapshot) },
  "prefix-delete": {
    keys: 200_000,
    load: fill,
    run: (client) => client.call(KV.method.deleteRange, all).then(() => assertCount(client, 0)),
  },
  "lease-revoke": {
    keys: 100_000,
    load: async (client, keys) => fill(client, keys, { leaseId: await client.grant(3600, lease) }),
    run: (client) => client.call(Lease.method.leaseRevoke, { ID: lease }).then(() => assertCount(client, 0)),
  },
  "keys-1kB": { keys: 20_000, run: putAndListKeysOf(1024) },
  "keys-12kB": { keys: 2_000, run: putAndListKeysOf(12_000) },
};

export const growthNames: readonly string[] = Object.keys(operations);

/**
 * Most of a measurement is spent waiting for the server to become idle. Each operation therefore has a server
 * of its own, and their waits overlap. Only one of them receives requests at a time.
 */
export async function growth(context: Context): Promise<void> {
  const names = context.applications.workloads.filter((name) => growthNames.includes(name));
  const runs = new Map(context.subjects.map((subject) => [subject, [] as Map<string, Promise<Cost>>[]]));
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      console.error(`growth, round ${round + 1}: ${subject.name}`);
      const inTurn = newQueue();
      const costs = new Map(names.map((name) => [name, measure(context, subject, name, inTurn)]));
      // `compare` reports the failures.
      await Promise.allSettled(costs.values());
      runs.get(subject)!.push(costs);
    }
  }

  await compare(context, [
    {
      title: `Operations on much data: ${shapes.single.title}`,
      settings: describeSettings(context, [`Rounds: ${context.rounds}`]),
      workloads: names,
      columns: [{ field: "cpuMs", title: "server CPU", unit: "ms", goal: { ratioMax: 1.5 } }],
      measure: (subject, name, round) => runs.get(subject)![round]!.get(name)!,
    },
  ]);
}

interface Cost {
  readonly cpuMs: number;
}

/** Runs `task` once all earlier tasks have settled. */
type Queue = <T>(task: () => Promise<T>) => Promise<T>;

function newQueue(): Queue {
  let last: Promise<unknown> = Promise.resolve();
  return (task) => {
    const result = last.then(task);
    last = result.catch(() => {});
    return result;
  };
}

function measure(context: Context, subject: Subject, name: string, inTurn: Queue): Promise<Cost> {
  const operation = operations[name]!;
  const keys = Math.ceil(operation.keys * context.scale);
  const own = { ...context, dir: join(context.dir, name) };
  const hasLimit = operation.memoryLimit !== undefined && subject.name !== "etcd";
  const flags = [...(subject.flags ?? []), ...(hasLimit ? [`--memory-limit=${operation.memoryLimit}`] : [])];
  return withDeployment(own, { ...subject, flags }, shapes.single, async ({ cluster }) => {
    const perform = async (step: Step | undefined) => {
      const client = new TestClient(new GrpcClient(cluster.urls[0]!));
      try {
        await step?.(client, keys);
      } finally {
        client.close();
      }
    };

    await inTurn(() => perform(operation.load));
    await cluster.stop();
    await cluster.startAll();
    await inTurn(() => perform(operation.prepare));
    await untilIdle(cluster);

    const startSeconds = await inTurn(async () => {
      const seconds = cpuSecondsOf(cluster);
      await perform(operation.run);
      return seconds;
    });
    await untilIdle(cluster);
    return { cpuMs: 1000 * (cpuSecondsOf(cluster) - startSeconds) };
  });
}

/** Waits until the server has used almost no CPU time for longer than it delays a write to its database. */
async function untilIdle(cluster: Cluster): Promise<void> {
  for (;;) {
    const seconds = cpuSecondsOf(cluster);
    await sleep(flushMs);
    if (cpuSecondsOf(cluster) - seconds < 0.1) return;
  }
}
