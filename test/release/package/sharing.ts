/**
 * Several processes share an embedded store while they are started, closed, killed and stopped at random. All
 * append to one file, whose order of lines is the clock of the history.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { randomSeed } from "../../../src/lib/testing/random-seed.ts";
import { killOnExit, mustExec } from "../../framework/exec.ts";
import { projectWith } from "../../framework/npm-package.ts";
import { Random } from "../../framework/random.ts";
import type { Report } from "../../framework/report.ts";
import { deno, fetchBinary, node } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { write } from "./reload.ts";
import { checkHistory, type Line } from "./sharing-history.ts";

const processCount = 4;
const faultCount = 16;
const timeoutMs = 900_000;

/** No lease expires during a run, so only the end of its process can free a leadership. */
const application = `import { openSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { compare, Etcd, op } from "etclite";

const name = process.argv[2];
const history = openSync("history", "a");
const record = (type, fields) => writeSync(history, JSON.stringify({ type, name, ...fields }) + "\\n");
const fail = (error) => record("error", { text: error.stack });

const etcd = await Etcd.start({ dataDir: "app.etcd", signal: new AbortController().signal, onFatal: fail });
const { client } = etcd;
const { kv } = client;
const unlimited = { timeoutMs: Infinity };
let isRunning = true;

async function perform(key, { kind, value, expected }, caller) {
  // An update that ignores the old value has the effect of a put.
  if (kind === "put" && caller === 0) {
    await kv.update(key, () => value, unlimited);
    return { kind };
  }
  if (kind === "put") return { kind, revision: await kv.put(key, value, unlimited) };
  if (kind === "get") {
    const found = await kv.get(key, unlimited);
    return { kind, seen: found && { value: found.value, version: found.version } };
  }
  const condition = expected ? compare.value(key, "=", expected) : compare.version(key, "=", 0);
  const { succeeded } = await kv.txn().if(condition).then(op.put(key, value)).commit(unlimited);
  return { kind, succeeded };
}

async function call(caller) {
  let expected;
  for (let count = 0; isRunning; count++) {
    // A new key every second keeps the histories short enough to check.
    const key = "k/" + Math.floor(Date.now() / 1000);
    const operation = { kind: ["put", "get", "cas"][count % 3], value: [name, caller, count].join(), expected };
    record("begin", { caller, key, op: operation });
    try {
      const result = await perform(key, operation, caller);
      record("end", { caller, result });
      expected = result.seen?.value;
    } catch (error) {
      if (error.name === "OutcomeUnknownError") record("unknown", { caller });
      else fail(error);
    }
    await sleep(count % 20);
  }
}

async function watch() {
  for await (const { kv } of await client.watch("", { prefix: true, ...unlimited })) {
    record("event", { revision: kv.modRevision, key: kv.key, value: kv.value });
  }
}

async function lead(term) {
  record("elected");
  await term.lost;
  if (isRunning) fail(term.signal.reason);
  record("resigned");
}

const callers = Promise.all([0, 1, 2].map(call));
watch().catch((error) => isRunning && fail(error));
client.election("leader").lead(name, lead, { ttlSeconds: 3000 }).catch(fail);

process.stdin.resume().on("end", async () => {
  isRunning = false;
  await callers;
  await etcd.close();
});
`;

/** Records the entire history of the store, after the last process has ended. */
const audit = `import { appendFileSync } from "node:fs";
import { Etcd } from "etclite";

const etcd = await Etcd.start({ dataDir: "app.etcd" });
const last = await etcd.client.kv.put("end", "");
for await (const { kv } of await etcd.client.watch("", { prefix: true, startRevision: 2 })) {
  if (kv.modRevision === last) break;
  const line = { type: "event", name: "audit", revision: kv.modRevision, key: kv.key, value: kv.value };
  appendFileSync("history", JSON.stringify(line) + "\\n");
}
await etcd.close();
`;

