/**
 * Measures latency under sustained load: puts and gets at half of etcd's peak throughput on this host, for
 * several minutes, while all keys are watched and the history is compacted every ten seconds.
 */
import { mustExec } from "../test/framework/exec.ts";
import { buildGoBinary } from "../test/framework/tools.ts";
import { quantile } from "./cluster/paced-puts.ts";
import { type Context, type Subject, withServer } from "./context.ts";
import type { Percentiles } from "./million.ts";

const keys = 10_000;
const peakSeconds = 15;

interface SteadyResult {
  readonly perSecond: number;
  readonly puts: Percentiles;
  readonly gets: Percentiles;
  readonly late: Percentiles;
  readonly refused: number;
}

export async function steady(context: Context): Promise<void> {
  const [first] = context.subjects as readonly [Subject];
  const peaks: number[] = [];
  for (let round = 0; round < context.rounds; round++) {
    peaks.push((await load(context, first, peakSeconds)).perSecond);
  }
  const rate = Math.round(quantile(peaks, 0.5) / 2);
  const seconds = Math.round(context.minutes * 60);
  console.error(`peak throughput of ${first.name}: ${peaks.map(Math.round).join(", ")} requests/s`);
  // Run once per subject regardless of `--rounds`: minutes at thousands of requests per second provide enough
  // samples.
  for (const subject of context.subjects) {
    const result = await load(context, subject, seconds, ["-rate", String(rate)]);
    context.results.add({ title: "steady load, puts and gets", unit: "1/s" }, subject.name, result.perSecond);
    for (const kind of ["puts", "gets"] as const) {
      const add = (name: string, value: number, extra = {}) => {
        const title = `${kind} under steady load, ${name}`;
        context.results.add({ title, unit: "ms", digits: 2, ...extra }, subject.name, value);
      };
      add("median", result[kind].p50Ms);
      add("p99", result[kind].p99Ms);
      add("p99.9", result[kind].p999Ms, { goal: { ratioMax: 1 } });
    }
    const rejected = { title: "puts rejected under steady load", unit: "" };
    context.results.add(rejected, subject.name, result.refused);
    console.error(`load generator send delay, p99.9: ${result.late.p999Ms} ms`);
  }
}

/**
 * Runs `load steady` against a fresh server. The load generator verifies that every put produced an event and
 * every get returned a value.
 */
function load(
  context: Context,
  subject: Subject,
  seconds: number,
  extra: readonly string[] = [],
): Promise<SteadyResult> {
  return withServer(context, subject, async ({ clientPort }) => {
    const args = ["steady", "-endpoint", `127.0.0.1:${clientPort}`, "-keys", String(keys), ...extra];
    const { stdout } = await mustExec(
      await buildGoBinary("bench/load"),
      [...args, "-during", `${seconds}s`],
      {
        timeoutMs: (seconds + 600) * 1000,
      },
    );
    return JSON.parse(stdout) as SteadyResult;
  });
}
