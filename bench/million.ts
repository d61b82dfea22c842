/**
 * Workloads on a store with a million keys: memory, startup time, and put latency during a read of
 * all keys. The store is loaded only once per subject, because loading takes about a minute.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { buildGoBinary } from "../test/framework/tools.ts";
import { type Context, mebibytes, type Subject, sleep, withServer } from "./context.ts";
import { reads } from "./reads.ts";
import type { Metric } from "./results.ts";

interface FillResult {
  readonly putsPerSecond: number;
  readonly countMs: number;
}

/** Latency percentiles as printed by `bench/load`. */
export interface Percentiles {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

interface LatencyResult {
  readonly alone: Percentiles;
  readonly during: Percentiles;
  readonly rangeMs: readonly number[];
}

export async function million(context: Context, selected: ReadonlySet<string>): Promise<void> {
  const load = await buildGoBinary("bench/load");
  for (const subject of context.subjects) {
    await withServer(context, subject, async (first, dir) => {
      await fill(context, subject, first, load);
      if (selected.has("latency")) await latency(context, subject, first, load);
      if (selected.has("reads")) await reads(context, subject, first, load);
      await first.stop(60_000);
      if (!selected.has("start")) return;
      await restarts(context, subject, dir, first);
    });
  }
}

const suffix = (context: Context): string => `${context.keys.toLocaleString("en")} keys`;

async function fill(context: Context, subject: Subject, server: ServerProcess, load: string): Promise<void> {
  const add = (metric: Metric, value: number) => context.results.add(metric, subject.name, value);
  const result = await goLoad<FillResult>(load, "fill", context, server);
  const goal = { ratioMax: 0.33 };
  add(
    { title: `RSS after loading ${suffix(context)}`, unit: "MiB", goal },
    mebibytes(server.residentBytes()),
  );
  add({ title: `loading ${suffix(context)}`, unit: "puts/s" }, result.putsPerSecond);
  add({ title: `count of ${suffix(context)}`, unit: "ms", digits: 1 }, result.countMs);
  await sleep(5_000); // Lets work that was deferred during the load finish.
  add(
    { title: `RSS 5 s after loading ${suffix(context)}`, unit: "MiB", goal },
    mebibytes(server.residentBytes()),
  );
  add({ title: `data directory with ${suffix(context)}`, unit: "MiB" }, mebibytes(dirBytes(server.dataDir)));
}

async function latency(
  context: Context,
  subject: Subject,
  server: ServerProcess,
  load: string,
): Promise<void> {
  const add = (metric: Metric, value: number) => context.results.add(metric, subject.name, value);
  const result = await goLoad<LatencyResult>(load, "latency", context, server);
  const puts = (title: string) => ({ title: `put latency ${title}`, unit: "ms", digits: 1 });
  add(puts("at baseline, median"), result.alone.p50Ms);
  add(puts("at baseline, p99"), result.alone.p99Ms);
  add(puts(`during a range of ${suffix(context)}, median`), result.during.p50Ms);
  add({ ...puts(`during a range of ${suffix(context)}, p99`), goal: { max: 20 } }, result.during.p99Ms);
  add(puts(`during a range of ${suffix(context)}, maximum`), result.during.maxMs);
  for (const ms of result.rangeMs) add({ title: `range of ${suffix(context)}`, unit: "ms" }, ms);
  const backup = await goLoad<LatencyResult>(load, "latency", context, server, ["-backup"]);
  add(puts(`during a backup of ${suffix(context)}, median`), backup.during.p50Ms);
  add(puts(`during a backup of ${suffix(context)}, p99`), backup.during.p99Ms);
  const title = `RSS after ranges and backups of ${suffix(context)}`;
  add({ title, unit: "MiB" }, mebibytes(server.residentBytes()));
}

/** Measures restarts on the existing data, after a clean shutdown and after SIGKILL. */
async function restarts(
  context: Context,
  subject: Subject,
  dir: string,
  { clientPort, peerPort }: ServerProcess,
): Promise<void> {
  const options = { binary: subject.binary, dir, clientPort, peerPort };
  const add = (metric: Metric, value: number) => context.results.add(metric, subject.name, value);
  for (let round = 0; round < Math.max(3, context.rounds); round++) {
    const clean = await ServerProcess.start(options);
    const title = `startup until healthy with ${suffix(context)}`;
    add({ title, unit: "ms", goal: { max: 300 } }, await clean.ready());
    add(
      { title: `RSS after startup with ${suffix(context)}`, unit: "MiB" },
      mebibytes(clean.residentBytes()),
    );
    await clean.kill();
    const killed = await ServerProcess.start(options);
    add({ title: `${title}, after SIGKILL`, unit: "ms" }, await killed.ready());
    await killed.stop(60_000);
  }
}

async function goLoad<T>(
  load: string,
  command: string,
  context: Context,
  server: ServerProcess,
  extra: readonly string[] = [],
): Promise<T> {
  const endpoint = `127.0.0.1:${server.clientPort}`;
  const args = [command, "-endpoint", endpoint, "-keys", String(context.keys), ...extra];
  const { stdout } = await mustExec(load, args, { timeoutMs: 1_800_000 });
  return JSON.parse(stdout) as T;
}

function dirBytes(dir: string): number {
  if (!existsSync(dir)) return 0;
  return readdirSync(dir, { withFileTypes: true })
    .map((entry) => {
      const path = join(dir, entry.name);
      return entry.isDirectory() ? dirBytes(path) : statSync(path).blocks * 512;
    })
    .reduce((sum, bytes) => sum + bytes, 0);
}
