/**
 * `npm run suite -- git-install`: an application installs etclite from a Git URL, and from the tarball of
 * plain `npm pack`. Each installation from Git is repeated from its lock file, as CI and Dockerfiles do. The
 * repository is a copy of this one, with its uncommitted changes.
 */
import assert from "node:assert/strict";
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { basename, delimiter, join } from "node:path";
import { parseArgs } from "node:util";
import { commitCopy } from "../../framework/copy-repository.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { projectOf } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import { Report } from "../../framework/report.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";

const timeoutMs = 20 * 60_000;

const { values: options } = parseArgs({
  options: { only: { type: "string", default: "" }, help: { type: "boolean", short: "h", default: false } },
});
if (options.help) {
  console.log(`usage: npm run suite -- git-install [--only PATTERN]
  --only PATTERN   run the checks whose names match, such as "pnpm|Yarn"`);
  process.exit(0);
}

const source = join(scratchDir("git-install"), "etclite");
await commitCopy(source);
const commit = (await mustExec("git", ["rev-parse", "HEAD"], { cwd: source })).stdout.trim();
const url = `git+file://${source}`;

// `npm run` exports its settings, and puts this clone's tools on PATH, which would hide a missing one.
const inherited = Object.entries(cleanEnvironment()).filter(([name]) => !/^(npm_|NODE$)/.test(name));
const paths = process.env["PATH"]!.split(delimiter).filter((path) => !path.startsWith(repository));
const env = { ...Object.fromEntries(inherited), PATH: paths.join(delimiter) };

const librarySample = `
import { Etcd } from "etclite";
const etcd = await Etcd.start({ dataDir: "app.etcd" });
await etcd.client.kv.put("state", "works");
console.log((await etcd.client.kv.get("state")).value);
await etcd.close();
`;

function newApplication(): string {
  const cwd = scratchDir("application");
  writeFileSync(join(cwd, "package.json"), '{ "name": "app", "type": "module", "private": true }\n');
  writeFileSync(join(cwd, "use.js"), librarySample);
  return cwd;
}

const run = async (cwd: string, command: string, ...args: string[]): Promise<string> =>
  (await mustExec(command, args, { cwd, env, timeoutMs })).stdout;

const commandIn = (project: string, name: string): string => join(project, "node_modules", ".bin", name);

async function assertWorks(cwd: string): Promise<void> {
  const etclite = commandIn(cwd, "etclite");
  assert.equal(await run(cwd, "node", "use.js"), "works\n");
  assert.equal(await run(cwd, etclite, "run", "--", etclite, "ctl", "put", "key", "value"), "OK\n");

  const packages = readdirSync(join(cwd, "node_modules")).filter((name) => !name.startsWith("."));
  assert.deepEqual(packages, ["etclite"]);
}

/** Copies what the application's repository would have: neither node_modules nor its data. */
function checkoutOf(cwd: string): string {
  const checkout = scratchDir("checkout");
  const filter = (path: string) => !["node_modules", "app.etcd"].includes(basename(path));
  cpSync(cwd, checkout, { recursive: true, filter });
  return checkout;
}

/** The package manager's own cache would have the package that the first installation has built. */
const emptyCache = (): string => scratchDir("cache");

async function installWithNpm(cwd: string, npm: string): Promise<void> {
  writeFileSync(join(cwd, ".npmrc"), "allow-git=root\n");
  await run(cwd, npm, "install", url);
  await assertWorks(cwd);

  const checkout = checkoutOf(cwd);
  await run(checkout, "env", "NODE_ENV=production", npm, "ci", `--cache=${emptyCache()}`);
  await assertWorks(checkout);
}

const report = new Report({ filter: new RegExp(options.only) });
const check = (name: string, body: (cwd: string) => Promise<void>): Promise<void> =>
  report.check(name, () => body(newApplication()), timeoutMs);

await check("npm installs the Git URL, also from the lock file", (cwd) => installWithNpm(cwd, "npm"));

await check("version 12 of npm installs the Git URL, also from the lock file", async (cwd) => {
  await installWithNpm(cwd, commandIn(await projectOf("npm@12.2.3"), "npm"));
});

await check("npm pack in a fresh clone writes the package, also for production", async (cwd) => {
  const clone = join(scratchDir("clone"), "etclite");
  await run(cwd, "git", "clone", "--quiet", source, clone);
  const name = await run(clone, "env", "NODE_ENV=production", "npm", "pack", "--silent");
  assert.equal(await run(clone, "git", "status", "--porcelain"), "");

  await run(cwd, "npm", "install", "--offline", join(clone, name.trim()));
  await assertWorks(cwd);
});

await check("pnpm installs the Git URL, also from the lock file", async (cwd) => {
  const pnpm = commandIn(await projectOf("pnpm@12.31.0"), "pnpm");
  writeFileSync(join(cwd, "pnpm-workspace.yaml"), `allowBuilds:\n  "etclite@${url}#${commit}": true\n`);
  await run(cwd, pnpm, "add", url);
  await assertWorks(cwd);

  const checkout = checkoutOf(cwd);
  const emptyStore = [`--store-dir=${emptyCache()}`, `--config.cache-dir=${emptyCache()}`];
  await run(checkout, pnpm, "install", "--frozen-lockfile", ...emptyStore);
  await assertWorks(checkout);
});

await check("Yarn 1 installs the Git URL, also from the lock file", async (cwd) => {
  const yarn = commandIn(await projectOf("yarn@1.22.22"), "yarn");
  const registry = (await run(cwd, "npm", "config", "get", "registry")).trim();
  const command = [`YARN_REGISTRY=${registry}`, yarn];
  await run(cwd, "env", ...command, "add", url);
  await assertWorks(cwd);

  const checkout = checkoutOf(cwd);
  await run(checkout, "env", ...command, "install", "--frozen-lockfile", `--cache-folder=${emptyCache()}`);
  await assertWorks(checkout);
});

await check("Bun cannot build it, and names the way that works", async (cwd) => {
  const bun = commandIn(repository, "bun");
  await run(cwd, bun, "add", url);
  const unbuilt = await exec(bun, ["x", "--no-install", "etclite", "version"], { cwd, env });
  const trusted = await exec(bun, ["add", "--trust", url], { cwd: newApplication(), env, timeoutMs });

  for (const { status, stderr } of [unbuilt, trusted]) {
    assert.match(stderr, /pack` in a clone of etclite/);
    assert.notEqual(status, 0);
  }
});

report.finish();
