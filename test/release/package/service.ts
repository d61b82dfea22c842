/**
 * Runs examples/service on each runtime and as an executable, in a project that has the packed package
 * installed.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { tarball } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { deno, fetchBinary, node } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { Service } from "./examples.ts";

const timeoutMs = 300_000;
const slowWait = { timeoutMs: 60_000 };
const config = { pages: ["shop"], reportIntervalMs: 100 };

/** One process of the example. */
class Instance extends Service {
  readonly name: string;
  url = "";

  constructor(name: string, [command = "", ...args]: readonly string[], cwd: string, env: object = {}) {
    super(command, args, cwd, { NAME: name, PORT: "0", ...env });
    this.name = name;
  }

  async ready(): Promise<void> {
    this.url = await this.prints(/serves (\S+)\s/);
  }

  async report(): Promise<{ visits?: number; by?: string }> {
    return (await (await fetch(`${this.url}/report`)).json()) as object;
  }

  async configure(body: object): Promise<number> {
    return (await fetch(`${this.url}/config`, { method: "PUT", body: JSON.stringify(body) })).status;
  }

  visit(): Promise<Response> {
    return fetch(`${this.url}/visits/shop`, { method: "POST" });
  }

  hasConfig(): Promise<void> {
    const current = async () => await (await fetch(`${this.url}/config`)).text();
    return eventually("the new configuration", async () => (await current()) === JSON.stringify(config));
  }
}

export async function checkService(report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) => report.check(`service: ${name}`, run, timeoutMs);
  const cwd = scratchDir("service");
  const app = join(cwd, "examples", "service", "app.ts");
  const elsewhere = scratchDir("service-executable");
  const commands = {
    node: [await fetchBinary(node), app],
    bun: [process.execPath, app],
    deno: [await fetchBinary(deno), "run", "-A", app],
    executable: [join(elsewhere, "service")],
  };

  await check("installs, has valid types, and compiles to an executable", async () => {
    const page = new CodeBlocks("examples/README.md");
    const shell = (script: string) => mustExec("bash", ["-ec", script], { cwd, timeoutMs });
    writeFileSync(join(cwd, "package.json"), '{ "type": "commonjs", "private": true }\n');
    await shell(`npm install --no-audit --no-fund ${tarball}`);
    await shell(page.take("npm install hono").replace(/^node .*/m, ""));

    mkdirSync(join(cwd, "node_modules", "@types"));
    symlinkSync(
      join(repository, "node_modules", "@types", "node"),
      join(cwd, "node_modules", "@types", "node"),
    );
    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const { status, stdout } = await exec(
      tsc,
      ["--strict", "--noEmit", "--skipLibCheck", "--types", "node", app],
      { cwd },
    );
    assert.equal(status, 0, stdout);

    await shell(page.take("bun build --compile").replace(/^bun/, process.execPath));
    copyFileSync(join(cwd, "service"), commands.executable[0]!);
    await shell("rm service");
  });

  for (const [name, command] of Object.entries(commands))
    await check(`one instance: ${name}`, () =>
      checkSingle(command, name === "executable" ? elsewhere : cwd, name),
    );
  await check("stops although one client is busy and another has stalled", () =>
    checkShutdown(commands.node, cwd),
  );
  await check("three instances on three runtimes lose no visit when the elected one is killed", () =>
    checkFailover([commands.node, commands.deno, commands.executable], cwd),
  );
}

