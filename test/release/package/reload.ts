/** Runs an application with an embedded server under development tools, and edits it meanwhile. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { projectWith, tarball } from "../../framework/npm-package.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { betterSqlite3, fetchBinary, fetchPackage, node } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { Service } from "./examples.ts";

const timeoutMs = 600_000;
const guide = new CodeBlocks("docs/clients/javascript-tooling.md");

/** A module whose `visit` records its version in the store, and reports how many are there. */
const counter = (version: string): string => `import { store } from "./store.mjs";
export async function visit() {
  const { kv } = (await store).client;
  await kv.put("${version}", "");
  return "${version} is version " + (await kv.count("", { prefix: true }));
}
`;

/** Uses the threads for SQLite and for passwords. */
const logins = `import { EtcdCluster } from "etclite";
import { connect } from "etclite/client";
const users = [{ name: "root", password: "right" }];
const cluster = await EtcdCluster.start({ members: 1, dataDir: "logins-" + process.pid, users, bcryptCost: 4 });
const results = [];
for (const password of ["wrong", "right", "wrong", "right"]) {
  const login = connect({ endpoints: cluster.endpoints, user: { name: "root", password } });
  results.push(await login.then((client) => client.close()).then(() => "granted", (error) => error.reason));
}
await cluster.close();
console.log(results.join());
`;
const expectedLogins = /^authFailed,granted,authFailed,granted$/m;

export function write(cwd: string, files: Record<string, string>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
}

/** Creates a project that follows the guide. */
async function createApp(...packages: string[]): Promise<string> {
  const cwd = await projectWith(...packages);
  write(cwd, {
    "store.mjs": guide.take("// store.mjs"),
    "counter.mjs": counter("a"),
    "main.mjs": 'import { visit } from "./counter.mjs";\nconsole.log(await visit());\n',
    "logins.mjs": logins,
  });
  return cwd;
}

/** Edits the application twice. Each version must find the writes of the earlier ones. */
async function editAndReload(cwd: string, shows: (text: string) => Promise<unknown>): Promise<void> {
  await shows("a is version 1");
  write(cwd, { "counter.mjs": counter("b") });
  await shows("b is version 2");
  write(cwd, { "counter.mjs": counter("c") });
  await shows("c is version 3");
}

async function serves(server: Service, url: string, text: string): Promise<void> {
  const read = () => fetch(url).then((response) => response.text());
  const isServed = async () => (await read().catch(() => "")) === text;
  await eventually(text, isServed, { timeoutMs: 120_000 }).catch(() => assert.fail(server.output));
}

/** The checks that need only the runtimes, and take seconds. */
export async function checkRuntimeFlags(report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) => report.check(`reload: ${name}`, run, timeoutMs);
  const nodeBinary = await fetchBinary(node);

  for (const [name, command, flag] of [
    ["node", nodeBinary, "--watch"],
    ["bun", process.execPath, "--hot"],
  ] as const) {
    await check(`${name} ${flag} keeps the data, and checks passwords`, async () => {
      const cwd = await createApp();
      await using app = new Service(command, [flag, "main.mjs"], cwd);
      await editAndReload(cwd, (text) => app.prints(new RegExp(text)));

      await using other = new Service(command, [flag, "logins.mjs"], cwd);
      await other.prints(expectedLogins);
    });
  }

  await check("no worker runs the modules of --import or NODE_OPTIONS", async () => {
    const cwd = await createApp();
    const preload =
      'require("node:fs").appendFileSync("threads", require("node:worker_threads").threadId + " ");';
    write(cwd, { "flag.cjs": preload, "variable.cjs": preload });
    const env = { ...process.env, NODE_OPTIONS: "--require=./variable.cjs" };
    const { stdout } = await mustExec(nodeBinary, ["--import=./flag.cjs", "logins.mjs"], { cwd, env });
    assert.match(stdout, expectedLogins);
    assert.equal(readFileSync(join(cwd, "threads"), "utf8"), "0 0 ");
  });

  await check("--permission allows a server in memory, but no data directory", async () => {
    const cwd = await createApp();
    const memory = 'import { Etcd } from "etclite";\nawait (await Etcd.start({ memory: true })).close();\n';
    write(cwd, { "memory.mjs": memory });
    const reads = [`--allow-fs-read=${cwd}`, `--allow-fs-read=${tmpdir()}`];
    await mustExec(nodeBinary, ["--permission", "--allow-net", ...reads, "memory.mjs"], { cwd });

    const all = ["--allow-fs-read=*", "--allow-fs-write=*", "--allow-worker", "--allow-net"];
    const { stderr } = await exec(nodeBinary, ["--permission", ...all, "main.mjs"], { cwd });
    assert.match(stderr, /sync API is disabled when Permission Model is enabled/);
  });

  await check("a Node without node:sqlite falls back to better-sqlite3", async () => {
    const cwd = await createApp();
    const env = { ...process.env, NODE_PATH: join(await fetchPackage(betterSqlite3), "node_modules") };
    const { stdout } = await mustExec(nodeBinary, ["--no-experimental-sqlite", "logins.mjs"], { cwd, env });
    assert.match(stdout, expectedLogins);
  });
}

