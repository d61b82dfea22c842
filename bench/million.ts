/**
 * Workloads on a store with a million keys: memory and startup time. The store is loaded only once per
 * subject, because loading takes about a minute.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { buildGoBinary } from "../test/framework/tools.ts";
import { type Context, mebibytes, type Subject, sleep, withServer } from "./context.ts";
import type { Metric } from "./results.ts";

interface FillResult {
  readonly putsPerSecond: number;
  readonly countMs: number;
}

export async function million(context: Context, selected: ReadonlySet<string>): Promise<void> {
  const load = await buildGoBinary("bench/load");
  for (const subject of context.subjects) {
    await withServer(context, subject, async (first, dir) => {
      await fill(context, subject, first, load);
      await first.stop(60_000);
      if (!selected.has("start")) return;
      await restarts(context, subject, dir, first);
    });
  }
}

const suffix = (context: Context): string => `${context.keys.toLocaleString("en")} keys`;

async function fill(context: Context, subject: Subject, server: ServerProcess, load: string): Promise<void> {
  const add = (metric: Metric, value: number) => context.results.add(metric, subject.name, value);
  const args = ["fill", "-endpoint", `127.0.0.1:${server.clientPort}`, "-keys", String(context.keys)];
  const { stdout } = await mustExec(load, args, { timeoutMs: 1_800_000 });
  const result = JSON.parse(stdout) as FillResult;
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

function dirBytes(dir: string): number {
  if (!existsSync(dir)) return 0;
  return readdirSync(dir, { withFileTypes: true })
    .map((entry) => {
      const path = join(dir, entry.name);
      return entry.isDirectory() ? dirBytes(path) : statSync(path).blocks * 512;
    })
    .reduce((sum, bytes) => sum + bytes, 0);
}