/** Prints the size of each file of the package that a holder has loaded, and then the same for a guest. */
const loader = `import { statSync } from "node:fs";
import { registerHooks } from "node:module";
import { fork } from "node:child_process";

const sizes = [];
registerHooks({
  load(url, context, next) {
    if (url.startsWith("file:")) sizes.push(statSync(new URL(url)).size);
    return next(url, context);
  },
});
const { Etcd } = await import("etclite");
const etcd = await Etcd.start({ dataDir: "app.etcd" });
await etcd.client.kv.put("key", "value");
console.log(JSON.stringify(sizes));
if (!process.send) fork(import.meta.filename);
`;

async function checkLoadedFiles(): Promise<void> {
  const cwd = await projectWith();
  write(cwd, { "app.js": loader });
  const { stdout } = await mustExec(await fetchBinary(node), ["app.js"], { cwd });

  const [holder, guest] = stdout
    .trim()
    .split("\n")
    .map((line): number[] => JSON.parse(line));
  assert.ok(holder!.length <= 30, `a holder has loaded ${holder!.length} files`);
  assert.ok(!guest!.includes(Math.max(...holder!)), "a guest has loaded the server");
}

export async function checkSharing(report: Report): Promise<void> {
  await report.check(
    "sharing: a holder loads few files, and a guest not the server",
    checkLoadedFiles,
    timeoutMs,
  );

  const runtimes = {
    Node: [await fetchBinary(node)],
    Bun: [process.execPath],
    Deno: [await fetchBinary(deno), "run", "-A"],
  };
  const variants = [
    ...Object.entries(runtimes).map(([name, command]) => [name, [command]] as const),
    ["mixed runtimes", Object.values(runtimes)] as const,
  ];

  for (const [name, commands] of variants) {
    const seed = randomSeed();
    const run = async () => {
      const project = await projectWith();
      const setups = commands.map((command) => ({ command, project }));
      await shareUnderFaults(setups, seed);
    };
    await report.check(`sharing: random faults on ${name} (SEED=${seed})`, run, timeoutMs);
  }
}

/** One kind of process. */
interface Setup {
  /** The runtime and its options. */
  readonly command: readonly string[];
  /** The directory of a project that has some version of the package installed. */
  readonly project: string;
}

/** Runs processes of all `setups` on one new store. Rejects if their history breaks a guarantee. */
export const shareUnderFaults = (setups: readonly Setup[], seed: number): Promise<void> =>
  new Run(setups, seed).complete();

interface Worker {
  readonly name: string;
  readonly child: ChildProcess;
  readonly exited: Promise<unknown[]>;
}

class Run {
  readonly #setups: readonly Setup[];
  readonly #random: Random;
  readonly #workers: Worker[] = [];
  /** Closes and pauses overlap with the next faults. */
  readonly #unfinished: Promise<unknown>[] = [];
  readonly #cwd = scratchDir("sharing");
  #startCount = 0;

  constructor(setups: readonly Setup[], seed: number) {
    this.#setups = setups;
    this.#random = new Random(seed);
  }

