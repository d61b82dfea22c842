/**
 * Compares the memory for equal work, within the limit of a small host. A closed loop would give the faster
 * server more work, and on a large host the runtime lets its heap grow further. It needs root.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";
import { tool } from "../test/framework/tools.ts";
import { compare, describeSettings } from "./comparison.ts";
import { type Context, type Subject, sleep } from "./context.ts";
import { connectionFlags, type Deployment, etcdBenchmark, shapes, withDeployment } from "./deployment.ts";
import { Limits } from "./limits.ts";

const MiB = 1024 * 1024;
const limitMiB = 1024;
const sampleIntervalMs = 20;

interface Workload {
  readonly requests: number;
  send(deployment: Deployment, requests: number): Promise<unknown>;
}

const benchmark = (args: string) => (deployment: Deployment, requests: number) =>
  etcdBenchmark(deployment, [...args.split(" "), `--total=${requests}`]);

/** curl repeats the request once for each number in the range. */
function putJson({ cluster, caFile }: Deployment, requests: number): Promise<unknown> {
  const body = JSON.stringify({ key: btoa("key"), value: btoa("v".repeat(256)) });
  const flags = ["--silent", "--show-error", "--fail", "--fail-early", "--noproxy", "*", "--http1.1"];
  const parallel = ["--parallel", "--parallel-max", "10"];
  const url = `${cluster.urls[0]}/v3/kv/put#[1-${requests}]`;
  return mustExec("curl", [...flags, ...parallel, "--cacert", caFile!, "--data", body, url], {
    timeoutMs: 600_000,
  });
}

const workloads: Readonly<Record<string, Workload>> = {
  "serial-put": {
    requests: 5_000,
    send: benchmark("--conns=1 --clients=1 put --key-space-size=100 --val-size=256"),
  },
  "json-put": { requests: 10_000, send: putJson },
  "bulk-load": {
    requests: 60_000,
    send: benchmark("--conns=10 --clients=200 put --key-size=40 --key-space-size=100000000 --val-size=256"),
  },
  "put-5kB": {
    requests: 10_000,
    send: benchmark("--conns=10 --clients=20 put --key-size=40 --key-space-size=2000 --val-size=5000"),
  },
};

export function footprint(context: Context): Promise<void> {
  const limit = `Each server gets the same requests, in a cgroup of ${limitMiB} MiB`;
  return compare(context, [
    {
      title: `Memory for equal work: ${shapes.cluster.title}`,
      settings: describeSettings(context, [limit, `Rounds: ${context.rounds}`]),
      workloads: Object.keys(workloads),
      columns: [
        { field: "rssMiB", title: "peak RSS", unit: "MiB" },
        { field: "anonymousMiB", title: "peak anonymous memory", unit: "MiB", goal: { ratioMax: 1 } },
      ],
      async measure(subject, name) {
        const limits = new Limits({ memoryBytes: limitMiB * MiB });
        const limited = within(limits, subject, context.dir);
        return measure(context, limited, workloads[name]!).finally(() => limits.remove());
      },
    },
  ]);
}

/** A server sizes its heap at its start, so it must be in the cgroup by then. */
function within(limits: Limits, subject: Subject, dir: string): Subject {
  const binary = join(dir, `${subject.name}-within-limits`);
  const lines = ["#!/bin/sh", "set -e", ...limits.joinCommands, `exec '${subject.binary}' "$@"`];

  mkdirSync(dir, { recursive: true });
  writeFileSync(binary, `${lines.join("\n")}\n`, { mode: 0o755 });
  return { ...subject, binary };
}

function measure(context: Context, subject: Subject, { requests, send }: Workload) {
  return withDeployment(context, subject, shapes.cluster, async (deployment) => {
    const servers = deployment.cluster.members.map(({ server }) => server!);
    const waitForCluster = [...connectionFlags(deployment), "--command-timeout=60s", "put", "key", "value"];
    await mustExec(await tool("etcdctl"), waitForCluster);

    let isSending = true;
    const sent = send(deployment, Math.ceil(requests * context.scale)).finally(() => (isSending = false));
    sent.catch(() => {});

    let anonymousBytes = 0;
    while (isSending) {
      anonymousBytes = Math.max(anonymousBytes, ...servers.map((server) => server.anonymousBytes()));
      await sleep(sampleIntervalMs);
    }
    await sent;

    const rssBytes = Math.max(...servers.map((server) => server.peakResidentBytes()));
    return { rssMiB: rssBytes / MiB, anonymousMiB: anonymousBytes / MiB };
  });
}
