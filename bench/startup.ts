/** Measures the startup time and the idle resource use of an empty server. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { ServerProcess } from "../test/framework/server-process.ts";
import { type Context, mebibytes, orderForRound, sleep, withServer } from "./context.ts";

const startEmpty = { title: "startup until healthy, empty", unit: "ms", goal: { max: 150 } };
const stopIdle = { title: "SIGTERM to exit, idle", unit: "ms", goal: { max: 1000 } };

export async function startup(context: Context): Promise<void> {
  for (let round = 0; round < Math.max(3, context.rounds); round++) {
    for (const subject of orderForRound(context, round)) {
      const dir = join(context.dir, subject.name);
      const server = await ServerProcess.start({ binary: subject.binary, dir });
      context.results.add(startEmpty, subject.name, await server.ready());
      context.results.add(stopIdle, subject.name, await server.stop());
      rmSync(dir, { recursive: true, force: true });
    }
  }
}

const idleCpu = { title: "idle, CPU", unit: "% of a core", digits: 2, goal: { max: 1 } };
const idleMemory = { title: "idle, RSS", unit: "MiB", digits: 1, goal: { max: 70 } };

/**
 * Excludes work that follows startup, such as releasing memory and faulting back in the pages that are still
 * needed.
 */
const quiesceMs = 20_000;

export async function idle(context: Context): Promise<void> {
  const ms = Math.max(3_000, 10_000 * context.scale);
  for (let round = 0; round < Math.min(2, context.rounds); round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server) => {
        await sleep(quiesceMs);
        context.results.add(idleCpu, subject.name, await cpuPercent(server, ms));
        context.results.add(idleMemory, subject.name, mebibytes(server.residentBytes()));
      });
    }
  }
}

/** Returns the server's CPU usage over the next `ms` milliseconds, as a percentage of one core. */
export async function cpuPercent(server: ServerProcess, ms: number): Promise<number> {
  const before = server.cpuSeconds();
  const started = performance.now();
  await sleep(ms);
  return (100_000 * (server.cpuSeconds() - before)) / (performance.now() - started);
}
