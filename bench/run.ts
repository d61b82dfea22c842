/**
 * `npm run bench`: measures etcd and etclite alternately in one run and prints a table with the ratio for
 * each metric.
 */

import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { mustExec } from "../test/framework/exec.ts";
import { commonHelp, commonOptions, scratchDir, serverBinary } from "../test/framework/scratch.ts";
import { select } from "../test/framework/select.ts";
import { tool } from "../test/framework/tools.ts";
import { applicationNames } from "./applications.ts";
import { coldNames } from "./cold.ts";
import type { Context, Subject } from "./context.ts";
import { shapes } from "./deployment.ts";
import { growthNames } from "./growth.ts";
import { describeBuild, describeHost, drawChart, record } from "./publish.ts";
import { Results } from "./results.ts";
import { fastetcdNames, publishedNames, workloads } from "./workloads.ts";

const allNames = workloads.flatMap(({ names }) => names);
const comparedNames = [...coldNames, ...applicationNames, ...growthNames];

const { values: options } = parseArgs({
  options: {
    ...commonOptions,
    etcd: { type: "string" },
    fastetcd: { type: "string" },
    reference: { type: "string" },
    "kubernetes-dir": { type: "string" },
    only: { type: "string" },
    "no-etcd": { type: "boolean", default: false },
    rounds: { type: "string" },
    keys: { type: "string" },
    minutes: { type: "string" },
    workloads: { type: "string", default: comparedNames.join() },
    shapes: { type: "string" },
    "warm-up": { type: "string" },
    seconds: { type: "string" },
    "value-scale": { type: "string" },
    "peer-latency": { type: "string" },
    flag: { type: "string", multiple: true, default: [] },
    "etclite-flag": { type: "string", multiple: true, default: [] },
    quick: { type: "boolean", default: false },
    goals: { type: "boolean", default: false },
    page: { type: "boolean", default: false },
    json: { type: "string" },
    help: { type: "boolean", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run bench -- [options]
${commonHelp}
  --etcd PATH     the etcd to compare with (default: 3.7.5, built from its Go module)
  --reference PATH
                  compare with another build of etclite instead of etcd
  --fastetcd PATH also compare with this fastetcd binary, on the workloads ${fastetcdNames.join()}
  --kubernetes-dir DIR
                  a directory with kube-apiserver and kube-controller-manager (default: built from their Go modules)
  --no-etcd       measure etclite only
  --only REGEX    the workloads that match, of ${allNames.join()}
                  (default ${publishedNames.join()}; memory and start share one data set)
  --rounds N      rounds of each throughput run (default 3)
  --keys N        number of keys in the large store (default 1,000,000)
  --minutes N     duration of the quiet, aging or shared-log-size load on each server (default 10)
  --quick         smoke test: one round with a tenth of the requests and keys
  --goals         print only the metrics that have a goal; exit with status 1 unless all are met
  --page          also record the results, and regenerate docs/reference/benchmarks.md and the README's figures
  --json FILE     also write the results to FILE as JSON

Options of cold and applications:
  --warm-up SECONDS     load before each measurement (default 8)
  --seconds SECONDS     duration of each measurement (default 8)
  --value-scale FACTOR  multiplier for all value sizes (default 1)
  --flag=FLAG           additional flag for both servers; repeatable
  --etclite-flag=FLAG   additional flag for etclite only; repeatable
  --workloads LIST      also for growth: ${comparedNames.join()}
  --shapes LIST         cluster (${shapes.cluster.title}), plain (without TLS), single (one member)
  --peer-latency MS     one-way latency between members (default 0)`);
  process.exit(0);
}
if (options.page && options.quick)
  throw new Error("--page records measurements, and --quick is a smoke test");

function listOption(option: "workloads" | "shapes", known: readonly string[]): string[] {
  const names = [...new Set(options[option]?.split(","))];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown === undefined) return names;
  throw new Error(`--${option}: unknown name "${unknown}", expected one of ${known.join(", ")}`);
}

function numberOption(
  option: "warm-up" | "seconds" | "value-scale" | "peer-latency",
  fallback: number,
): number {
  const value = Number(options[option] ?? fallback);
  if (value >= 0) return value;
  throw new Error(`--${option}: expected a non-negative number, got "${options[option]}"`);
}

const selected = new Set(select(allNames, options.only, publishedNames));
const chosenShapes = listOption("shapes", Object.keys(shapes)).map(
  (name) => shapes[name as keyof typeof shapes],
);
const applications = {
  workloads: listOption("workloads", comparedNames),
  shapes: chosenShapes.length > 0 ? chosenShapes : undefined,
  warmUpSeconds: numberOption("warm-up", options.quick ? 0.5 : 8),
  seconds: numberOption("seconds", options.quick ? 1 : 8),
  valueScale: numberOption("value-scale", 1),
  peerLatencyMs: numberOption("peer-latency", 0),
  flags: options.flag,
  etcliteFlags: options["etclite-flag"],
};
const etclite: Subject = { name: "etclite", binary: serverBinary(options.server) };
const baseline = options.reference === undefined ? "etcd" : "reference";
const baselinePath = options.reference ?? options.etcd;
const other = async (): Promise<Subject> => ({
  name: baseline,
  binary: baselinePath === undefined ? await tool("etcd") : resolve(baselinePath),
});
const context: Context = {
  subjects: options["no-etcd"] ? [etclite] : [await other(), etclite],
  results: new Results(baseline),
  dir: scratchDir("bench", options),
  rounds: Number(options.rounds ?? (options.quick ? 1 : 3)),
  keys: Number(options.keys ?? (options.quick ? 100_000 : 1_000_000)),
  minutes: Number(options.minutes ?? (options.quick ? 0.5 : 10)),
  scale: options.quick ? 0.1 : 1,
  kubernetesDir: options["kubernetes-dir"],
  applications,
};

/** Runs the named workloads, and returns whether all of them succeeded. */
async function runWorkloads(context: Context, chosen: ReadonlySet<string>): Promise<boolean> {
  let isOk = true;
  for (const { names, run } of workloads) {
    if (!names.some((name) => chosen.has(name))) continue;

    const startedMs = performance.now();
    try {
      await run(context, chosen);
    } catch (error) {
      // Continue, so that the results of the other long-running workloads are not lost.
      console.error(`${names.join()} failed:`, error);
      isOk = false;
    }
    console.error(`${names.join()} took ${Math.round((performance.now() - startedMs) / 1000)} s`);
  }
  return isOk;
}

/**
 * Measures etclite again, alternately with fastetcd. The tables name the workloads that failed, but the run
 * still succeeds.
 */
async function compareWithFastetcd(binary: string) {
  const version = (await mustExec(binary, ["--version"])).stdout.trim();
  // By default, all members would bind the same metrics port. fastetcd ignores `--log-level`.
  const fastetcd: Subject = {
    name: "fastetcd",
    binary,
    flags: ["--listen-metrics-url="],
    env: { RUST_LOG: "error" },
  };
  const results = new Results(fastetcd.name);
  const names = new Set(fastetcdNames.filter((name) => selected.has(name)));
  await runWorkloads({ ...context, subjects: [fastetcd, etclite], results }, names);
  return { markdown: `## Results against ${version}\n\n${results.markdown()}`, metrics: results.json() };
}

const hasSucceeded = await runWorkloads(context, selected);
if (!hasSucceeded) process.exitCode = 1;

const againstFastetcd =
  options.fastetcd === undefined ? undefined : await compareWithFastetcd(resolve(options.fastetcd));
const tables = [context.results.markdown(), againstFastetcd?.markdown ?? []].flat().join("\n\n");

const compared = options.reference === undefined ? "etcd 3.7.5" : `reference ${options.reference}`;
const source = `Medians against ${compared}, ${describeHost()}.`;
console.log(`\n${source}\n`);
const goals = context.results.goals();
console.log(options.goals ? goals.text : tables);
if (options.page) {
  const { stdout } = await mustExec(etclite.binary, ["--version"]);
  const run = `${describeBuild(stdout)} Rounds: ${context.rounds}.`;
  const origin = { commit: /^Git SHA: (.*)/m.exec(stdout)?.[1], date: new Date().toISOString().slice(0, 10) };
  const metrics = context.results.json();
  record({ source: [source, run], origin, metrics, againstFastetcd: againstFastetcd?.metrics }, tables);
  // The page names a failed workload, but the chart's means would hide it.
  if (hasSucceeded) drawChart();
}
if (options.json !== undefined) {
  writeFileSync(options.json, `${JSON.stringify(context.results.json(), null, 2)}\n`);
}
if (options.goals && !goals.allMet) process.exitCode = 1;
