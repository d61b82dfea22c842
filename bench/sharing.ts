/**
 * Compares a guest of an embedded store with its holder: `bun bench/sharing.ts [options]`, after
 * `npm run pack`. With `--against TARBALL`, it also compares a process that is alone with that package.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { killOnExit } from "../test/framework/exec.ts";
import { projectWith } from "../test/framework/npm-package.ts";
import { fetchBinary, node } from "../test/framework/runtimes.ts";
import { commonOptions, scratchDir } from "../test/framework/scratch.ts";

const { values: options } = parseArgs({
  options: {
    dir: commonOptions.dir,
    rounds: { type: "string", default: "9" },
    against: { type: "string" },
    node: { type: "string" },
  },
});

/** Prints the cost of its first put, and then one figure for each command on its standard input. */
const application = `
import { createInterface } from "node:readline";
const cpuMs = () => (process.cpuUsage().user + process.cpuUsage().system) / 1000;
const print = (figures) => console.log(JSON.stringify(figures));
const commands = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

let markMs = cpuMs();
const { Etcd } = await import(process.argv[2]);
const etcd = await Etcd.start({ dataDir: process.argv[3] });
const { kv } = etcd.client;
await kv.put("key", "1");
print({ cpuMs: cpuMs() - markMs, rssMiB: process.memoryUsage.rss() / 2 ** 20 });

async function perSecond(callers, call) {
  const run = async (durationMs) => {
    let count = 0;
    const endMs = performance.now() + durationMs;
    const caller = async () => {
      while (performance.now() < endMs) await call(count++);
    };
    await Promise.all(Array.from({ length: callers }, caller));
    return count / (durationMs / 1000);
  };
  await run(1000);
  return run(2000);
}

const value = "x".repeat(256);
const figures = {
  puts: () => perSecond(32, (count) => kv.put("key" + (count % 1000), value)),
  gets: () => perSecond(1, () => kv.get("key")),
  mark: () => (markMs = cpuMs()),
  put: () => kv.put("key", "1").then(() => cpuMs() - markMs),
};
for await (const command of commands) print(await figures[command]());
await etcd.close();
`;

const scratch = scratchDir("bench-sharing", options);
const project = await projectWith(...(options.against ? [`control@file:${resolve(options.against)}`] : []));
const nodeBinary = options.node ?? (await fetchBinary(node));
writeFileSync(join(project, "application.js"), application);

async function start(dataDir: string, packageName = "etclite") {
  const args = ["application.js", packageName, dataDir];
  const child = spawn(nodeBinary, args, { cwd: project, stdio: ["pipe", "pipe", "inherit"] });
  killOnExit(child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const read = async () => JSON.parse((await lines.next()).value!);

  const first: { cpuMs: number; rssMiB: number } = await read();
  return {
    ...first,
    measure(command: "puts" | "gets" | "mark" | "put"): Promise<number> {
      child.stdin.write(`${command}\n`);
      return read();
    },
    async close(): Promise<void> {
      child.stdin.end();
      await once(child, "exit");
    },
  };
}

/** By row: the measured figure and its control, for each round. */
const samples = new Map<string, [figure: number, control: number][]>();

function record(row: string, figure: number, control: number): void {
  samples.set(row, [...(samples.get(row) ?? []), [figure, control]]);
}

async function newStore(packageName?: string): Promise<string> {
  const dataDir = mkdtempSync(join(scratch, "store-"));
  const creator = await start(dataDir, packageName);
  await creator.close();
  return dataDir;
}

async function compareRoles(): Promise<void> {
  const dataDir = await newStore();
  const holder = await start(dataDir);
  const guest = await start(dataDir);
  record("a guest's CPU time to its first put (ms), against a holder's", guest.cpuMs, holder.cpuMs);
  record("a guest's RSS (MiB), against a holder's", guest.rssMiB, holder.rssMiB);

  await guest.measure("mark");
  await holder.close();
  record("a takeover's CPU time (ms), against a cold start", await guest.measure("put"), holder.cpuMs);

  // The former guest is the holder now. Its server warms up first, because both figures depend on it.
  const next = await start(dataDir);
  await guest.measure("puts");
  const [guestPuts, holderPuts] = [await next.measure("puts"), await guest.measure("puts")];
  record("a guest's puts/s with 32 callers, against the holder's", guestPuts, holderPuts);
  await next.close();
  await guest.close();
}

async function measureAlone(packageName: string) {
  const alone = await start(await newStore(packageName), packageName);
  const figures = {
    cpuMs: alone.cpuMs,
    gets: await alone.measure("gets"),
    puts: await alone.measure("puts"),
  };
  await alone.close();
  return figures;
}

async function comparePackages(): Promise<void> {
  const [own, control] = [await measureAlone("etclite"), await measureAlone("control")];
  record("alone: CPU time to the first put (ms), against the other package", own.cpuMs, control.cpuMs);
  record("alone: gets/s", own.gets, control.gets);
  record("alone: puts/s with 32 callers", own.puts, control.puts);
}

for (let round = 0; round < Number(options.rounds); round++) {
  await compareRoles();
  if (options.against) await comparePackages();
}

const median = (values: number[]): number => values.sort((a, b) => a - b)[values.length >> 1]!;

console.log(`| medians of ${options.rounds} rounds | figure | control | ratio |\n|---|--:|--:|--:|`);
for (const [row, pairs] of samples) {
  const figure = median(pairs.map(([own]) => own));
  const control = median(pairs.map(([, other]) => other));
  console.log(`| ${row} | ${figure.toFixed(0)} | ${control.toFixed(0)} | ${(figure / control).toFixed(2)} |`);
}
