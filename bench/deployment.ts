/** Starts the servers for one measurement, and runs load generators against them. */
import { mkdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { issueCertificate } from "../test/framework/cluster/certificate.ts";
import { Cluster } from "../test/framework/cluster/cluster.ts";
import { PeerNetwork } from "../test/framework/cluster/peer-network.ts";
import { exec, mustExec } from "../test/framework/exec.ts";
import { Random } from "../test/framework/random.ts";
import { buildGoBinary, tool } from "../test/framework/tools.ts";
import { createLossStats, PowerDisk } from "../test/robustness/power/power-disk.ts";
import { Card } from "./card.ts";
import { type Context, extraFlagsOf, type Shape, type Subject } from "./context.ts";

/** The deployments, by the names that `--shapes` accepts. */
export const shapes = {
  cluster: { title: "three members with TLS", members: 3, tls: true },
  plain: { title: "three members", members: 3, tls: false },
  single: { title: "one member", members: 1, tls: false },
} as const satisfies Record<string, Shape>;

export interface Measurement {
  readonly operationsPerSecond: number;
  /** The CPU time of all members per operation. */
  readonly cpuMicros: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The largest peak RSS of a member, including the preloading of the data. */
  readonly peakRssMiB: number;
  /** The throughput and the lowest latency of the background writers, or 0 if the workload has none. */
  readonly putsPerSecond: number;
  readonly fastestPutMs: number;
}

/** Large enough for the workloads that never compact. */
const quotaBytes = 8 * 1024 ** 3;
/** The time allowed for startup, preloading and verification. */
const overheadMsMax = 600_000;

export interface Deployment {
  readonly cluster: Cluster;
  /** The CA of the members' certificates, if they use TLS. */
  readonly caFile: string | undefined;
}

/**
 * Runs `body` against new servers with empty data directories, which are deleted afterwards. Servers without
 * TLS are healthy by then; with TLS, the load generator must wait for them.
 * @throws Error with the tail of each server log if `body` fails.
 */
export async function withDeployment<T>(
  context: Context,
  subject: Subject,
  shape: Shape,
  body: (deployment: Deployment) => Promise<T>,
): Promise<T> {
  const { peerLatencyMs } = context.applications;
  const dir = join(context.dir, subject.name);
  mkdirSync(dir, { recursive: true });
  const tls = shape.tls ? await issueCertificate(dir) : undefined;
  const network = peerLatencyMs > 0 ? new PeerNetwork(peerLatencyMs) : undefined;
  const flags = [
    `--quota-backend-bytes=${quotaBytes}`,
    "--log-level=error",
    ...(tls?.serverFlags ?? []),
    ...extraFlagsOf(context, subject),
  ];
  const options = {
    binary: subject.binary,
    dir,
    size: shape.members,
    network,
    flags,
    envFor: async () => subject.env ?? {},
  };
  const cluster = await Cluster.create({ ...options, tls: { clients: shape.tls, peers: shape.tls } });
  const disks = slowDisksFor(cluster, shape);
  try {
    for (const disk of disks) await disk.on();
    for (const member of cluster.members) await cluster.startMember(member);
    if (!shape.tls) await cluster.ready();
    return await body({ cluster, caFile: tls?.caFile });
  } catch (error) {
    const logs = cluster.members.map(({ server }) => server?.logTail(5)).join("\n");
    throw new Error(`${subject.name}, ${shape.title}: ${error}\n${logs}`);
  } finally {
    await cluster.close();
    for (const disk of disks) await disk.off();
    rmSync(dir, { recursive: true, force: true });
  }
}

/**
 * Uses the file system of the power suite, but never cuts its power. Unlike strace, it also works with Go
 * binaries.
 */
function slowDisksFor({ members }: Cluster, { syncDelayMs, card }: Shape): (PowerDisk | Card)[] {
  if (card !== undefined) return members.map(({ dataDir }) => new Card(dataDir, card));
  if (syncDelayMs === undefined) return [];
  const options = { syncDelayMs, random: new Random(0), lossStats: createLossStats() };
  return members.map(({ dataDir }) => new PowerDisk({ ...options, dir: dirname(dataDir) }));
}

/** Returns the CPU time of all members so far, in seconds. */
export const cpuSecondsOf = ({ members }: Cluster): number =>
  members.reduce((sum, { server }) => sum + server!.cpuSeconds(), 0);

/** Returns the flags with which etcd's tools connect to the first `count` members. */
export function connectionFlags({ cluster, caFile }: Deployment, count = cluster.members.length): string[] {
  const endpoints = cluster.urls.slice(0, count).map((url) => new URL(url).host);
  return [`--endpoints=${endpoints.join()}`, ...(caFile === undefined ? [] : [`--cacert=${caFile}`])];
}

/**
 * Runs etcd's `benchmark` tool against all members.
 * @throws Error if a request fails, which the tool's exit status does not show.
 */
export async function etcdBenchmark(deployment: Deployment, args: readonly string[]): Promise<void> {
  const all = [...connectionFlags(deployment), ...args];
  const { stdout } = await mustExec(await tool("etcd-benchmark"), all, { timeoutMs: overheadMsMax });
  const errorsAt = stdout.indexOf("Error distribution");
  if (errorsAt >= 0) throw new Error(`benchmark ${args.join(" ")}: ${stdout.slice(errorsAt)}`);
}

/**
 * Measures a workload of `load application` on new servers.
 * @throws Error if a request or the workload's verification fails.
 */
export async function measure(
  context: Context,
  subject: Subject,
  shape: Shape,
  workload: string,
): Promise<Measurement> {
  const { warmUpSeconds, seconds, valueScale } = context.applications;
  const load = await buildGoBinary("bench/load");
  return withDeployment(context, subject, shape, async ({ cluster, caFile }) => {
    const args = [
      ["application", "-workload", workload, "-warm-up", `${warmUpSeconds}s`, "-for", `${seconds}s`],
      ["-urls", cluster.urls.join()],
      ["-pids", cluster.members.map(({ server }) => server!.pid).join()],
      ["-ca-file", caFile ?? "", "-key-scale", `${context.scale}`, "-value-scale", `${valueScale}`],
    ];
    const timeoutMs = (warmUpSeconds + seconds) * 1000 + overheadMsMax;
    const { status, stdout, stderr, timedOut } = await exec(load, args.flat(), { timeoutMs });
    if (status !== 0) throw new Error(`${workload} failed: ${timedOut ? "timed out" : stderr}`);
    return JSON.parse(stdout) as Measurement;
  });
}
