/**
 * Compares what an established client observes while thousands of others connect: `bun bench/storm.ts
 * [options]`. With `--page`, it replaces its own section of docs/reference/benchmarks.md.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { issueCertificate } from "../test/framework/cluster/certificate.ts";
import { Cluster } from "../test/framework/cluster/cluster.ts";
import { mustExec } from "../test/framework/exec.ts";
import { commonOptions, scratchDir, serverBinary } from "../test/framework/scratch.ts";
import { buildGoBinary, tool } from "../test/framework/tools.ts";
import { compare } from "./comparison.ts";
import type { Subject } from "./context.ts";
import { describeBuild, describeHost, recordSection } from "./publish.ts";
import { Results } from "./results.ts";

const { values: options } = parseArgs({
  options: {
    server: commonOptions.server,
    dir: commonOptions.dir,
    etcd: { type: "string" },
    clients: { type: "string", default: "2000" },
    rounds: { type: "string", default: "3" },
    page: { type: "boolean", default: false },
  },
});

type Incident = "elections" | "lostLeases" | "failedPuts";
type Sample = Readonly<Record<"slowestPutMs" | "servedMs" | "cpuMs" | "peakRssMiB" | Incident, number>>;

/** Longer than the load generator's own timeout. */
const timeoutMs = 180_000;

const clients = `${Number(options.clients).toLocaleString("en")} clients`;
/** The period in which the clients arrive, by workload. The jitter of gRPC's backoff spreads real ones. */
const spreads: Readonly<Record<string, string>> = {
  [`${clients} at once`]: "0s",
  [`${clients} within 3 s`]: "3s",
};

const etclite: Subject = { name: "etclite", binary: serverBinary(options.server) };
const etcd: Subject = { name: "etcd", binary: resolve(options.etcd ?? (await tool("etcd"))) };
const subjects = [etcd, etclite];
const samples = new Map<Subject, Sample[]>(subjects.map((subject) => [subject, []]));

const scratch = scratchDir("bench-storm", options);
const load = await buildGoBinary("bench/load");
const { caFile, certFile, keyFile, serverFlags } = await issueCertificate(scratch);
const flags = ["--log-level=error", ...serverFlags, "--client-cert-auth", `--trusted-ca-file=${caFile}`];

async function measure(subject: Subject, workload: string): Promise<Sample> {
  const dir = mkdtempSync(join(scratch, "cluster-"));
  const tls = { clients: true, peers: true };
  const cluster = await Cluster.create({ binary: subject.binary, dir, size: 3, flags, tls });
  try {
    for (const member of cluster.members) await cluster.startMember(member);

    const args = [
      ["storm", "-clients", options.clients, "-spread", spreads[workload]!, "-urls", cluster.urls.join()],
      ["-pids", cluster.members.map(({ server }) => server!.pid).join()],
      ["-ca-file", caFile, "-cert-file", certFile, "-key-file", keyFile],
    ];
    const { stdout } = await mustExec(load, args.flat(), { timeoutMs });

    const sample: Sample = JSON.parse(stdout);
    samples.get(subject)!.push(sample);
    return sample;
  } finally {
    await cluster.close();
    rmSync(dir, { recursive: true });
  }
}

/** Formats each subject's sum over all rounds. */
function totals(incident: Incident): string {
  const sumOf = (rounds: Sample[]) => rounds.reduce((sum, sample) => sum + sample[incident], 0);
  return [...samples.values()].map(sumOf).join(" → ");
}

const { stdout: version } = await mustExec(etclite.binary, ["--version"]);
const results = new Results(etcd.name);
const rounds = Number(options.rounds);

await compare({ subjects, results, rounds }, [
  {
    title: "Clients that connect together: three members with mutual TLS",
    settings: `Rounds: ${rounds}.`,
    workloads: Object.keys(spreads),
    columns: [
      { field: "slowestPutMs", title: "slowest put", unit: "ms", hasSpread: true },
      { field: "servedMs", title: "time until all are served", unit: "ms", hasSpread: true },
      { field: "cpuMs", title: "CPU time", unit: "ms" },
      { field: "peakRssMiB", title: "peak RSS", unit: "MiB" },
    ],
    measure,
  },
]);

const section = `After a failover, all clients reconnect within seconds. Here they connect to the leader, and each renews a lease, resumes a
watch and reads a key. The slowest put is that of a client that was already connected. CPU time and RSS are the leader's.
etcd uses all cores for handshakes and etclite uses one, so etcd should do better on a larger host.

Command: \`npm run compile && bun bench/storm.ts\`.
Medians against etcd 3.7.5, ${describeHost()}. ${describeBuild(version)}

${results.markdown()}

Elections in all rounds: ${totals("elections")}. Lost leases of the established client: ${totals("lostLeases")}.
Its failed puts: ${totals("failedPuts")}.`;
console.log(`\n${section}`);
if (options.page) recordSection("Connection storm", section);
