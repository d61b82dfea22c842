/** Compares the servers on application workloads, and etclite's client protocols with each other. */
import { table } from "../test/framework/table.ts";
import { type Context, orderForRound, type Shape, type Subject } from "./context.ts";
import { type Measurement, measure, shapes } from "./deployment.ts";
import { format, type Metric, type Results } from "./results.ts";

/** The workloads of `load application` that both servers support. */
export const applicationNames: readonly string[] = [
  ...["serial-put", "serial-get", "pods", "list-pods", "put-100kB", "bulk-load", "random-get", "random-put"],
  ...["watch-replay", "register", "mutex", "queue", "json-put", "json-get"],
];

interface Column extends Metric {
  readonly field: keyof Measurement;
  /** The goal for the geometric mean. `goal` applies to each workload. */
  readonly meanGoal?: Metric["goal"];
}

const throughput: Column = {
  field: "operationsPerSecond",
  title: "throughput",
  unit: "1/s",
  goal: { ratioMin: 1.1 },
  meanGoal: { ratioMin: 1.5 },
};
const cpu: Column = {
  field: "cpuMicros",
  title: "server CPU per operation",
  unit: "µs",
  digits: 1,
  meanGoal: { ratioMax: 0.5 },
};
const p99: Column = { field: "p99Ms", title: "p99 latency", unit: "ms", digits: 1, goal: { ratioMax: 1 } };
const peakRss: Column = { field: "peakRssMiB", title: "peak RSS", unit: "MiB", goal: { ratioMax: 2 } };
const columns = [throughput, cpu, p99, peakRss];

const jsonCpuGoal = { ratioMax: 0.35 };
const meanRow = "geometric mean";

function metricOf(shape: Shape, row: string, { field, meanGoal, ...column }: Column): Metric {
  const isJsonCpu = field === cpu.field && row.startsWith("json-");
  const goal = row === meanRow ? meanGoal : isJsonCpu ? jsonCpuGoal : column.goal;
  return { ...column, title: `${row}, ${shape.title}, ${column.title}`, goal, hasOwnTable: true };
}

export async function applications(context: Context): Promise<void> {
  const { results, rounds, subjects } = context;
  const failures: unknown[] = [];
  for (const shape of context.applications.shapes) {
    const completed: string[] = [];
    for (const workload of context.applications.workloads) {
      try {
        for (let round = 0; round < rounds; round++) {
          for (const subject of orderForRound(context, round)) {
            const measured = await measure(context, subject, shape, workload);
            for (const column of columns) {
              results.add(metricOf(shape, workload, column), subject.name, measured[column.field]);
            }
          }
        }
        completed.push(workload);
      } catch (error) {
        failures.push(error);
      }
    }
    if (completed.length === 0) continue;
    for (const subject of subjects) addMeans(results, subject, shape, completed);
    results.addSection(report(context, shape, completed));
  }
  if (failures.length > 0) throw new Error(failures.join("\n"));
}

/** The ratio of two subjects' geometric means equals the geometric mean of their ratios. */
function addMeans(results: Results, { name }: Subject, shape: Shape, workloads: readonly string[]): void {
  for (const column of columns) {
    const medians = workloads.map(
      (workload) => results.median(metricOf(shape, workload, column).title, name)!,
    );
    const logSum = medians.reduce((sum, median) => sum + Math.log(median), 0);
    results.add(metricOf(shape, meanRow, column), name, Math.exp(logSum / medians.length));
  }
}

function report(context: Context, shape: Shape, completed: readonly string[]): string {
  const { results, subjects } = context;
  const isCompared = subjects.length > 1;
  const cellsOf = (row: string, column: Column): string[] => {
    const metric = metricOf(shape, row, column);
    const medians = subjects.map(({ name }) => format(results.median(metric.title, name)!, metric));
    if (!isCompared) return medians;
    return [row === meanRow ? "" : medians.join(" → "), results.ratio(metric)?.toFixed(2) ?? ""];
  };
  const head = columns.flatMap(({ title, unit }) => [`${title}, ${unit}`, ...(isCompared ? ["ratio"] : [])]);
  const rows = [...completed, meanRow].map((row) => [
    row,
    ...columns.flatMap((column) => cellsOf(row, column)),
  ]);
  const failed = context.applications.workloads.filter((workload) => !completed.includes(workload));
  const { baseline } = results;
  return [
    `### Applications: ${shape.title}`,
    describeRun(context, shape),
    isCompared ? `Values are ${baseline} → etclite, and ratios are etclite / ${baseline}.` : [],
    table(["workload", ...head], rows),
    failed.length > 0 ? `**Failed, and excluded from the means:** ${failed.join(", ")}.` : [],
    isCompared ? listLosses(results, shape, completed) : [],
  ]
    .flat()
    .join("\n\n");
}

