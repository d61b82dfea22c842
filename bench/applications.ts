/** Compares the servers on application workloads. */
import { type Column, compare, describeSettings } from "./comparison.ts";
import { type Context, type Subject, withOptions } from "./context.ts";
import { type Measurement, measure, shapes } from "./deployment.ts";

/** The workloads of `load application` that both servers support. */
export const applicationNames: readonly string[] = [
  ...["serial-put", "serial-get", "pods", "list-pods", "put-100kB", "bulk-load", "random-get", "random-put"],
  ...["watch-replay", "register", "mutex", "queue", "json-put", "json-get"],
];

type Quantity = Column<keyof Measurement>;

const throughput: Quantity = {
  field: "operationsPerSecond",
  title: "throughput",
  unit: "1/s",
  isHigherBetter: true,
  goal: { ratioMin: 1.1 },
  meanGoal: { ratioMin: 2 },
};
const cpu: Quantity = {
  field: "cpuMicros",
  title: "server CPU per operation",
  unit: "µs",
  digits: 1,
  meanGoal: { ratioMax: 0.5 },
  goalsByWorkload: { "json-put": { ratioMax: 0.35 }, "json-get": { ratioMax: 0.35 } },
};
const p99: Quantity = { field: "p99Ms", title: "p99 latency", unit: "ms", digits: 1, goal: { ratioMax: 1 } };
const peakRss: Quantity = { field: "peakRssMiB", title: "peak RSS", unit: "MiB", goal: { ratioMax: 2 } };
const columns = [throughput, cpu, p99, peakRss];

export function applications(context: Context): Promise<void> {
  const { workloads, shapes: chosen = [shapes.cluster] } = context.applications;
  const comparisons = chosen.map((shape) => ({
    title: `Warm servers: ${shape.title}`,
    settings: describeRun(context),
    workloads: workloads.filter((name) => applicationNames.includes(name)),
    columns,
    measure: (subject: Subject, workload: string) => measure(context, subject, shape, workload),
  }));
  return compare(context, comparisons);
}

/** The workloads whose cost depends most on the size of their values, which are otherwise 256 bytes. */
export function largerValues(context: Context): Promise<void> {
  const scaled = withOptions(context, { valueScale: 6 * context.applications.valueScale });
  return compare(scaled, [
    {
      title: `Larger values: ${shapes.cluster.title}`,
      settings: describeRun(scaled),
      workloads: ["bulk-load", "watch-replay"],
      columns: [
        { ...cpu, meanGoal: undefined },
        { ...throughput, meanGoal: undefined },
      ],
      measure: (subject: Subject, workload: string) => measure(scaled, subject, shapes.cluster, workload),
    },
  ]);
}

function describeRun(context: Context): string {
  const { seconds, warmUpSeconds } = context.applications;
  const rounds = `Rounds: ${context.rounds}, each measuring ${seconds} s after ${warmUpSeconds} s of warm-up`;
  return describeSettings(context, [rounds]);
}
