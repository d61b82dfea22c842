/**
 * Measures whether memory and descriptors level off under light churn, while the live data stays the same.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connections, failures, type Operation, requests, Target } from "../test/e2e/load/memory/churn.ts";
import type { Cluster } from "../test/framework/cluster/cluster.ts";
import { table } from "../test/framework/table.ts";
import { type Context, mebibytes, type Subject, sleep, withOptions } from "./context.ts";
import { cpuSecondsOf, shapes, withDeployment } from "./deployment.ts";

/** Each operation with its rate per second. */
const mix: readonly (readonly [Operation, number])[] = [
  [requests["short-lived keys"], 8],
  [requests.ranges, 15],
  [requests["gets of absent keys"], 10],
  [requests["watches without events"], 10],
  [requests["watch events"], 4],
  [requests["expired leases"], 2],
  [requests.locks, 1],
  [connections["gRPC connections"], 3],
  [connections["JSON requests"], 3],
  [connections.scrapes, 1],
  [failures["abandoned puts"], 3],
];
const operationsPerSecond = mix.reduce((sum, [, rate]) => sum + rate, 0);
const sampleIntervalMs = 1000;

/** Totals of all members. The lists have the means of the four quarters of the run. */
interface Measured {
  readonly memoryMiB: readonly number[];
  readonly descriptors: readonly number[];
  readonly cpuPercent: number;
  readonly completed: number;
  readonly failed: number;
}

/** The load is so light that the servers can run at the same time. */
export async function aging(context: Context): Promise<void> {
  const measured = await Promise.all(context.subjects.map((subject) => measure(context, subject)));
  const rows = measured.map(({ memoryMiB, descriptors, cpuPercent, completed, failed }, at) => {
    const { name } = context.subjects[at]!;
    const metric = {
      title: "anonymous memory after churn",
      unit: "MiB",
      goal: { ratioMax: 1 },
      hasOwnTable: true,
    };
    context.results.add(metric, name, memoryMiB[3]!);
    return [
      name,
      memoryMiB.map((mib) => mib.toFixed(0)).join(", "),
      (memoryMiB[3]! / measured[0]!.memoryMiB[3]!).toFixed(2),
      descriptors.map((count) => count.toFixed(0)).join(", "),
      cpuPercent.toFixed(1),
      completed,
      failed,
    ];
  });

  const head = ["server", "memory, MiB", "ratio", "descriptors", "CPU, % of a core", "operations", "failed"];
  const legend =
    `Totals of ${shapes.cluster.title} during ${context.minutes} minutes of up to ${operationsPerSecond} operations per ` +
    "second. Anonymous memory and descriptors are the means of each quarter of the run, and the ratio is that of the last.";
  context.results.addSection(["### Aging", legend, table(head, rows)].join("\n\n"));
}

function measure(context: Context, subject: Subject): Promise<Measured> {
  const own = withOptions(context, {
    flags: [...context.applications.flags, "--auto-compaction-retention=1m"],
    etcliteFlags: [
      ...context.applications.etcliteFlags,
      `--backup-to=${join(context.dir, "etclite", "backup")}`,
    ],
  });
  return withDeployment(own, subject, shapes.cluster, async ({ cluster, caFile }) => {
    const ca = readFileSync(caFile!, "utf8");
    const targets = await Promise.all(cluster.urls.map((url) => Target.whenReady(url, ca)));
    const durationMs = context.minutes * 60_000;
    const endMs = performance.now() + durationMs;
    const cpuBefore = cpuSecondsOf(cluster);

    const [samples, counts] = await Promise.all([sampleUntil(cluster, endMs), churnUntil(targets, endMs)]);
    for (const { client } of targets) client.close();
    return {
      memoryMiB: quartersOf(samples.map(({ bytes }) => mebibytes(bytes))),
      descriptors: quartersOf(samples.map(({ descriptors }) => descriptors)),
      cpuPercent: (100_000 * (cpuSecondsOf(cluster) - cpuBefore)) / durationMs,
      ...counts,
    };
  });
}

/** Each kind of operation has one caller, so a slow server completes fewer of them. */
async function churnUntil(targets: readonly Target[], endMs: number) {
  const counts = { completed: 0, failed: 0 };
  let lastId = 0;
  const callers = mix.map(async ([operation, rate]) => {
    for (let step = 0; performance.now() < endMs; step++) {
      const outcome = operation(targets[step % targets.length]!, ++lastId).then(
        () => counts.completed++,
        () => counts.failed++,
      );
      await Promise.all([outcome, sleep(1000 / rate)]);
    }
  });
  await Promise.all(callers);

  // A leader change on a busy host fails a few operations.
  if (counts.failed > counts.completed / 100) throw new Error(`${counts.failed} operations failed`);
  return counts;
}

async function sampleUntil({ members }: Cluster, endMs: number) {
  const samples = [];
  while (performance.now() < endMs) {
    const sample = { bytes: 0, descriptors: 0 };
    for (const { server } of members) {
      sample.bytes += server!.anonymousBytes();
      sample.descriptors += readdirSync(`/proc/${server!.pid}/fd`).length;
    }
    samples.push(sample);
    await sleep(sampleIntervalMs);
  }
  return samples;
}

function quartersOf(values: readonly number[]): number[] {
  return [0, 1, 2, 3].map((quarter) => {
    const part = values.slice((quarter * values.length) / 4, ((quarter + 1) * values.length) / 4);
    return part.reduce((sum, value) => sum + value, 0) / part.length;
  });
}
