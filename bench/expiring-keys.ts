/**
 * Compares the keys that expire in an embedded store with those of Valkey, on Node:
 * `bun bench/expiring-keys.ts --valkey PATH`, after `npm run pack`. See DESIGN.md.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync } from "node:fs";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { killOnExit } from "../test/framework/exec.ts";
import { projectWith } from "../test/framework/npm-package.ts";
import { repository } from "../test/framework/paths.ts";
import { freePort } from "../test/framework/ports.ts";
import { Random } from "../test/framework/random.ts";
import { fetchBinary, node } from "../test/framework/runtimes.ts";
import { commonOptions, scratchDir } from "../test/framework/scratch.ts";
import { printTable } from "../test/framework/table.ts";
import { createLossStats, PowerDisk } from "../test/robustness/power/power-disk.ts";
import { sleep, threadCpuMs } from "./context.ts";
import type { Command, Reply, Request } from "./expiring-keys-worker.ts";
import { Results } from "./results.ts";

const { values: options } = parseArgs({
  options: {
    dir: commonOptions.dir,
    rounds: { type: "string", default: "3" },
    valkey: { type: "string", default: "valkey-server" },
  },
});

const subjects = ["etclite", "Valkey"] as const;
type Subject = (typeof subjects)[number];

const syncDelayMs = 10;
/** Requests in one measurement, of all processes together. */
const counts = { latency: 120, cpu: 2000 };
const warmUpMs = 3000;
const noneDue = Number.MAX_SAFE_INTEGER;

const scratch = scratchDir("bench-expiring-keys", options);
const project = await projectWith("iovalkey@0.4.0");
const nodeBinary = await fetchBinary(node);
const script = "bench/expiring-keys-worker.ts";
for (const file of [script, "examples/from-redis/sessions.ts", "examples/from-redis/rate-limiter.ts"]) {
  copyFileSync(join(repository, file), join(project, basename(file)));
}

function start(command: string, args: readonly string[]) {
  const child = spawn(command, args, { cwd: project, stdio: ["pipe", "pipe", "inherit"] });
  killOnExit(child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();

  async function readLine(): Promise<string> {
    const { value } = await lines.next();
    if (value === undefined) throw new Error(`${command} ${args.join(" ")} has exited`);
    return value;
  }
  return { child, readLine };
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill("SIGKILL")) await once(child, "exit");
}

/** The processes of one application. With etclite, the first is the holder. */
class Application implements AsyncDisposable {
  readonly #workers: ReturnType<typeof start>[] = [];
  #valkey: ChildProcess | undefined;

  static async start(subject: Subject, processCount: number, dataDir: string): Promise<Application> {
    const application = new Application();
    mkdirSync(dataDir);
    const address = subject === "Valkey" ? await application.#startValkey(dataDir) : dataDir;

    for (let at = 0; at < processCount; at++) {
      const worker = start(nodeBinary, [basename(script), subject, address, `${at}`]);
      application.#workers.push(worker);
      await worker.readLine();
    }
    return application;
  }

