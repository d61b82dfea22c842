/**
 * Compares servers that have just started, with etcd's `benchmark` tool and with the first read of a data
 * set.
 */
import { mustExec } from "../test/framework/exec.ts";
import { tool } from "../test/framework/tools.ts";
import { type Column, compare, describeSettings } from "./comparison.ts";
import { type Context, type Shape, type Subject, sleep } from "./context.ts";
import { connectionFlags, cpuSecondsOf, etcdBenchmark, shapes, withDeployment } from "./deployment.ts";

/** A run of `benchmark` with `count` requests. */
interface Requests {
  readonly args: string;
  readonly count: number;
  /** The flag that takes `count`, if it is not `--total`. */
  readonly countFlag?: string;
  readonly valueBytes?: number;
}

/** One `etcdctl get` of all keys, after `count` random keys were put. */
interface FirstRead {
  readonly count: number;
  readonly valueBytes: number;
  readonly isKeysOnly: boolean;
}

const serial = "--conns=1 --clients=1";
const heavy = "--conns=100 --clients=1000";
const newKeys = "put --key-size=8 --sequential-keys --key-space-size=1000000";

const workloads: Readonly<Record<string, Requests | FirstRead>> = {
  "put-1x1": { args: `${serial} ${newKeys}`, count: 3_000, valueBytes: 256 },
  "put-100x1000": { args: `${heavy} ${newKeys}`, count: 50_000, valueBytes: 256 },
  "range-1x1": { args: `${serial} range key --consistency=l`, count: 4_000 },
  "range-100x1000": { args: `${heavy} range key --consistency=l`, count: 50_000 },
  "txn-mixed": {
    args: "--conns=10 --clients=100 txn-mixed key --key-size=64 --key-space-size=5000",
    count: 3_000,
    valueBytes: 1_024,
  },
  stm: { args: "--conns=10 --clients=50 stm --keys=1000 --keys-per-txn=4 --isolation=r", count: 3_000 },
  "lease-keepalive": { args: "--conns=10 --clients=100 lease-keepalive", count: 30_000 },
  watch: {
    args: "--conns=10 --clients=10 watch --streams=10 --watch-per-stream=100 --watched-key-total=1 --key-space-size=1",
    count: 1_000,
    countFlag: "--put-total",
  },
  "first-list": { count: 15_000, valueBytes: 5_000, isKeysOnly: false },
  "first-keys-only": { count: 60_000, valueBytes: 600, isKeysOnly: true },
};

export const coldNames: readonly string[] = Object.keys(workloads);

const columns: readonly Column<"perSecond" | "cpuMs">[] = [
  {
    field: "perSecond",
    title: "throughput",
    unit: "1/s",
    isHigherBetter: true,
    goal: { ratioMin: 1 },
    meanGoal: { ratioMin: 1.5 },
  },
  { field: "cpuMs", title: "server CPU", unit: "ms", goal: { ratioMax: 1 }, meanGoal: { ratioMax: 0.6 } },
];

export function cold(context: Context): Promise<void> {
  const { workloads: selected, shapes: chosen = [shapes.plain] } = context.applications;
  const comparisons = chosen.map((shape) => ({
    title: `Fresh servers: ${shape.title}`,
    settings: describeSettings(context, [`Rounds: ${context.rounds}, without warm-up`]),
    workloads: selected.filter((name) => coldNames.includes(name)),
    columns,
    measure: (subject: Subject, name: string) => measure(context, subject, shape, workloads[name]!),
  }));
  return compare(context, comparisons);
}

/**
 * Time for both servers to write preloaded keys to their databases, so that the read does not pay for that.
 */
export const flushMs = 6_000;
const keyBytes = 40;

function measure(context: Context, subject: Subject, shape: Shape, workload: Requests | FirstRead) {
  const count = Math.ceil(workload.count * context.scale);
  const valueBytes = Math.ceil((workload.valueBytes ?? 0) * context.applications.valueScale);
  const valueFlag = valueBytes > 0 ? [`--val-size=${valueBytes}`] : [];
  return withDeployment(context, subject, shape, async (deployment) => {
    // On its first use, the tool is built. That must not count as the duration of a workload.
    await tool("etcd-benchmark");
    const etcdctl = await tool("etcdctl");
    const ctl = (args: readonly string[]) =>
      mustExec(etcdctl, [...connectionFlags(deployment, 1), "--command-timeout=60s", ...args]);
    const timed = async (run: () => Promise<unknown>) => {
      const [startedMs, cpuBefore] = [performance.now(), cpuSecondsOf(deployment.cluster)];
      await run();
      const perSecond = (1000 * count) / (performance.now() - startedMs);
      return { perSecond, cpuMs: 1000 * (cpuSecondsOf(deployment.cluster) - cpuBefore) };
    };

    await ctl(["put", "key", "value"]);
    if ("args" in workload) {
      const args = [...workload.args.split(" "), `${workload.countFlag ?? "--total"}=${count}`, ...valueFlag];
      return timed(() => etcdBenchmark(deployment, args));
    }
    const fill = `--conns=10 --clients=200 put --key-size=${keyBytes} --key-space-size=100000000 --total=${count}`;
    await etcdBenchmark(deployment, [...fill.split(" "), ...valueFlag]);
    await sleep(flushMs);
    return timed(async () => {
      const { isKeysOnly } = workload;
      const { bytes } = await ctl(["get", "--prefix", "", "-w", "protobuf", `--keys-only=${isKeysOnly}`]);
      // A few random keys collide.
      const bytesMin = 0.99 * count * (keyBytes + (isKeysOnly ? 0 : valueBytes));
      if (bytes.length < bytesMin) throw new Error(`read ${bytes.length} bytes, expected ${bytesMin}`);
    });
  });
}
