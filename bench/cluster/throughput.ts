/** Measures the put throughput of a three-member cluster, using all endpoints concurrently. */
import { create, toBinary } from "@bufbuild/protobuf";
import { PutRequestSchema } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { Cluster } from "../../test/framework/cluster/cluster.ts";
import { TestClient } from "../../test/framework/test-client.ts";
import { type Context, orderForRound, type Subject } from "../context.ts";
import { h2loadFor } from "../h2load.ts";
import { verifyConsistency } from "./catchup.ts";
import { withCluster } from "./with-cluster.ts";

const shapes = [
  { connections: 1, streams: 1 },
  { connections: 1, streams: 100 },
  { connections: 10, streams: 100 },
  { connections: 100, streams: 10 },
] as const;

const key = new TextEncoder().encode("bench-key-of-thirty-bytes-0000");
const value = new Uint8Array(256).fill(120);
const message = toBinary(PutRequestSchema, create(PutRequestSchema, { key, value }));

export async function clusterThroughput(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withCluster(context, subject, 3, async (cluster, dir) => {
        await cluster.waitForLeader();
        for (const shape of shapes) await run(context, subject, cluster, dir, shape);
        await verifyConsistency(cluster);
      });
    }
  }
}

async function run(
  context: Context,
  subject: Subject,
  cluster: Cluster,
  dir: string,
  { connections, streams }: (typeof shapes)[number],
): Promise<void> {
  const { urls } = cluster;
  const seconds = Math.max(1, Math.round(4 * context.scale));
  const before = (await new TestClient(urls[0]!).status()).revision;
  // With a single connection, measure each member in turn.
  const perSecond =
    connections < urls.length
      ? mean(await inOrder(urls.map((url) => () => load(url, connections))))
      : sum(await Promise.all(urls.map((url, i) => load(url, share(connections, urls.length, i)))));
  const applied = (await new TestClient(urls[0]!).status()).revision - before;
  const runs = connections < urls.length ? urls.length : 1;
  // This is a lower bound: puts in flight at the deadline may have been applied without being counted.
  const expectedMin = perSecond * seconds * runs;
  if (applied < expectedMin * 0.9)
    throw new Error(`${Math.round(expectedMin)} puts created only ${applied} revisions`);
  const title = `puts, three members, ${connections} x ${streams}`;
  const goal = connections === 10 ? { goal: { ratioMin: 1.3 } } : {};
  context.results.add({ title, unit: "1/s", ...goal }, subject.name, perSecond);

  async function load(url: string, clients: number): Promise<number> {
    const path = "/etcdserverpb.KV/Put";
    const options = { url, path, message, connections: clients, streams, dir, seconds };
    return (await h2loadFor(options)).perSecond;
  }
}

async function inOrder<T>(calls: readonly (() => Promise<T>)[]): Promise<T[]> {
  const results: T[] = [];
  for (const call of calls) results.push(await call());
  return results;
}

const share = (total: number, parts: number, part: number): number =>
  Math.floor(total / parts) + (part < total % parts ? 1 : 0);
const sum = (numbers: readonly number[]): number => numbers.reduce((total, n) => total + n, 0);
const mean = (numbers: readonly number[]): number => sum(numbers) / numbers.length;