  async complete(): Promise<void> {
    for (const { project } of this.#setups) write(project, { "app.js": application, "audit.js": audit });
    write(this.#cwd, { history: "" });

    try {
      await this.#takeOverInTurn();

      for (let count = 0; count < faultCount; count++) {
        while (this.#workers.length < processCount) this.#start(this.#random.pick(this.#setups));
        // A third of the faults hit a start or a takeover.
        if (this.#random.chance(2 / 3)) await this.#untilAllServed();
        await sleep(this.#random.below(500));
        await this.#injectFault();
      }

      await this.#untilAllServed();
      await this.#untilLeader();
      for (const worker of [...this.#workers]) this.#close(worker);
      await Promise.all(this.#unfinished);
    } finally {
      for (const { child } of this.#workers) child.kill("SIGKILL");
    }

    const { command, project } = this.#setups[0]!;
    const [runtime, ...args] = command;
    await mustExec(runtime!, [...args, join(project, "audit.js")], { cwd: this.#cwd });
    console.log(`  ${checkHistory(this.#read())}`);
  }

  /** Each setup is a guest of the one before it, and takes over after its close and after its kill. */
  async #takeOverInTurn(): Promise<void> {
    this.#start(this.#setups.at(-1)!);
    await this.#untilAllServed();

    for (const ending of ["close", "kill"]) {
      for (const setup of this.#setups) {
        const holder = this.#workers[0]!;
        this.#start(setup);
        await this.#untilAllServed();

        if (ending === "close") this.#close(holder);
        else await this.#kill(holder);
        await this.#until("the guest takes over", () => this.#holder() !== undefined);
        await this.#untilAllServed();
      }
    }
  }

  #start({ command, project }: Setup): void {
    const name = `p${this.#startCount++}`;
    const [runtime, ...args] = command;
    const child = spawn(runtime!, [...args, join(project, "app.js"), name], {
      cwd: this.#cwd,
      stdio: ["pipe", "ignore", "inherit"],
    });
    killOnExit(child);
    this.#workers.push({ name, child, exited: once(child, "exit") });
  }

  async #injectFault(): Promise<void> {
    const random = this.#random;
    const other = random.pick(this.#workers);
    const worker = random.chance(2 / 3) ? (this.#holder() ?? other) : other;

    const fault = random.pick(["close", "kill", "stop"]);
    if (fault === "close") this.#close(worker);
    else if (fault === "kill") await this.#kill(worker);
    else this.#pause(worker, random.below(3000));
  }

  #close(worker: Worker): void {
    this.#workers.splice(this.#workers.indexOf(worker), 1);
    worker.child.stdin!.end();

    const exited = worker.exited.then(([status]) => {
      if (status !== 0) this.#record({ type: "error", name: worker.name, text: `exit status ${status}` });
    });
    this.#unfinished.push(exited);
  }

  async #kill(worker: Worker): Promise<void> {
    const { name, child, exited } = worker;
    this.#workers.splice(this.#workers.indexOf(worker), 1);

    this.#record({ type: "killing", name });
    child.kill("SIGKILL");
    await exited;
    this.#record({ type: "killed", name });
  }

  #pause({ child }: Worker, durationMs: number): void {
    child.kill("SIGSTOP");
    this.#unfinished.push(sleep(durationMs).then(() => child.kill("SIGCONT")));
  }

  #holder(): Worker | undefined {
    const file = join(this.#cwd, "app.etcd", "processes", "lock.pid");
    const pid = existsSync(file) ? Number(readFileSync(file, "utf8")) : undefined;
    return this.#workers.find(({ child }) => child.pid === pid);
  }

  /** Waits until every process has completed a further call. */
  async #untilAllServed(): Promise<void> {
    const since = this.#read().length;
    await this.#until("every process is served", (lines) => {
      const served = lines.slice(since).filter(({ type }) => type === "end");
      return this.#workers.every((worker) => served.some(({ name }) => name === worker.name));
    });
  }

  async #untilLeader(): Promise<void> {
    await this.#until("a running process leads", (lines) => {
      const leader = lines.findLast(({ type }) => type === "elected");
      return this.#workers.some(({ name }) => name === leader?.name);
    });
  }

  async #until(what: string, condition: (lines: readonly Line[]) => boolean): Promise<void> {
    const check = () => {
      const lines = this.#read();
      assert.deepEqual(
        lines.filter(({ type }) => type === "error"),
        [],
      );
      return condition(lines);
    };
    await eventually(what, check, { timeoutMs: 120_000, intervalMs: 250 });
  }

  #record(line: Line): void {
    appendFileSync(join(this.#cwd, "history"), `${JSON.stringify(line)}\n`);
  }

  /** The last line may be incomplete. */
  #read(): Line[] {
    const lines = readFileSync(join(this.#cwd, "history"), "utf8").split("\n");
    return lines.slice(0, -1).map((line) => JSON.parse(line));
  }
}
