/**
 * Compares the start of an embedded server with spawning etcd: `bun bench/library-start.ts [options]`, after
 * `npm run pack`. With `--page`, it replaces its own section of docs/reference/benchmarks.md.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { mustExec } from "../test/framework/exec.ts";
import { projectWith } from "../test/framework/npm-package.ts";
import { bun, deno, fetchBinary, node } from "../test/framework/runtimes.ts";
import { commonOptions, scratchDir } from "../test/framework/scratch.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { tool } from "../test/framework/tools.ts";
import { compare } from "./comparison.ts";
import { type Subject, threadCpuMs } from "./context.ts";
import { describeHost, recordSection } from "./publish.ts";
import { Results } from "./results.ts";
import { firstPut } from "./startup.ts";

const { values: options } = parseArgs({
  options: {
    dir: commonOptions.dir,
    rounds: { type: "string", default: "9" },
    page: { type: "boolean", default: false },
  },
});

type Sample = Readonly<Record<"elapsedMs" | "cpuMs", number>>;

/** Prints a `Sample`. The import is dynamic, so that the figures include it but not the runtime's start. */
const application = `
const [startMs, startCpu] = [performance.now(), process.cpuUsage()];
const { Etcd } = await import("etclite");
const etcd = await Etcd.start(JSON.parse(process.argv[2]));
await etcd.client.kv.put("key", "1");

const [endMs, endCpu] = [performance.now(), process.cpuUsage()];
const cpuMs = (endCpu.user + endCpu.system - startCpu.user - startCpu.system) / 1000;
console.log(JSON.stringify({ elapsedMs: endMs - startMs, cpuMs }));
await etcd.close();
`;

const scratch = scratchDir("bench-library-start", options);
const project = await projectWith();
const script = join(project, "application.js");
writeFileSync(script, application);

const runtimes = {
  [`Node ${node.version}`]: [await fetchBinary(node)],
  [`Bun ${bun.version}`]: [await fetchBinary(bun)],
  [`Deno ${deno.version}`]: [await fetchBinary(deno), "run", "-A"],
};
const variants = Object.entries(runtimes).flatMap(([runtime, command]) => [
  { name: `${runtime}, in memory`, command, isInMemory: true },
  { name: `${runtime}, on disk`, command, isInMemory: false },
]);
type Variant = (typeof variants)[number];

async function startEmbedded({ command, isInMemory }: Variant, dir: string): Promise<Sample> {
  const settings = isInMemory ? { memory: true } : { dataDir: join(dir, "data") };
  const args = [...command.slice(1), script, JSON.stringify(settings)];
  return JSON.parse((await mustExec(command[0]!, args, { cwd: project })).stdout);
}

async function spawnEtcd({ isInMemory }: Variant, dir: string, binary: string): Promise<Sample> {
  const server = await ServerProcess.start({ binary, dir, flags: isInMemory ? ["--unsafe-no-fsync"] : [] });
  try {
    await firstPut(server);
    return { elapsedMs: performance.now() - server.startedAt, cpuMs: threadCpuMs(server) };
  } finally {
    await server.kill();
  }
}

async function measure(subject: Subject, workload: string): Promise<Sample> {
  const variant = variants.find(({ name }) => name === workload)!;
  const dir = mkdtempSync(join(scratch, "start-"));
  const start = subject.name === "etcd" ? spawnEtcd : startEmbedded;
  const sample = await start(variant, dir, subject.binary);
  rmSync(dir, { recursive: true });
  return sample;
}

const etcd: Subject = { name: "etcd", binary: await tool("etcd") };
const etclite: Subject = { name: "etclite", binary: join(project, "node_modules", ".bin", "etclite") };
const results = new Results(etcd.name);
const rounds = Number(options.rounds);

await compare({ subjects: [etcd, etclite], results, rounds }, [
  {
    title: "Time to the first put",
    settings: `Rounds: ${rounds}.`,
    workloads: variants.map(({ name }) => name),
    columns: [
      { field: "elapsedMs", title: "time", unit: "ms", hasSpread: true },
      { field: "cpuMs", title: "CPU time", unit: "ms", hasSpread: true },
    ],
    measure,
  },
]);

const section = `A test file or a development server pays for the start each time it runs. For etclite, a new process imports the npm
package, starts a member and makes a put. The runtime's own start is not counted.

The alternative is to spawn etcd and make a put. etcd has no in-memory mode, so those rows give it \`--unsafe-no-fsync\`.
Its figures do not depend on the runtime, and omit loading a client. Most of its time is a random wait for its first
election, which a lower \`--election-timeout\` shortens.

Command: \`npm run pack && bun bench/library-start.ts\`.
Medians against etcd 3.7.5, ${describeHost()}.

${results.markdown()}`;
console.log(`\n${section}`);
if (options.page) recordSection("Start of the library", section);
