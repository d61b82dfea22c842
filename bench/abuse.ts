/** Compares what a well-behaved client observes while other clients abuse the leader, or keep it busy. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { combinedAttack, type Load, memoryLimitMiB, TrialCluster } from "../test/e2e/admission/trial.ts";
import { type Column, compare, describeSettings } from "./comparison.ts";
import { type Context, extraFlagsOf, mebibytes, type Subject } from "./context.ts";

const seconds = 8;

const loads: Readonly<Record<string, Load>> = {
  "well-behaved load": {
    script: join(import.meta.dirname, "busy-clients.ts"),
    niceness: combinedAttack.niceness,
  },
  abuse: combinedAttack,
};

const columns: readonly Column<"p99Ms" | "peakMiB">[] = [
  { field: "p99Ms", title: "p99", unit: "ms", digits: 1 },
  { field: "peakMiB", title: "peak anonymous memory", unit: "MiB" },
];

export async function abuse(context: Context): Promise<void> {
  const incidents: string[] = [];

  async function measure(subject: Subject, workload: string) {
    const outcome = await runTrial(context, subject, loads[workload]!);
    const { failures, hasLeaderChanged, p99Ms, peakBytes } = outcome;

    const where = `${subject.name} under ${workload}`;
    if (failures.length > 0) incidents.push(`Failed calls or lost leases on ${where}: ${failures.length}.`);
    if (hasLeaderChanged) incidents.push(`The leader changed on ${where}.`);
    return { p99Ms, peakMiB: mebibytes(peakBytes) };
  }

  const comparison = {
    title: "A client beside abuse or load: three members",
    settings: describeSettings(context, [
      `etclite has a memory limit of ${memoryLimitMiB} MiB`,
      `One round, which ends ${seconds} s after the load has reached its full rate`,
    ]),
    workloads: Object.keys(loads),
    columns,
    measure,
  };
  await compare({ ...context, rounds: 1 }, [comparison]);
  context.results.addSection(incidents.join(" ") || "No call failed, and no lease or leader was lost.");
}

async function runTrial(context: Context, subject: Subject, load: Load) {
  const dir = join(context.dir, subject.name);
  const limit = subject.name === "etcd" ? [] : [`--memory-limit=${memoryLimitMiB}MiB`];
  const flags = ["--log-level=error", ...limit, ...extraFlagsOf(context, subject)];

  const cluster = await TrialCluster.start(subject.binary, dir, flags);
  try {
    return await cluster.run(load, seconds * 1000);
  } finally {
    await cluster.close();
    rmSync(dir, { recursive: true, force: true });
  }
}