  /** Resolves with its port. */
  async #startValkey(dataDir: string): Promise<string> {
    const port = `${await freePort()}`;
    const durability = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""];
    const valkey = start(options.valkey, [
      "--bind",
      "127.0.0.1",
      "--port",
      port,
      "--dir",
      dataDir,
      ...durability,
    ]);
    this.#valkey = valkey.child;

    for (;;) {
      const line = await valkey.readLine();
      if (line.includes("Ready to accept connections")) return port;
    }
  }

  /** Sends a command to every process. The CPU time is the total, which includes Valkey's. */
  async send(command: Command): Promise<Reply> {
    const replies = await Promise.all(
      this.#workers.map(async ({ child, readLine }): Promise<Reply> => {
        child.stdin.write(`${JSON.stringify(command)}\n`);
        return JSON.parse(await readLine());
      }),
    );
    const valkeyMs = this.#valkey ? threadCpuMs({ pid: this.#valkey.pid! }) : 0;
    return {
      cpuMs: replies.reduce((sum, { cpuMs }) => sum + cpuMs, valkeyMs),
      latenciesMs: replies.flatMap(({ latenciesMs }) => latenciesMs),
    };
  }

  /** Makes `total` requests, each for a key that was written more than a second ago. */
  async measure(request: Request, total: number, dueEvery = noneDue): Promise<Reply> {
    const count = total / this.#workers.length;
    await this.send({ kind: "seed", count, dueEvery });
    await sleep(1100);

    const before = await this.send({ kind: "cpu" });
    const { latenciesMs } = await this.send({ kind: "run", request, count });
    const after = await this.send({ kind: "cpu" });
    return { cpuMs: after.cpuMs - before.cpuMs, latenciesMs };
  }

  /** Lets the runtime compile the code of a request. */
  async warmUp(request: Request, dueEvery: number): Promise<void> {
    await this.send({ kind: "seed", count: counts.cpu / this.#workers.length, dueEvery });
    await this.send({ kind: "repeat", request });
    await sleep(warmUpMs);
    await this.send({ kind: "stop" });
  }

  killHolder(): Promise<void> {
    return kill(this.#workers.shift()!.child);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child } of this.#workers.toReversed()) await kill(child);
    if (this.#valkey) await kill(this.#valkey);
  }
}

const results = new Results("Valkey");
const titles = new Set<string>();

function record(line: string, processCount: number, subject: Subject, value: number): void {
  const title = `${line}, ${processCount === 1 ? "1 process" : `${processCount} processes`}`;
  titles.add(title);
  results.add({ title, unit: "", digits: 1 }, subject, value);
}

async function measureLatencies(subject: Subject, processCount: number): Promise<void> {
  const dir = mkdtempSync(join(scratch, "slow-"));
  const disk = new PowerDisk({ dir, syncDelayMs, random: new Random(0), lossStats: createLossStats() });
  await disk.on();
  try {
    await using application = await Application.start(subject, processCount, join(dir, "data", "store"));
    for (const request of ["put", "expire"] as const) {
      const { latenciesMs } = await application.measure(request, counts.latency);
      if (Math.min(...latenciesMs) < syncDelayMs) throw new Error(`${subject} has responded before a sync`);

      const meanMs = latenciesMs.reduce((sum, ms) => sum + ms) / latenciesMs.length;
      record(`${request} with syncs of ${syncDelayMs} ms (ms)`, processCount, subject, meanMs);
    }
  } finally {
    await disk.off();
  }
}

async function measureCpu(subject: Subject, processCount: number): Promise<void> {
  const dataDir = join(mkdtempSync(join(scratch, "fast-")), "store");
  await using application = await Application.start(subject, processCount, dataDir);

  const lines = [
    ["a session's request, none due", "readSession", noneDue],
    ["a session's request, every tenth due", "readSession", 10],
    ["a rejected request", "limit", noneDue],
  ] as const;
  for (const [line, request, dueEvery] of lines) {
    await application.warmUp(request, dueEvery);
    const { cpuMs } = await application.measure(request, counts.cpu, dueEvery);
    record(`${line} (CPU µs)`, processCount, subject, (1000 * cpuMs) / counts.cpu);
  }
  if (processCount === 1 || subject === "Valkey") return;

  await application.send({ kind: "repeat", request: "expire" });
  await sleep(500);
  await application.killHolder();
  await sleep(500);
  const { latenciesMs } = await application.send({ kind: "stop" });
  record("longest call after the holder is killed (ms)", processCount, subject, Math.max(...latenciesMs));
}

for (let round = 0; round < Number(options.rounds); round++) {
  for (const processCount of [1, 4]) {
    for (const measure of [measureLatencies, measureCpu]) {
      for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
        await measure(subject, processCount);
      }
    }
  }
}

const rows = [...titles].map((title) => {
  const [own, valkey] = subjects.map((subject) => results.median(title, subject));
  const figures = [own, valkey].map((median) => median?.toFixed(1) ?? "-");
  return [title, ...figures, valkey ? (own! / valkey).toFixed(2) : "-"];
});
printTable([`medians of ${options.rounds} rounds`, "etclite", "Valkey", "to Valkey"], rows);
