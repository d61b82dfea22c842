/** Compares the latency of linearizable reads while other clients write, on disks that take long to sync. */
import { powerDiskUnsupportedReason } from "../test/robustness/power/power-disk.ts";
import { type Column, compare, describeSettings } from "./comparison.ts";
import { type Context, type Shape, type Subject, withOptions } from "./context.ts";
import { type Measurement, measure, shapes } from "./deployment.ts";

const syncDelayMs = 100;
/** Long enough for 50 syncs in a row. */
const seconds = 5;

const columns: readonly Column<keyof Measurement>[] = [
  { field: "p99Ms", title: "read p99", unit: "ms", digits: 1, goal: { ratioMax: 1 } },
  // A server could shorten its reads by making the writers wait.
  { field: "putsPerSecond", title: "puts", unit: "1/s", isHigherBetter: true },
];

export async function slowDisk(context: Context): Promise<void> {
  const unsupported = powerDiskUnsupportedReason();
  if (unsupported !== undefined) throw new Error(unsupported);

  const { shapes: chosen = [shapes.single, shapes.plain] } = context.applications;
  const shapeOf = (title: string) => chosen.find((shape) => shape.title === title)!;
  const timed = withOptions(context, { warmUpSeconds: 1, seconds });
  const comparison = {
    title: "Reads beside writers on a slow disk",
    settings: describeSettings(context, [
      `Every sync takes ${syncDelayMs} ms`,
      `Rounds: ${context.rounds}, each measuring ${seconds} s`,
    ]),
    workloads: chosen.map(({ title }) => title),
    columns,
    measure: (subject: Subject, title: string) => measureDurable(timed, subject, shapeOf(title)),
  };
  await compare(context, [comparison]);
}

/**
 * @throws Error if a put did not wait for a sync: either the server is not durable, or the disk is not slow.
 */
async function measureDurable(context: Context, subject: Subject, shape: Shape): Promise<Measurement> {
  const measured = await measure(context, subject, { ...shape, syncDelayMs }, "get-beside-puts");
  if (measured.fastestPutMs >= syncDelayMs) return measured;
  throw new Error(
    `${subject.name} acknowledged a put after ${measured.fastestPutMs} ms, before a sync could complete`,
  );
}
