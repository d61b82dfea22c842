/**
 * Compares the CPU time of the command line with etcdctl's: `bun bench/commands.ts [--only PATTERN]`, after
 * `npm run compile` and `npm run pack`. See DESIGN.md.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { connect } from "../src/client/entry/client.ts";
import { mustExec } from "../test/framework/exec.ts";
import { projectWith } from "../test/framework/npm-package.ts";
import { Random } from "../test/framework/random.ts";
import { commonOptions, scratchDir, serverBinary } from "../test/framework/scratch.ts";
import { cleanEnvironment, ServerProcess } from "../test/framework/server-process.ts";
import { tool } from "../test/framework/tools.ts";
import { type Comparison, compare } from "./comparison.ts";
import { type Subject, threadCpuMs } from "./context.ts";
import { Results } from "./results.ts";

const { values: options } = parseArgs({
  options: {
    server: commonOptions.server,
    dir: commonOptions.dir,
    keys: { type: "string", default: "50000" },
    rounds: { type: "string", default: "7" },
    only: { type: "string", default: "" },
  },
});

const keysPerLevel = 100;
const levels = Math.ceil(Number(options.keys) / keysPerLevel);
const oneLevel = "/text/0/";

/** A command line, and if etcdctl lacks it, the one that reads as much with etcdctl. */
const lines: Readonly<Record<string, string | readonly [string, string]>> = {
  get: "get /few",
  put: "put /written value",
  "get --prefix, one level": `get --prefix ${oneLevel}`,
  "get --prefix": "get --prefix /text/",
  "get -w json, one level": `get --prefix ${oneLevel} -w json`,
  "get -w json": "get --prefix /text/ -w json",
  "get -w fields, one level": `get --prefix ${oneLevel} -w fields`,
  "get -w fields": "get --prefix /text/ -w fields",
  "get -w fields, binary": "get --prefix /binary/ -w fields",
  "get --hex, binary": "get --prefix /binary/ --hex",
  "ls, one level": [`ls ${oneLevel}`, `get --prefix --keys-only ${oneLevel}`],
  "ls, branches": ["ls /text/", "get --prefix --keys-only /text/"],
  "ls --recursive": ["ls --recursive /text/", "get --prefix --keys-only /text/"],
  "history --limit 10": ["history /few --limit 10", "get /few"],
  "history, many versions": ["history /many", "get --prefix /text/ --limit 5000"],
};

async function fill({ url }: ServerProcess): Promise<void> {
  const client = await connect({ endpoints: [url] });
  const random = new Random(1);
  const putAll = async (count: number, keyOf: (at: number) => string, value: () => string | Uint8Array) => {
    let next = 0;
    const work = async () => {
      while (next < count) await client.kv.put(keyOf(next++), value());
    };
    await Promise.all(Array.from({ length: 64 }, work));
  };

  const text = () => Buffer.from(random.bytes(128)).toString("hex");
  await putAll(levels * keysPerLevel, (at) => `/text/${at % levels}/${at}`, text);
  await putAll(
    1000,
    (at) => `/binary/${at}`,
    () => random.bytes(5000),
  );
  await putAll(5000, () => "/many", text);
  await putAll(10, () => "/few", text);
  await client.close();
}

/** Runs a command, and returns its CPU time. */
async function cpuMsOf(command: readonly string[]): Promise<number> {
  const script = 'TIMEFORMAT="%3U %3S"; time "$@" >/dev/null';
  const env = { ...cleanEnvironment(), LC_ALL: "C" };
  const { stderr } = await mustExec("bash", ["-c", script, "bash", ...command], { env });
  const [, user, system] = /([\d.]+) ([\d.]+)\n$/.exec(stderr) ?? assert.fail(stderr);
  return 1000 * (Number(user) + Number(system));
}

const scratch = scratchDir("bench-commands", options);
const etcd: Subject = { name: "etcd", binary: await tool("etcd") };
const etclite: Subject = { name: "etclite", binary: serverBinary(options.server) };
const etcdctl = await tool("etcdctl");
const servers = new Map<Subject, ServerProcess>();

function comparisonOf(title: string, program: string): Comparison<"cpuMs"> {
  return {
    title,
    settings: `Keys: ${levels * keysPerLevel}. Rounds: ${options.rounds}.`,
    workloads: Object.keys(lines).filter((name) => new RegExp(options.only).test(name)),
    columns: [{ field: "cpuMs", title: "CPU time", unit: "ms", hasSpread: true }],
    async measure(subject, workload) {
      const [ours, theirs] = [lines[workload]!].flat();
      const command = subject === etcd ? [etcdctl] : [program, "ctl"];
      const words = (subject === etcd ? (theirs ?? ours!) : ours!).split(" ");
      const server = servers.get(subject)!;

      const beforeMs = threadCpuMs(server);
      const ownMs = await cpuMsOf([...command, `--endpoints=${server.url}`, ...words]);
      // Where the commands differ, so does the work that they leave to the server.
      return { cpuMs: ownMs + (theirs === undefined ? 0 : threadCpuMs(server) - beforeMs) };
    },
  };
}

const results = new Results(etcd.name);
try {
  for (const subject of [etcd, etclite]) {
    const dir = join(scratch, subject.name);
    const server = await ServerProcess.ready({ binary: subject.binary, dir, flags: ["--unsafe-no-fsync"] });
    servers.set(subject, server);
    await fill(server);
  }

  const packaged = join(await projectWith(), "node_modules", ".bin", "etclite");
  await compare({ subjects: [etcd, etclite], results, rounds: Number(options.rounds) }, [
    comparisonOf("The executable's ctl", etclite.binary),
    comparisonOf("The package's ctl, on Node", packaged),
  ]);
} finally {
  for (const server of servers.values()) await server.kill();
}
console.log(`\n${results.markdown()}`);
