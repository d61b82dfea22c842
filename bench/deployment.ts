/** Starts the servers for one application workload and runs `load application` against them. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../src/transport/testing/test-ca.ts";
import { Cluster } from "../test/framework/cluster/cluster.ts";
import { PeerNetwork } from "../test/framework/cluster/peer-network.ts";
import { exec } from "../test/framework/exec.ts";
import { buildGoBinary } from "../test/framework/tools.ts";
import type { Context, Shape, Subject } from "./context.ts";

/** The deployments, by the names that `--shapes` accepts. */
export const shapes = {
  cluster: { title: "three members with TLS", members: 3, tls: true },
  single: { title: "one member", members: 1, tls: false },
} as const satisfies Record<string, Shape>;

export interface Measurement {
  readonly operationsPerSecond: number;
  /** The CPU time of all members per operation. */
  readonly cpuMicros: number;
  readonly p99Ms: number;
  /** The largest peak RSS of a member, including the preloading of the data. */
  readonly peakRssMiB: number;
}

/** Large enough for the workloads that never compact. */
const quotaBytes = 8 * 1024 ** 3;
/** The time allowed for startup, preloading and verification. */
const overheadMsMax = 600_000;

/**
 * Measures a workload on new servers with empty data directories, which are deleted afterwards.
 * @throws Error with the tail of each server log if a request or the workload's verification fails.
 */
export async function measure(
  context: Context,
  subject: Subject,
  shape: Shape,
  workload: string,
): Promise<Measurement> {
  const { warmUpSeconds, seconds, valueScale, peerLatencyMs } = context.applications;
  const load = await buildGoBinary("bench/load");
  const dir = join(context.dir, subject.name);
  const tls = shape.tls ? await issueCertificate(context.dir) : undefined;
  const network = peerLatencyMs > 0 ? new PeerNetwork(peerLatencyMs) : undefined;
  const flags = [
    `--quota-backend-bytes=${quotaBytes}`,
    "--log-level=error",
    ...(tls?.serverFlags ?? []),
    ...context.applications.flags,
    ...(subject.name === "etclite" ? context.applications.etcliteFlags : []),
  ];
  const options = { binary: subject.binary, dir, size: shape.members, network, flags };
  const cluster = await Cluster.create({ ...options, tls: { clients: shape.tls, peers: shape.tls } });
  try {
    // The load generator waits until the members are ready.
    for (const member of cluster.members) await cluster.startMember(member);
    const servers = cluster.members.map(({ server }) => server!);
    const args = [
      ["application", "-workload", workload, "-warm-up", `${warmUpSeconds}s`, "-for", `${seconds}s`],
      ["-urls", cluster.urls.join()],
      ["-pids", servers.map(({ pid }) => pid).join()],
      ["-ca-file", tls?.caFile ?? "", "-key-scale", `${context.scale}`, "-value-scale", `${valueScale}`],
    ];
    const timeoutMs = (warmUpSeconds + seconds) * 1000 + overheadMsMax;
    const { status, stdout, stderr, timedOut } = await exec(load, args.flat(), { timeoutMs });
    if (status === 0) return JSON.parse(stdout) as Measurement;
    const logs = servers.map((server) => server.logTail(5)).join("\n");
    throw new Error(`${workload} failed on ${subject.name}: ${timedOut ? "timed out\n" : stderr}${logs}`);
  } finally {
    await cluster.close();
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Writes a CA and a P-256 certificate that all members use for clients and peers. */
async function issueCertificate(dir: string) {
  const ca = await TestCa.create();
  const { cert, key } = await ca.issue({ ips: ["127.0.0.1"] });
  const write = (name: string, pem: string) => {
    writeFileSync(join(dir, name), pem);
    return join(dir, name);
  };
  const caFile = write("ca.crt", ca.cert);
  const certFile = write("member.crt", cert);
  const keyFile = write("member.key", key);
  const serverFlags = [
    `--cert-file=${certFile}`,
    `--key-file=${keyFile}`,
    `--peer-cert-file=${certFile}`,
    `--peer-key-file=${keyFile}`,
    `--peer-trusted-ca-file=${caFile}`,
  ];
  return { caFile, serverFlags };
}
