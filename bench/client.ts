/**
 * Compares "etclite/client" with npm's etcd3 on one server: `bun bench/client.ts [options]`. Each measurement is a
 * new client process, whose CPU time is divided by the requests that it completed. etcd3 is installed on demand.
 */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { mustExec } from "../test/framework/exec.ts";
import { repository } from "../test/framework/paths.ts";
import { fetchBinary, node } from "../test/framework/runtimes.ts";
import { commonOptions, scratchDir, serverBinary } from "../test/framework/scratch.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { type Cell, printTable } from "../test/framework/table.ts";
import { etcd3Installation } from "../test/framework/tools.ts";
import type { LoadResult } from "./client-load.ts";

const { values: options } = parseArgs({
  options: {
    ...commonOptions,
    runtimes: { type: "string", default: "node,bun" },
    workloads: { type: "string", default: "get:64,put:64,get:1,put:1" },
    seconds: { type: "string", default: "5" },
  },
});

const etcd3Dir = await etcd3Installation();

const dir = scratchDir("bench-client", options);
// Bundled, as in the npm package.
const bun = join(repository, "node_modules", ".bin", "bun");
const script = join(dir, "load.mjs");
await mustExec(bun, [
  "build",
  "--target=node",
  `--outfile=${script}`,
  join(import.meta.dirname, "client-load.ts"),
]);
const server = await ServerProcess.ready({ binary: serverBinary(options.server), dir });

const rows: Cell[][] = [];
for (const runtime of options.runtimes.split(",")) {
  const binary = runtime === "bun" ? bun : await fetchBinary(node);
  for (const workload of options.workloads.split(",")) {
    const measure = async (...library: string[]): Promise<LoadResult> => {
      const args = [script, server.url, ...workload.split(":"), options.seconds, ...library];
      return JSON.parse((await mustExec(binary, args, { timeoutMs: 600_000 })).stdout);
    };
    const [theirs, own] = [await measure(etcd3Dir), await measure()];
    const rates = [
      Math.round(own.perSecond),
      Math.round(theirs.perSecond),
      (own.perSecond / theirs.perSecond).toFixed(2),
    ];
    const cpu = [
      own.cpuMicros.toFixed(1),
      theirs.cpuMicros.toFixed(1),
      (own.cpuMicros / theirs.cpuMicros).toFixed(2),
    ];
    rows.push([runtime, workload, ...rates, ...cpu]);
  }
}
await server.kill();
printTable(
  [
    "runtime",
    "request:concurrency",
    "req/s",
    "etcd3",
    "ratio (goal 2)",
    "CPU us/req",
    "etcd3",
    "ratio (goal 0.5)",
  ],
  rows,
);
