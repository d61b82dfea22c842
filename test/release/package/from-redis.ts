/** Runs docs/clients/from-redis.md, and its recipes on each runtime while workers are killed or replaced. */
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { Etcd } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { projectWith } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { deno, fetchBinary, node } from "../../framework/runtimes.ts";
import { Service } from "./examples.ts";
import { contractsSample } from "./from-redis-contracts.ts";

const timeoutMs = 300_000;
const slowWait = { timeoutMs: 120_000 };
const workerCount = 4;
const roundCount = 8;
/** The limit of examples/from-redis/app.ts, per user and second. */
const requestsMax = 3;
/** Together they order more reports than the workers complete, so a kill usually interrupts one. */
const users = ["ada", "bob", "cy", "di", "eve", "flo", "gus", "hal"];

export async function checkFromRedis(report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) =>
    report.check(`from Redis: ${name}`, run, timeoutMs);
  const nodeBinary = await fetchBinary(node);
  const commands = {
    Node: [nodeBinary],
    Bun: [process.execPath],
    Deno: [await fetchBinary(deno), "run", "-A"],
  };
  let cwd = "";

  await check("the guide's session prints its output, and the recipes have valid types", async () => {
    cwd = await projectWith("@types/express@5", "@types/express-session@1");
    const page = new CodeBlocks("docs/clients/from-redis.md");
    const script = page
      .take("npm install", "kill -9")
      .replaceAll("3001", String(await freePort()))
      .replaceAll("3002", String(await freePort()));
    const env = { ...process.env, PATH: `${dirname(nodeBinary)}${delimiter}${process.env["PATH"]}` };
    const session = await mustExec("bash", ["-ec", `${script}wait $second`], { cwd, env, timeoutMs });
    assert.ok(session.stdout.endsWith(page.take("a report for")), session.stdout);

    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const flags = "--strict --noEmit --skipLibCheck --allowImportingTsExtensions --types node";
    const { status, stdout } = await exec(tsc, [...flags.split(" "), "from-redis/app.ts"], {
      cwd,
      timeoutMs,
    });
    assert.equal(status, 0, stdout);
  });

  for (const [name, [binary, ...flags]] of Object.entries(commands)) {
    await check(`each recipe keeps its contract on ${name}`, async () => {
      writeFileSync(join(cwd, "contracts.js"), contractsSample);
      const { stdout, stderr } = await exec(binary!, [...flags, "contracts.js"], { cwd, timeoutMs });
      assert.equal(stdout, "ok\n", stderr);
    });
    await check(`killed workers lose nothing on ${name}`, () => checkKills(binary!, flags, cwd));
    await check(`deployments interrupt nothing on ${name}`, () => checkDeployments(binary!, flags, cwd));
  }
}

/** One process of the example. */
class Worker extends Service {
  /** Set once it serves. */
  url: string | undefined;

  async ready(): Promise<void> {
    this.url = await this.prints(/serves (\S+)\s/);
  }
}

/** A request for a report. The windows are those in which it was sent and completed. */
interface Order {
  readonly user: string;
  readonly firstWindow: number;
  readonly lastWindow: number;
  /** Undefined if the worker was killed. */
  readonly status: number | undefined;
  /** The report's ID, with status 202. */
  readonly text: string | undefined;
}

/** The clients of the application. They send each request to the next worker that serves. */
class Load {
  readonly orders: Order[] = [];
  /** The cookies of the sessions whose logout was acknowledged. */
  readonly loggedOut: string[] = [];
  isRunning = true;
  readonly #workers: readonly Worker[];
  #requestCount = 0;

  constructor(workers: readonly Worker[]) {
    this.#workers = workers;
  }