/** The checks that install their tools. */
export async function checkDevelopmentTools(report: Report): Promise<void> {
  const nodeBinary = await fetchBinary(node);
  await report.check("reload: Vite", () => checkVite(nodeBinary), timeoutMs);
  await report.check("reload: Next.js, and its standalone build", () => checkNext(nodeBinary), timeoutMs);
  await report.check("reload: Yarn's Plug'n'Play", () => checkYarn(nodeBinary), timeoutMs);
}

async function checkVite(nodeBinary: string): Promise<void> {
  const cwd = await createApp("vite@8.4.6");
  const config = `const configureServer = (server) => {
  server.middlewares.use(async (_, response) => response.end(await (await server.ssrLoadModule("/counter.mjs")).visit()));
};
// Without this option, Vite's watcher drops a file's second change within 50 ms.
const watch = { awaitWriteFinish: { stabilityThreshold: 100 } };
export default { server: { watch }, plugins: [{ name: "app", configureServer }] };
`;
  write(cwd, { "vite.config.mjs": config });

  const port = await freePort();
  using vite = new Service(nodeBinary, ["node_modules/.bin/vite", "--host=127.0.0.1", `--port=${port}`], cwd);
  await editAndReload(cwd, (text) => {
    // Vite evaluates a module again only if it has changed.
    write(cwd, { "store.mjs": `${guide.take("// store.mjs")}// ${text}\n` });
    return serves(vite, `http://127.0.0.1:${port}`, text);
  });
}

async function checkNext(nodeBinary: string): Promise<void> {
  const cwd = await createApp("next@16.5.3", "react@19.3.1", "react-dom@19.3.1");
  const route =
    'import { visit } from "../../counter.mjs";\nexport const GET = async () => new Response(await visit());\n';
  write(cwd, {
    "next.config.mjs": guide.take("// next.config.mjs").replace("{", '{ output: "standalone",'),
    "app/first/route.js": route,
    "app/second/route.js": route,
  });

  const port = await freePort();
  const env = { ...process.env, NEXT_TELEMETRY_DISABLED: "1", HOSTNAME: "127.0.0.1", PORT: String(port) };
  const servesBoth = async (server: Service, text: string) => {
    for (const path of ["first", "second"]) await serves(server, `http://127.0.0.1:${port}/${path}`, text);
  };

  const next = "node_modules/.bin/next";
  {
    await using development = new Service(nodeBinary, [next, "dev"], cwd, env);
    await editAndReload(cwd, (text) => servesBoth(development, text));
  }

  // The standalone server changes its working directory, so it starts with an empty store.
  await mustExec(nodeBinary, [next, "build"], { cwd, env, timeoutMs });
  using production = new Service(nodeBinary, [".next/standalone/server.js"], cwd, env);
  await servesBoth(production, "c is version 1");
}

async function checkYarn(nodeBinary: string): Promise<void> {
  const yarn = await fetchBinary({ name: "@yarnpkg/cli-dist", version: "4.19.0", command: "yarn" });
  const cwd = scratchDir("yarn");
  write(cwd, { "package.json": "{}", "yarn.lock": "", "logins.mjs": logins });
  copyFileSync(tarball, join(cwd, "etclite.tgz"));

  const env = { ...process.env, YARN_ENABLE_TELEMETRY: "0", YARN_GLOBAL_FOLDER: join(cwd, "global") };
  const run = (...args: string[]) => mustExec(nodeBinary, [yarn, ...args], { cwd, env, timeoutMs });
  await run("add", "etclite@file:./etclite.tgz");
  assert.match((await run("node", "logins.mjs")).stdout, expectedLogins);
}
