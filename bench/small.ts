/**
 * Measures memory use with a small data set, the typical case on a small host. Most of etclite's memory
 * belongs to its runtime, so a minimal HTTP server built with the same compiler is measured as a baseline.
 */
import { join } from "node:path";
import { mustExec } from "../test/support/exec.ts";
import { freePort } from "../test/support/ports.ts";
import { ServerProcess } from "../test/support/server-process.ts";
import { buildGoBinary } from "../test/support/tools.ts";
import { type Context, compileHelper, mebibytes, orderForRound, sleep, withServer } from "./context.ts";

const keys = 5_000;
const afterPuts = {
  title: "RSS after 5,000 puts of 1 kB",
  unit: "MiB",
  digits: 1,
  goal: { ratioMax: 1 },
};
const empty = { title: "RSS, empty", unit: "MiB", digits: 1 };
const aboveRuntime = {
  title: "RSS, empty, above a minimal HTTP server",
  unit: "MiB",
  digits: 1,
  goal: { max: 10 },
};

/** Servers release memory several seconds after they become idle. */
const quiesceMs = 25_000;

export async function smallStore(context: Context): Promise<void> {
  const load = await buildGoBinary("bench/load");
  const runtimeMiB = await listenerMiB(context.dir);
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server) => {
        const add = (metric: typeof empty, value: number) => context.results.add(metric, subject.name, value);
        await sleep(quiesceMs);
        const emptyMiB = mebibytes(server.residentBytes());
        add(empty, emptyMiB);
        if (subject.name === "etclite") add(aboveRuntime, emptyMiB - runtimeMiB);
        const shape = ["-keys", String(keys), "-value-bytes", "1000", "-connections", "1", "-streams", "1"];
        await mustExec(load, ["fill", "-endpoint", `127.0.0.1:${server.clientPort}`, ...shape]);
        await sleep(quiesceMs);
        add(afterPuts, mebibytes(server.residentBytes()));
      });
    }
  }
}

/** Returns the resident memory, in MiB, of a minimal HTTP/1.1 server. */
async function listenerMiB(dir: string): Promise<number> {
  const binary = await compileHelper("listener", dir);
  const clientPort = await freePort();
  const listener = await ServerProcess.ready({ binary, dir: join(dir, "listening"), clientPort });
  await sleep(quiesceMs);
  const bytes = listener.residentBytes();
  await listener.kill();
  return mebibytes(bytes);
}