  /** Resolves with undefined if the connection fails. */
  async post(path: string, cookie = "") {
    const urls = this.#workers.flatMap(({ url }) => url ?? []);
    const url = urls[this.#requestCount++ % urls.length];
    try {
      const response = await fetch(`${url}${path}`, { method: "POST", headers: { cookie } });
      const [newCookie] = response.headers.get("set-cookie")?.split(";") ?? [];
      return { status: response.status, text: await response.text(), cookie: newCookie };
    } catch {
      return undefined;
    }
  }

  async orderReports(user: string, cookie: string): Promise<void> {
    const window = () => Math.floor(Date.now() / 1000);
    while (this.isRunning) {
      const firstWindow = window();
      const { status, text } = (await this.post("/reports", cookie)) ?? {};
      this.orders.push({ user, firstWindow, lastWindow: window(), status, text });
    }
  }

  async logInAndOut(): Promise<void> {
    while (this.isRunning) {
      const { cookie } = (await this.post("/login/visitor")) ?? {};
      if (cookie === undefined) continue;

      const logout = await this.post("/logout", cookie);
      if (logout?.status === 204) this.loggedOut.push(cookie);
    }
  }

  get reportCount(): number {
    return this.orders.filter(({ status }) => status === 202).length;
  }
}

type EndWorker = (worker: Worker, url: string) => Promise<void> | void;

async function checkKills(binary: string, flags: readonly string[], cwd: string): Promise<void> {
  const output = await replaceWorkers(binary, flags, cwd, (worker) => worker[Symbol.dispose]());
  assert.match(output, /^attempt 2 /m, "no kill has interrupted a job");
}

async function checkDeployments(binary: string, flags: readonly string[], cwd: string): Promise<void> {
  let stopCount = 0;
  const output = await replaceWorkers(binary, flags, cwd, async (worker, url) => {
    // Like a proxy, these keep their connections busy for as long as the worker accepts requests.
    const logIn = async () => (await fetch(`${url}/login/proxy`, { method: "POST" })).text();
    const keepBusy = async () => {
      for (;;) await logIn();
    };
    const connections = Promise.allSettled(Array.from({ length: 4 }, keepBusy));
    await logIn();

    // pm2 sends SIGINT.
    stopCount++;
    worker.stop(stopCount <= roundCount / 2 ? "SIGTERM" : "SIGINT");
    await worker.ended();
    await connections;
    assert.equal(worker.status, 0, worker.output);
  });
  const started = output.match(/^attempt .*/gm)!;
  assert.equal(
    new Set(started.map((line) => line.split(" ").at(-1))).size,
    started.length,
    "a job ran twice",
  );
  assert.doesNotMatch(output, /error|starts again/i);
}

/** Replaces holders and guests under load, and checks the recipes. Resolves with all workers' output. */
async function replaceWorkers(
  binary: string,
  flags: readonly string[],
  cwd: string,
  end: EndWorker,
): Promise<string> {
  const dataDir = join(cwd, "app.etcd");
  rmSync(dataDir, { recursive: true, force: true });

  using processes = new DisposableStack();
  const env = { PORT: "0", SESSION_SECRET: "secret" };
  const start = () => processes.use(new Worker(binary, [...flags, "from-redis/app.ts"], cwd, env));
  const workers = Array.from({ length: workerCount }, start);
  for (const worker of workers) await worker.ready();

  const load = new Load(workers);
  const cookies = await Promise.all(users.map(async (user) => (await load.post(`/login/${user}`))!.cookie!));
  const clients = [load.logInAndOut(), ...users.map((user, at) => load.orderReports(user, cookies[at]!))];
  try {
    for (let round = 0; round < roundCount; round++) {
      const target = load.reportCount + 30;
      await eventually("more reports", () => load.reportCount >= target, slowWait);

      const endsHolder = round % 2 === 0;
      const holderPid = holderPidOf(dataDir);
      const victim = workers.find(({ url, pid }) => url && (pid === holderPid) === endsHolder)!;
      const url = victim.url!;
      victim.url = undefined;
      await end(victim, url);

      workers.push(start());
      await workers.at(-1)!.ready();
    }
  } finally {
    load.isRunning = false;
    await Promise.all(clients);
  }

  assert.ok(load.loggedOut.length > 0);
  for (const cookie of load.loggedOut) assert.equal((await load.post("/reports", cookie))?.status, 401);
  checkLimits(load.orders);
  await checkReports(dataDir, load.orders);

  const output = workers.map((worker) => worker.output).join("");
  const repeatedCount = output.match(/^attempt 2 /gm)?.length ?? 0;
  const counts = { requests: load.orders.length, reports: load.reportCount, repeatedCount };
  console.log(`  ${JSON.stringify({ ...counts, logouts: load.loggedOut.length })}`);
  return output;
}

/** The record has the tag of the holder's owner: `NAMESPACE-PID-RANDOM`. */
function holderPidOf(dataDir: string): number {
  const { owner } = JSON.parse(readFileSync(join(dataDir, "processes", "holder"), "utf8"));
  return Number(owner.split("-")[1]);
}

/** No session is lost, no window allows too many requests, and none rejects one before it is used up. */
function checkLimits(orders: readonly Order[]): void {
  for (const { status, text } of orders)
    assert.ok([202, 429, undefined].includes(status), `${status} ${text}`);

  const inOneWindow = orders.filter(({ firstWindow, lastWindow }) => firstWindow === lastWindow);
  const counted = orders.filter(({ status }) => status !== 429);
  for (const [name, group] of Map.groupBy(inOneWindow, ({ user, firstWindow }) => `${user} ${firstWindow}`)) {
    assert.ok(group.filter(({ status }) => status === 202).length <= requestsMax, `too many for ${name}`);
    if (!group.some(({ status }) => status === 429)) continue;

    const { user, firstWindow: window } = group[0]!;
    const overlaps = (order: Order) => order.firstWindow <= window && window <= order.lastWindow;
    const possible = counted.filter((order) => order.user === user && overlaps(order));
    assert.ok(possible.length >= requestsMax, `too few for ${name}`);
  }
}

/** Each acknowledged job is completed, and no result is written twice. */
async function checkReports(dataDir: string, orders: readonly Order[]): Promise<void> {
  await using etcd = await Etcd.start({ dataDir });
  const { kv } = etcd.client;
  await eventually("an empty queue", async () => (await kv.count("reports/")) === 0, slowWait);

  const versions = new Map((await kv.list("results/")).map(({ key, version }) => [key, version]));
  assert.deepEqual(new Set(versions.values()), new Set([1]));
  for (const { user, status, text } of orders) {
    if (status === 202) assert.ok(versions.has(`results/${user}/${text}`), `report ${text} is lost`);
  }
}