async function checkSingle(command: readonly string[], cwd: string, name: string): Promise<void> {
  using first = new Instance(name, command, cwd);
  await first.ready();
  assert.equal((await first.visit()).status, 404);
  assert.equal(await first.configure({ reportIntervalMs: 1 }), 400);
  assert.equal(await first.configure({ pages: ["x".repeat(20_000)] }), 413);
  assert.equal(await first.configure(config), 200);
  await first.hasConfig();
  const visits = await Promise.all(Array.from({ length: 20 }, () => first.visit()));
  assert.deepEqual(new Set(visits.map(({ status }) => status)), new Set([204]));
  assert.equal((await fetch(`${first.url}/etcd/health`)).status, 404);
  first.stop();
  await eventually("the instance exits", () => first.status === 0);

  using second = new Instance(name, command, cwd, { ADMIN_PASSWORD: "secret" });
  await second.ready();
  await eventually("a report of all visits", async () => (await second.report()).visits === 20);

  const call = async (path: string, body: object, password = "secret") => {
    const headers = { Authorization: `Basic ${btoa(`admin:${password}`)}` };
    const request = { method: "POST", headers, body: JSON.stringify(body) };
    return (await fetch(`${second.url}/etcd/v3/${path}?keys=utf8`, request)).status;
  };
  assert.equal(await call("kv/range", { key: "config" }, "wrong"), 401);
  assert.equal(await call("kv/put", { key: "config", value: '{"pages": 1}' }), 200);
  await second.prints(/ignoring the stored configuration/);
  assert.equal((await second.visit()).status, 204);

  // Passwords are hashed in another worker thread.
  assert.equal(await call("auth/user/add", { name: "app", password: "secret" }), 200);
}

async function checkShutdown(command: readonly string[], cwd: string): Promise<void> {
  using instance = new Instance("stopping", command, cwd);
  await instance.ready();

  // The interim response proves that the service waits for the body.
  const startRequest = async () => {
    const socket = createConnection(Number(new URL(instance.url).port), "localhost").on("error", () => {});
    socket.write("PUT /config HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
    await once(socket, "data");
    return socket;
  };
  const busy = await startRequest();
  await startRequest();

  instance.stop();
  const isClosed = () =>
    instance.report().then(
      () => false,
      () => true,
    );
  await eventually("the port closes", isClosed);

  busy.write("{}");
  const [response] = await once(busy, "data");
  assert.match(String(response), /^HTTP\/1.1 200 .*^connection: close/ims);
  await eventually("the instance exits", () => instance.status === 0, slowWait);
}

async function checkFailover(commands: readonly (readonly string[])[], cwd: string): Promise<void> {
  const ports = [await freePort(), await freePort(), await freePort()];
  const peers = ports.map((port, at) => `m${at}=http://127.0.0.1:${port}`).join();
  using processes = new DisposableStack();
  const start = (at: number) => processes.use(new Instance(`m${at}`, commands[at]!, cwd, { PEERS: peers }));
  const instances = [0, 1, 2].map(start);
  for (const instance of instances) await instance.ready();
  await instances[0]!.configure(config);
  for (const instance of instances) await instance.hasConfig();
  await eventually("a report", async () => (await instances[0]!.report()).by !== undefined);

  const { by } = await instances[0]!.report();
  const victim = instances.find(({ name }) => name === by)!;
  const survivors = instances.filter((instance) => instance !== victim);
  const counts = { acknowledged: 0, unknown: 0, rejected: 0 };
  let isLoading = true;
  const load = survivors.map(async (instance) => {
    while (isLoading) {
      const response = await instance.visit();
      if (response.ok) counts.acknowledged++;
      else if (((await response.json()) as { mayBeApplied: boolean }).mayBeApplied) counts.unknown++;
      else counts.rejected++;
    }
  });
  const untilMoreVisits = () => {
    const target = counts.acknowledged + 50;
    return eventually("more visits", () => counts.acknowledged >= target, slowWait);
  };

  try {
    await untilMoreVisits();
    victim[Symbol.dispose]();
    const hasSuccessor = async () => ![undefined, by].includes((await survivors[0]!.report()).by);
    await eventually("another instance reports", hasSuccessor, slowWait);
    await untilMoreVisits();
  } finally {
    isLoading = false;
    await Promise.all(load);
  }

  const restarted = start(instances.indexOf(victim));
  await restarted.ready();
  const reported = async () => (await restarted.report()).visits ?? 0;
  await eventually(
    "every acknowledged visit is reported",
    async () => (await reported()) >= counts.acknowledged,
  );
  assert.ok((await reported()) <= counts.acknowledged + counts.unknown);
  console.log(`  ${JSON.stringify(counts)}`);
}
