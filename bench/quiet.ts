/**
 * Measures memory and CPU time at ten updates per second, and the memory that remains a minute after a burst.
 */
import { join } from "node:path";
import { GrpcClient } from "../test/framework/grpc-client.ts";
import { table } from "../test/framework/table.ts";
import { TestClient } from "../test/framework/test-client.ts";
import { type Context, mebibytes, type Shape, type Subject, sleep, withOptions } from "./context.ts";
import { cpuSecondsOf, type Deployment, etcdBenchmark, shapes, withDeployment } from "./deployment.ts";

const updateIntervalMs = 100;
const keys = 100;
const value = "v".repeat(256);
const burstPuts = 30_000;
const afterBurstMs = 60_000;
const smallestLimit = "--memory-limit=64MiB";

interface Variant {
  readonly subject: Subject;
  readonly shape: Shape;
  readonly flag?: string;
}

/** The load is so light that all variants can run at the same time. */
export async function quiet(context: Context): Promise<void> {
  const variants = [shapes.single, shapes.plain].flatMap((shape) =>
    context.subjects.flatMap((subject): Variant[] => [
      { subject, shape },
      ...(subject.name === "etclite" ? [{ subject, shape, flag: smallestLimit }] : []),
    ]),
  );
  const measured = await Promise.all(variants.map((variant, index) => measure(context, variant, index)));
  const rows = variants.map(({ subject, shape, flag }, index) => {
    const { quietMiB, cpuPercent, afterBurstMiB } = measured[index]!;
    const baseline = measured[variants.findIndex((other) => other.shape === shape)]!;
    const cells = (mib: number, baselineMiB: number) => [mib.toFixed(1), (mib / baselineMiB).toFixed(2)];
    return [
      shape.members,
      flag === undefined ? subject.name : `${subject.name} \`${flag}\``,
      ...cells(quietMiB, baseline.quietMiB),
      ...cells(afterBurstMiB, baseline.afterBurstMiB),
      cpuPercent.toFixed(1),
    ];
  });
  const head = ["members", "server", "memory, MiB", "ratio", "after the burst", "ratio", "CPU, % of a core"];
  const legend =
    `The largest anonymous memory of a member after ${context.minutes} minutes of ten updates per second, and a ` +
    `minute after a burst of ${burstPuts.toLocaleString("en")} puts. CPU time is per member, before the burst.`;
  context.results.addSection(["### A quiet device", legend, table(head, rows)].join("\n\n"));
}

function measure(context: Context, { subject, shape, flag }: Variant, index: number) {
  const etcliteFlags = [...context.applications.etcliteFlags, ...(flag === undefined ? [] : [flag])];
  const own = { ...withOptions(context, { etcliteFlags }), dir: join(context.dir, `quiet-${index}`) };
  return withDeployment(own, subject, shape, async (deployment) => {
    const { cluster } = deployment;
    const largestMiB = () =>
      mebibytes(Math.max(...cluster.members.map(({ server }) => server!.anonymousBytes())));
    const quietMs = context.minutes * 60_000;
    const cpuBefore = cpuSecondsOf(cluster);
    await update(deployment, quietMs);
    const cpuPercent = (100_000 * (cpuSecondsOf(cluster) - cpuBefore)) / quietMs / shape.members;
    const quietMiB = largestMiB();
    const burst = `--conns=10 --clients=100 put --key-space-size=${keys} --val-size=${value.length}`;
    await etcdBenchmark(deployment, [...burst.split(" "), `--total=${burstPuts}`]);
    await update(deployment, afterBurstMs);
    return { quietMiB, cpuPercent, afterBurstMiB: largestMiB() };
  });
}

async function update({ cluster }: Deployment, durationMs: number): Promise<void> {
  const client = new TestClient(new GrpcClient(cluster.urls[0]!));
  const startedMs = performance.now();
  try {
    for (let count = 1; count * updateIntervalMs <= durationMs; count++) {
      await client.put(`sensor/${count % keys}`, value);
      await sleep(Math.max(0, startedMs + count * updateIntervalMs - performance.now()));
    }
  } finally {
    client.close();
  }
}
