/**
 * Runs the examples and docs/clients/javascript-tooling.md as written, in a project that has the packed
 * package installed.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { connect } from "../../../src/client/entry/client.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { launchChromium } from "../../e2e/browser/chromium.ts";
import { CodeBlocks, sessionOf } from "../../framework/document-session.ts";
import { exec, killOnExit, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";

const timeoutMs = 600_000;
const page = new CodeBlocks("examples/README.md");
/** Longer than the examples' TTL and than the client's timeout of 15 s. */
const longOutageMs = 22_000;

/** A process that runs until it is disposed of. */
export class Service implements Disposable, AsyncDisposable {
  /** Its standard output and standard error. */
  output = "";
  readonly #child: ChildProcess;

  constructor(command: string, args: readonly string[], cwd: string, env: object = {}) {
    this.#child = spawn(command, args, { cwd, env: { ...process.env, NO_COLOR: "1", ...env } });
    killOnExit(this.#child);
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream!.on("data", (chunk) => (this.output += chunk));
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get status(): number | null {
    return this.#child.exitCode;
  }

  /** Waits until the output matches, and returns the first group or else the match. */
  async prints(pattern: RegExp): Promise<string> {
    const isOver = () =>
      pattern.test(this.output) || (this.status !== null && this.#child.stdout!.readableEnded);
    await eventually("", isOver, { timeoutMs: 45_000 }).catch(() => {});
    assert.match(this.output, pattern);
    const [match, group] = pattern.exec(this.output)!;
    return group ?? match;
  }

  stop(signal: NodeJS.Signals = "SIGTERM"): void {
    this.#child.kill(signal);
  }

  /** Resolves when the process has ended. */
  async ended(): Promise<void> {
    await eventually("the process exits", () => this.status !== null || this.#child.signalCode !== null);
  }

  [Symbol.dispose](): void {
    this.#child.kill("SIGKILL");
  }

  /** For a process that must stop its own children. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.stop();
    await this.ended();
  }
}

export async function checkExamples(cwd: string, report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) => report.check(name, run, timeoutMs);
  const env = {
    ...process.env,
    PATH: `${dirname(await fetchBinary(node))}${delimiter}${process.env["PATH"]}`,
  };
  const shell = async (script: string) =>
    (await mustExec("bash", ["-ec", script], { cwd, env, timeoutMs })).stdout;

  await shell(page.take("dev --members 3").replace(/^npx etclite dev .*/m, ""));
  await check("the examples recover from outages that are longer than their TTL", () =>
    checkOutages(cwd, shell),
  );
  await check("the readings reach the hub in pages, and continue after a restart", () => checkReadings(cwd));
  await check("the examples compile under --strict, with no other package installed", async () => {
    const files = readdirSync(join(cwd, "examples"), { recursive: true, encoding: "utf8" })
      // service.ts and from-redis.ts check those that have dependencies.
      .filter((name) => name.endsWith(".ts") && !/^(service|from-redis)\//.test(name))
      .map((name) => join("examples", name));
    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const { status, stdout } = await exec(tsc, ["--strict", "--noEmit", ...files], { cwd, timeoutMs });
    assert.equal(status, 0, stdout);
  });
  await check("the library works with Vitest, Jest and esbuild", async () => {
    assert.match(
      await shell(sessionOf("docs/clients/javascript-tooling.md")),
      /^hello\nrevision 2\nrevision 3\n$/m,
    );
  });
  await check("the live page shares its counter between two tabs", () => checkLivePage(cwd));
}

/** Runs two copies of each example against `etclite dev`, connected to m1 as in examples/README.md. */
async function checkOutages(cwd: string, shell: (script: string) => Promise<string>): Promise<void> {
  const nodeBinary = await fetchBinary(node);
  const etclite = join(cwd, "node_modules", ".bin", "etclite");
  using dev = new Service(nodeBinary, [etclite, "dev", "--members=3", "--port=0"], cwd);
  const [m1, ...others] = (await dev.prints(/ETCDCTL_ENDPOINTS=(\S+)\s/)).split(",");
  const run = (script: string) =>
    shell(`export ETCDCTL_ENDPOINTS=${m1}\n${script.replace(/ dev .*/g, `$& --port=${new URL(m1!).port}`)}`);
  const [partition, restore] = page.take("dev partition").split(/^sleep .*/m);
  await using observer = await connect({ endpoints: others, timeoutMs, onRetry() {} });
  const { kv } = observer.namespace("examples/");
  using services = new DisposableStack();
  const start = (name: string) =>
    [1, 2].map(() =>
      services.use(new Service(nodeBinary, [`examples/${name}.ts`], cwd, { ETCDCTL_ENDPOINTS: m1 })),
    );
  const [readers, instances, workers] = [
    start("config-reload"),
    start("service-discovery"),
    start("leader-election"),
  ];
  const leaders = () => workers.filter(({ output }) => output.match(/leads|stops/g)?.at(-1) === "leads");
  const keys = async () => [await kv.count("services/"), await kv.count("scheduler/")].join();
  const hasRecovered = async (maxUsers: number, since: number): Promise<void> => {
    for (const reader of readers) await reader.prints(new RegExp(`serving up to ${maxUsers} users`));
    await eventually("new keys and a leader", async () => {
      const all = [...(await kv.list("services/")), ...(await kv.list("scheduler/"))];
      return (
        all.length === 4 && all.every(({ modRevision }) => modRevision > since) && leaders().length === 1
      );
    });
    for (const instance of instances) await instance.prints(/instances: \S+, \S+\n(?![\s\S]*instances)/);
  };
  await hasRecovered(10, 0);
  await kv.put("config", "{");
  for (const reader of readers) await reader.prints(/ignoring the update: SyntaxError/);

  // The cluster expires the leases, and compacts the events that the examples have missed.
  await run(partition!);
  await eventually("the leases expire", async () => (await keys()) === "0,0");
  assert.equal(leaders().length, 0);
  await kv.putJson("config", { maxUsers: 400 });
  const compacted = await kv.put("other", "");
  await kv.compact(compacted);
  await run(restore!);
  await hasRecovered(500, compacted);

  // The cluster is down, and comes back with the leases that the examples have given up.
  const revision = await kv.putJson("config", { maxUsers: 600 });
  for (const name of ["m1", "m2", "m3"]) await run(`npx etclite dev kill ${name}`);
  await delay(longOutageMs);
  await instances[0]!.prints(/keeps retrying/);
  assert.equal(leaders().length, 0);
  await run("npx etclite dev restore");
  await hasRecovered(600, revision);
}

export async function checkReadings(cwd: string): Promise<void> {
  const nodeBinary = await fetchBinary(node);
  await using device = await Etcd.start({ memory: true });
  await using hub = await Etcd.start({ memory: true });
  const { kv } = device.client;
  const env = { ETCDCTL_ENDPOINTS: device.endpoint };
  const start = () => new Service(nodeBinary, ["examples/send-readings.ts"], cwd, env);
  const hubHas = (count: number) =>
    eventually(`the hub has ${count} readings`, async () => (await hub.client.kv.count("one/")) === count);

  await kv.putJson("examples/hub", { endpoints: hub.endpoint, prefix: "one/" });
  for (let at = 0; at < 250; at++) await kv.put(`examples/readings/${1000 + at}`, String(at));
  {
    await using sender = start();
    await sender.prints(/sent 100 readings\nsent 100 readings\nsent 50 readings/);
    await hubHas(250);
  }

  // The new reading sorts before all that were sent.
  await kv.delete("examples/readings/1000");
  await kv.compact(await kv.put("examples/readings/0001", "late"));
  await using sender = start();
  await sender.prints(/^sent 1 readings/);
  await hubHas(251);
}

/** Vite is installed as a dependency of Vitest. */
async function checkLivePage(cwd: string): Promise<void> {
  using vite = new Service(join(cwd, "node_modules", ".bin", "vite"), ["examples/live-page"], cwd);
  const url = await vite.prints(/(http:\/\/\S+)\s/);
  const etcd = await Etcd.start({ memory: true });
  const browser = await launchChromium();
  try {
    const tabs = [await browser.newPage(), await browser.newPage()];
    for (const tab of tabs) await tab.goto(`${url}?endpoint=${etcd.endpoint}`);
    await Promise.all(tabs.map((tab) => tab.click("button")));
    for (const tab of tabs) await tab.waitForSelector("output:text-is('2')");
    assert.equal((await etcd.client.kv.get("examples/clicks"))?.value, "2");
  } finally {
    await browser.close();
    await etcd.close();
  }
}
