/**
 * Measures how long writes are unavailable after the leader receives a signal, under load and with default
 * timeouts. After SIGKILL, its kernel closes its connections. SIGSTOP leaves it silent, as a power failure
 * does.
 */
import type { Cluster } from "../../test/framework/cluster/cluster.ts";
import { type Context, type Subject, sleep } from "../context.ts";
import { type PacedPut, PacedPuts, quantile } from "./paced-puts.ts";
import { withCluster } from "./with-cluster.ts";

const intervalMs = 4;
const signals = ["SIGKILL", "SIGSTOP", "SIGTERM"] as const;

export async function failover(context: Context): Promise<void> {
  const times = Math.max(3, Math.round(3 * context.rounds * context.scale));
  for (const subject of context.subjects) {
    await withCluster(context, subject, 3, async (cluster) => {
      const puts = new PacedPuts(() => cluster.urls, intervalMs);
      for (const signal of signals) {
        await series(context, subject, cluster, puts, signal, times);
      }
      await puts.stop();
    });
  }
}

async function series(
  context: Context,
  subject: Subject,
  cluster: Cluster,
  puts: PacedPuts,
  signal: (typeof signals)[number],
  times: number,
): Promise<void> {
  const outagesMs: number[] = [];
  let failed = 0;
  for (let i = 0; i < times; i++) {
    const leader = await cluster.waitForLeader();
    await puts.next();
    await sleep(300 + 37 * i); // Varies the phase relative to the heartbeat.
    puts.take();
    const startedMs = performance.now();
    leader.server!.signal(signal);
    const first = await firstAfter(puts, leader.url);
    if (signal !== "SIGTERM") outagesMs.push(first - startedMs);
    if (signal === "SIGSTOP") leader.server!.signal("SIGKILL");
    await leader.server!.exited;
    await cluster.startMember(leader);
    await cluster.ready();
    await sleep(500);
    const completed = puts.take();
    failed += completed.filter((put) => put.error !== undefined && !put.connectFailed).length;
    if (signal === "SIGTERM") outagesMs.push(longestGap(completed, startedMs));
  }
  const title =
    signal === "SIGTERM" ? "leader SIGTERM, longest write pause" : `leader ${signal}, time to the next write`;
  const goal = signal === "SIGKILL" ? { goal: { max: 2_000 } } : {};
  const add = (label: string, value: number, extra = {}) =>
    context.results.add({ title: `${title}, ${label}`, unit: "ms", ...extra }, subject.name, value);
  add("median", quantile(outagesMs, 0.5));
  add("maximum", Math.max(...outagesMs), goal);
  context.results.add(
    { title: `leader ${signal}, failed puts`, unit: "per failover", digits: 1 },
    subject.name,
    failed / times,
  );
}

/**
 * Returns the longest gap in ms between acknowledged puts. After SIGTERM the leader may acknowledge more
 * writes before it transfers leadership, so the time to the next write would understate the outage.
 */
function longestGap(puts: readonly PacedPut[], sinceMs: number): number {
  const acknowledgedMs = puts
    .filter(({ error, endedMs }) => error === undefined && endedMs > sinceMs)
    .map((put) => put.endedMs);
  const sorted = [sinceMs, ...acknowledgedMs.sort((a, b) => a - b)];
  return Math.max(...sorted.slice(1).map((at, i) => at - sorted[i]!));
}

/**
 * Returns the completion time of the first put that starts after this call and is acknowledged by a member
 * other than `leaving`.
 */
async function firstAfter(puts: PacedPuts, leaving: string): Promise<number> {
  for (;;) {
    const put = await puts.next();
    if (put.url !== leaving) return put.endedMs;
  }
}
