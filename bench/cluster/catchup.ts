/** Measures put latency at the leader while a member that missed many puts catches up from a snapshot. */

import { eventually } from "../../src/lib/testing/eventually.ts";
import type { Cluster } from "../../test/framework/cluster/cluster.ts";
import type { ClusterMember } from "../../test/framework/cluster/member.ts";
import { mustExec } from "../../test/framework/exec.ts";
import { buildGoBinary } from "../../test/framework/tools.ts";
import { type Context, type Subject, sleep } from "../context.ts";
import { PacedPuts, quantile } from "./paced-puts.ts";
import { withCluster } from "./with-cluster.ts";

const intervalMs = 2;
const baselineMs = 6_000;
const catchUpTimeoutMs = 180_000;

export async function catchup(context: Context): Promise<void> {
  const load = await buildGoBinary("bench/load");
  const keys = Math.round(500_000 * context.scale);
  for (const subject of context.subjects) {
    await withCluster(context, subject, 3, async (cluster) => {
      const leader = await cluster.waitForLeader();
      const lagging = cluster.members.find((member) => member !== leader)!;
      await lagging.kill();
      const endpoint = `127.0.0.1:${leader.clientPort}`;
      await mustExec(load, ["fill", "-endpoint", endpoint, "-keys", String(keys)], { timeoutMs: 600_000 });
      await sleep(5_000); // Lets work that was deferred during the load finish.
      await measure(context, subject, cluster, leader, lagging);
    });
  }
}

async function measure(
  context: Context,
  subject: Subject,
  cluster: Cluster,
  leader: ClusterMember,
  lagging: ClusterMember,
): Promise<void> {
  const add = (title: string, unit: string, value: number, extra = {}) =>
    context.results.add({ title, unit, ...extra }, subject.name, value);
  const puts = new PacedPuts(() => [leader.url], intervalMs);
  await puts.next();
  puts.take();
  await sleep(baselineMs);
  const baseline = takeLatencies(puts);
  const { revision } = await leader.client.status();
  const startedMs = performance.now();
  await cluster.startMember(lagging);
  // Each poll opens a new connection. Poll sparingly, because the benchmark shares the host with the servers.
  const pollRevision = async () => (await lagging.client.status(1_000).catch(() => undefined))?.revision;
  await eventually("the member has caught up", async () => ((await pollRevision()) ?? 0) >= revision, {
    timeoutMs: catchUpTimeoutMs,
    intervalMs: 50,
  });
  const seconds = (performance.now() - startedMs) / 1000;
  const during = takeLatencies(puts);
  await puts.stop();
  add("catch-up time after 500,000 puts", "s", seconds, { digits: 1 });
  add("put latency at the leader, baseline, p99", "ms", quantile(baseline, 0.99), { digits: 1 });
  add("put latency at the leader during catch-up, median", "ms", quantile(during, 0.5), { digits: 1 });
  add("put latency at the leader during catch-up, p99", "ms", quantile(during, 0.99), {
    digits: 1,
  });
  const times = quantile(during, 0.99) / quantile(baseline, 0.99);
  const goal = { goal: { max: 3 } };
  add("put p99 during catch-up, relative to baseline", "times", times, { digits: 1, ...goal });
  await verifyConsistency(cluster);
}

function takeLatencies(puts: PacedPuts): number[] {
  const done = puts.take();
  const failed = done.find(({ error }) => error !== undefined);
  if (failed) throw new Error(`put failed: ${failed.error}`);
  return done.map(({ startedMs, endedMs }) => endedMs - startedMs);
}

/** Waits until all members reach the highest current revision, then compares their HashKV results. */
async function verifyConsistency(cluster: Cluster): Promise<void> {
  const revisions = await Promise.all(
    cluster.members.map(async ({ client }) => (await client.status()).revision),
  );
  const revision = Math.max(...revisions);
  for (const { url, client } of cluster.members) {
    await eventually(`${url} is at ${revision}`, async () => (await client.status()).revision >= revision, {
      timeoutMs: 30_000,
    });
  }
  const hashes = await Promise.all(cluster.members.map(({ client }) => client.hashKv(revision)));
  if (new Set(hashes).size > 1) throw new Error(`HashKV differs: ${hashes.join(", ")}`);
}