/** Lists, for each column, the workloads on which the baseline is better, starting with its largest lead. */
function listLosses(results: Results, shape: Shape, workloads: readonly string[]): string {
  const lines = columns.map((column) => {
    const losses = workloads
      .map((workload) => {
        const ratio = results.ratio(metricOf(shape, workload, column)) ?? 1;
        return { text: `${workload} (${ratio.toFixed(2)})`, lead: column === throughput ? 1 / ratio : ratio };
      })
      .filter(({ lead }) => lead > 1)
      .toSorted((a, b) => b.lead - a.lead);
    return `- ${column.title}: ${losses.map(({ text }) => text).join(", ") || "none"}`;
  });
  return `Where ${results.baseline} wins:\n\n${lines.join("\n")}`;
}

function describeRun({ rounds, scale, applications: options }: Context, shape: Shape): string {
  const settings = [
    `Rounds: ${rounds}, each measuring ${options.seconds} s after ${options.warmUpSeconds} s of warm-up`,
    scale !== 1 && `Preloaded keys: × ${scale}`,
    options.valueScale !== 1 && `Value sizes: × ${options.valueScale}`,
    shape.members > 1 && options.peerLatencyMs > 0 && `One-way peer latency: ${options.peerLatencyMs} ms`,
    options.flags.length > 0 && `Flags: \`${options.flags.join(" ")}\``,
    options.etcliteFlags.length > 0 && `Flags of etclite: \`${options.etcliteFlags.join(" ")}\``,
  ];
  return `${settings.filter(Boolean).join(". ")}.`;
}

/** The protocols by their prefix in workload names. The first is the baseline. */
const protocolTitles = { grpc: "gRPC", "grpc-web": "gRPC-web", connect: "Connect", json: "JSON" };

/** Measures only etclite, because etcd supports neither gRPC-web nor Connect. */
export async function protocols(context: Context): Promise<void> {
  const { results, rounds } = context;
  const etclite = context.subjects.find(({ name }) => name === "etclite")!;
  const calls = ["get", "put"].flatMap((method) =>
    Object.entries(protocolTitles).map(([protocol, title]) => ({ protocol, method, title })),
  );
  type Call = (typeof calls)[number];
  const metricOfCall = ({ title, method }: Call, { title: quantity, unit, digits = 0 }: Column): Metric => {
    return { title: `unary ${method} over ${title}, ${quantity}`, unit, digits, hasOwnTable: true };
  };
  const shown = [throughput, cpu, p99];
  for (let round = 0; round < rounds; round++) {
    for (const call of round % 2 === 0 ? calls : calls.toReversed()) {
      const measured = await measure(context, etclite, shapes.single, `${call.protocol}-${call.method}`);
      for (const column of shown) results.add(metricOfCall(call, column), "etclite", measured[column.field]);
    }
  }
  const rows = calls.map((call) => {
    const native = calls.find(({ method }) => method === call.method)!;
    const cells = shown.flatMap((column) => {
      const metric = metricOfCall(call, column);
      const median = results.median(metric.title, "etclite")!;
      const ratio = median / results.median(metricOfCall(native, column).title, "etclite")!;
      if (column === throughput && ["grpc-web", "connect"].includes(call.protocol)) {
        const title = `${metric.title} relative to gRPC`;
        results.add({ ...metric, title, unit: "times", digits: 2, goal: { min: 0.5 } }, "etclite", ratio);
      }
      return [format(median, metric), ratio.toFixed(2)];
    });
    return [call.method, call.title, ...cells];
  });
  const head = ["call", "protocol", ...shown.flatMap(({ title, unit }) => [`${title}, ${unit}`, "ratio"])];
  const legend =
    "etclite only, with 50 connections and one call on each. Ratios are relative to native gRPC.";
  const run = describeRun(context, shapes.single);
  results.addSection([`### Protocols: ${shapes.single.title}`, run, legend, table(head, rows)].join("\n\n"));
}
