/**
 * `npm run bench`: measures etcd and etclite alternately in one run and prints a table with the ratio for
 * each metric.
 */
import { writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { commonHelp, commonOptions, scratchDir, serverBinary } from "../test/support/scratch.ts";
import { tool } from "../test/support/tools.ts";
import type { Context, Subject } from "./context.ts";
import { Results } from "./results.ts";
import { workloads } from "./workloads.ts";

const allNames = workloads.flatMap(({ names }) => names);

const { values: options } = parseArgs({
  options: {
    ...commonOptions,
    etcd: { type: "string" },
    only: { type: "string", default: allNames.join() },
    "no-etcd": { type: "boolean", default: false },
    rounds: { type: "string" },
    keys: { type: "string" },
    minutes: { type: "string" },
    quick: { type: "boolean", default: false },
    goals: { type: "boolean", default: false },
    json: { type: "string" },
    help: { type: "boolean", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run bench -- [options]
${commonHelp}
  --etcd PATH     the etcd to compare with (default: 3.7.5, built from its Go module)
  --no-etcd       measure etclite only
  --only LIST     workloads to run: ${allNames.join()}
                  (memory, latency, reads and start share one data set)
  --rounds N      rounds of each throughput run (default 3)
  --keys N        number of keys in the large store (default 1,000,000)
  --minutes N     duration of the steady load on each server (default 10)
  --quick         smoke test: one round with a tenth of the requests and keys
  --goals         print only the metrics that have a goal; exit with status 1 unless all are met
  --json FILE     also write the results to FILE as JSON`);
  process.exit(0);
}

const selected = new Set(options.only.split(","));
for (const name of selected) {
  if (!allNames.includes(name)) throw new Error(`--only: unknown workload ${name}`);
}
const etclite: Subject = { name: "etclite", binary: serverBinary(options.server) };
const etcd = async (): Promise<Subject> => ({
  name: "etcd",
  binary: options.etcd === undefined ? await tool("etcd") : resolve(options.etcd),
});
const context: Context = {
  subjects: options["no-etcd"] ? [etclite] : [await etcd(), etclite],
  results: new Results(),
  dir: scratchDir("bench", options),
  rounds: Number(options.rounds ?? (options.quick ? 1 : 3)),
  keys: Number(options.keys ?? (options.quick ? 100_000 : 1_000_000)),
  minutes: Number(options.minutes ?? (options.quick ? 0.5 : 10)),
  scale: options.quick ? 0.1 : 1,
};

for (const { names, run } of workloads) {
  if (!names.some((name) => selected.has(name))) continue;
  try {
    await run(context, selected);
  } catch (error) {
    // Continue, so that the results of the other long-running workloads are not lost.
    console.error(`${names.join()} failed:`, error);
    process.exitCode = 1;
  }
}

console.log(`\n${cpus().length} cores, ${cpus()[0]?.model ?? "unknown"}; medians; etcd 3.7.5\n`);
const goals = context.results.goals();
console.log(options.goals ? goals.text : context.results.markdown());
if (options.json !== undefined) {
  writeFileSync(options.json, `${JSON.stringify(context.results.json(), null, 2)}\n`);
}
if (options.goals && !goals.allMet) process.exitCode = 1;
