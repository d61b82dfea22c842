/** Compares the latency of requests that arrive at a fixed rate, on a slow card and on a slow network. */
import { cardUnsupportedReason } from "./card.ts";
import { type Column, compare, describeSettings } from "./comparison.ts";
import { type Context, type Subject, withOptions } from "./context.ts";
import { type Measurement, measure, shapes } from "./deployment.ts";

const card = { syncDelayMs: 10, writeBytesPerSecond: 10_000_000 };
/** The duration of each workload. The load must last until a server makes the writes that it has deferred. */
const cardSeconds: Record<string, number> = { "put-beside-compaction": 10, "put-beside-load": 40 };

const roundTripMs = 20;
/** In 5 s, the p99 would be the third slowest request. */
const networkSeconds = 30;
const networkWorkloads = ["get-at-leader", "get-at-follower", "put-at-leader", "put-at-follower"];

const columns: readonly Column<keyof Measurement>[] = [
  { field: "p50Ms", title: "p50", unit: "ms", digits: 1, hasSpread: true, goal: { ratioMax: 1 } },
  { field: "p99Ms", title: "p99", unit: "ms", digits: 1, hasSpread: true, goal: { ratioMax: 1.2 } },
];

export async function slowCard(context: Context): Promise<void> {
  const unsupported = cardUnsupportedReason();
  if (unsupported !== undefined) throw new Error(unsupported);

  const comparison = {
    title: `Puts on a slow card: ${shapes.single.title}`,
    settings: describeSettings(context, [
      `The card syncs in ${card.syncDelayMs} ms, and writes ${card.writeBytesPerSecond / 1e6} MB/s`,
      `Rounds: ${context.rounds}`,
    ]),
    workloads: Object.keys(cardSeconds),
    columns,
    measure(subject: Subject, workload: string) {
      const seconds = Math.ceil(cardSeconds[workload]! * context.scale);
      const timed = withOptions(context, { warmUpSeconds: 2, seconds });
      return measure(timed, subject, { ...shapes.single, card }, workload);
    },
  };
  await compare(context, [comparison]);
}

export async function slowNetwork(context: Context): Promise<void> {
  const peerLatencyMs = context.applications.peerLatencyMs || roundTripMs / 2;
  const seconds = Math.ceil(networkSeconds * context.scale);
  const delayed = withOptions(context, { peerLatencyMs, warmUpSeconds: 1, seconds });

  const comparison = {
    title: `Requests on a slow network: ${shapes.plain.title}`,
    settings: describeSettings(delayed, [`Rounds: ${context.rounds}, each measuring ${seconds} s`]),
    workloads: networkWorkloads,
    columns,
    measure: (subject: Subject, workload: string) => measure(delayed, subject, shapes.plain, workload),
  };
  await compare(context, [comparison]);
}
