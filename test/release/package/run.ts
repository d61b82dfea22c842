/**
 * `npm run suite -- package`: packs the npm package as for publishing, installs it in an empty directory, and
 * tests its CLI and library on each runtime and its type declarations.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { exec, killOnExit, mustExec } from "../../framework/exec.ts";
import { pack, tarball } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import { Report } from "../../framework/report.ts";
import { bun, deno, fetchBinary, node, oldestVersion } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { checkCpus } from "./cpus.ts";
import { checkExamples } from "./examples.ts";
import { checkFakeTimers } from "./fake-timers.ts";
import { checkFrameworks } from "./frameworks.ts";
import { checkFromRedis } from "./from-redis.ts";
import { checkFullDisk } from "./full-disk.ts";
import { checkGuides } from "./guides.ts";
import { librarySample, typedSample } from "./library.ts";
import { lintPackage } from "./lint.ts";
import { checkLoaders } from "./loaders.ts";
import { checkMounted } from "./mounted.ts";
import { checkReadme } from "./readme.ts";
import { checkDevelopmentTools, checkRuntimeFlags } from "./reload.ts";
import { checkService } from "./service.ts";
import { checkSharing } from "./sharing.ts";

const { values: options } = parseArgs({
  options: { quick: { type: "boolean" }, only: { type: "string" }, help: { type: "boolean", short: "h" } },
});
if (options.help) {
  console.log(`usage: npm run suite -- package [options]
  --quick         check only the manifest, the contents, the links and the runtimes' flags, on the existing build of \`npm run pack\`
  --only REGEX    run the checks whose names match; later checks need "installs" and "Vitest"`);
  process.exit(0);
}

const dir = scratchDir("package");
const modules = join(dir, "node_modules");
const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });

if (!options.quick) await pack();
writeFileSync(join(dir, "package.json"), '{ "type": "module", "private": true }\n');
writeFileSync(join(dir, "use.js"), librarySample);
writeFileSync(join(dir, "typed.ts"), typedSample);

await report.check("installs offline as a single package without install scripts", async () => {
  const args = ["install", "--offline", "--no-audit", "--no-fund", "--loglevel=error", tarball];
  await mustExec("npm", args, { cwd: dir });
  assert.deepEqual(
    readdirSync(modules).filter((name) => !name.startsWith(".")),
    ["etclite"],
  );
  const { scripts } = JSON.parse(readFileSync(join(modules, "etclite", "package.json"), "utf8"));
  assert.equal(scripts, undefined);
});

// Before any command has run, because the commands add a cache to the installed package.
await lintPackage(tarball, join(modules, "etclite"), report);

await report.check("the bundle of `ctl` reaches the offline commands, and never holds a store", async () => {
  const etclite = join(modules, ".bin", "etclite");
  const run = (...args: string[]) => mustExec(etclite, args, { cwd: dir });
  const dataDir = scratchDir("unheld");
  const snapshot = join(scratchDir("snapshot"), "saved.db");

  await run("run", "--", etclite, "ctl", "snapshot", "save", snapshot);
  assert.match((await run("etcdctl", "snapshot", "status", snapshot, "-w", "json")).stdout, /"totalKey"/);
  await run("ctl", "snapshot", "restore", snapshot, "--data-dir", dataDir);
  await run("ctl", "defrag", "--data-dir", dataDir);

  // The modules of a holder are missing from this bundle.
  const unheld = await exec(etclite, ["ctl", `--endpoints=dir://${dataDir}`, "get", "key"]);
  assert.match(unheld.stderr, /^Error: cannot connect to the store .* has it open/);
});

await checkRuntimeFlags(report);
if (options.quick) {
  report.finish();
  process.exit();
}

await report.check(
  "contains the licences of what it bundles, and not the build directory's path",
  async () => {
    const built = join(modules, "etclite", "dist", "npm");
    const licences = readFileSync(join(built, "THIRD-PARTY-LICENSES.txt"), "utf8");
    // This package has no licence file.
    assert.match(licences, /^@aws-sdk\/nested-clients .*\n\nBy AWS.*\n\nApache License/m);
    assert.match(licences, /^Copyright 2020 gRPC authors/m);
    for (const path of readdirSync(built, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".js"),
    ))
      assert.ok(!readFileSync(join(built, path)).includes(join(repository, "node_modules")), path);
  },
);

interface Runtime {
  readonly name: string;
  /** Command that runs a module. */
  readonly module: readonly string[];
  /** Command that runs the CLI of the locally installed package. */
  readonly etclite: readonly string[];
  readonly path?: string;
}

const runtimes: Runtime[] = [];
for (const version of new Set([oldestVersion(bun), bun.version])) {
  const binary =
    version === process.versions["bun"] ? process.execPath : await fetchBinary({ ...bun, version });
  runtimes.push({ name: `Bun ${version}`, module: [binary], etclite: [binary, "x", "--bun", "etclite"] });
}
for (const version of [oldestVersion(node), node.version]) {
  const nodeBinary = await fetchBinary({ name: "node", version });
  runtimes.push({
    name: `Node ${version}`,
    module: [nodeBinary],
    etclite: ["npx", "etclite"],
    path: dirname(nodeBinary),
  });
}
for (const version of [oldestVersion(deno), deno.version]) {
  const command = [await fetchBinary({ ...deno, version }), "run", "-A"];
  runtimes.push({ name: `Deno ${version}`, module: command, etclite: [...command, "npm:etclite"] });
}

for (const { name, module, etclite, path } of runtimes) {
  const env = { ...process.env, PATH: [path ?? [], process.env["PATH"]].flat().join(delimiter) };
  const run = ([command = "", ...prefix]: readonly string[], ...args: string[]) =>
    exec(command, [...prefix, ...args], { cwd: dir, env });
  await report.check(`the library on ${name}`, async () => {
    const { stdout, stderr } = await run(module, "use.js");
    assert.match(stdout, /^ok/, stderr);
    assert.equal(stderr, "");
    console.log(`  ${stdout.trim()}`);
  });
  await report.check(`\`etclite run\` on ${name}`, async () => {
    const version = await run(etclite, "version");
    assert.match(version.stdout, new RegExp(`^Go Version: none \\(${name}`, "m"), version.stderr);
    const ctl = `${etclite.join(" ")} ctl`;
    const { status, stdout, stderr } = await run(
      etclite,
      ...["run", "--members=3", "--", "sh", "-c", `${ctl} put greeting hello; ${ctl} get greeting; exit 4`],
    );
    assert.deepEqual([status, stdout, stderr], [4, "OK\ngreeting\nhello\n", ""]);
  });
}

await report.check("`etclite dev` prints its endpoint and exits on SIGINT", async () => {
  // Avoids npx, which does not forward signals when there is no terminal.
  const args = [join(modules, "etclite", "src/cmd/npm/etclite.cjs"), "dev"];
  const child = spawn(await fetchBinary(node), args, { cwd: dir, stdio: ["ignore", "pipe", "inherit"] });
  killOnExit(child);
  let output = "";
  for await (const chunk of child.stdout) {
    output += chunk;
    if (output.includes("Ctrl+C")) break;
  }
  const endpoint = /ETCDCTL_ENDPOINTS=(\S+)/.exec(output)?.[1] ?? "";
  assert.equal((await fetch(`${endpoint}/health`)).status, 200, output);
  const status = new Promise((resolve) => child.once("exit", resolve));
  child.kill("SIGINT");
  assert.equal(await status, 0);
});

// A download must not count towards the time limit of a check.
const node24 = await fetchBinary({ name: "node", version: "24.21.0" });
await report.check(
  "an unsupported Node version gets a one-line error naming the required version",
  async () => {
    const { status, stdout, stderr } = await exec(
      node24,
      [join(modules, "etclite", "src/cmd/npm/etclite.cjs")],
      {
        cwd: dir,
      },
    );
    assert.equal(status, 1);
    assert.equal(stdout, "");
    const message = "etclite needs Node 26.1 or newer, and this is Node 24.21.0.";
    assert.equal(stderr, `${message}\n`);
    for (const args of [
      ["use.js"],
      ["-e", 'require("etclite").Etcd.start()'],
      ["-e", 'require("etclite/client").connect()'],
      ["-e", 'import("etclite/client").then(({ connect }) => connect())'],
    ]) {
      const { stderr } = await exec(node24, args, { cwd: dir });
      assert.ok(stderr.includes(`\nError: ${message}\n`) && stderr.length < 2_000, stderr);
    }
  },
);

const unsupported = [
  {
    tool: { ...bun, version: "1.4.5" },
    args: [],
    message: "etclite needs Bun 1.5 or newer, and this is Bun 1.4.5.",
  },
  {
    tool: { ...deno, version: "2.8.3" },
    args: ["run", "-A"],
    message: "etclite needs Deno 2.9.10 or newer, and this is Deno 2.8.3.",
  },
];
for (const { tool, args, message } of unsupported) {
  const binary = await fetchBinary(tool);
  await report.check(
    `an unsupported version of ${tool.name} gets an error naming the required version`,
    async () => {
      const commands = [
        join(modules, "etclite", "src/cmd/npm/etclite.cjs"),
        join(repository, "src/cmd/main.ts"),
      ];
      for (const command of commands) {
        const { status, stderr } = await exec(binary, [...args, command, "--version"], { cwd: dir });
        assert.deepEqual([status, stderr], [1, `${message}\n`]);
      }

      const library = await exec(binary, [...args, "use.js"], { cwd: dir });
      assert.notEqual(library.status, 0);
      assert.ok(library.stderr.includes(message), library.stderr);
    },
    300_000,
  );
}

await checkCpus(dir, report);
await checkExamples(dir, report);
await checkFullDisk(dir, report);
await checkGuides(dir, report);
await checkLoaders(dir, report);
await checkFakeTimers(report);
await checkReadme(report);
await checkService(report);
await checkFromRedis(report);
await checkMounted(report);
await checkFrameworks(report);
await checkDevelopmentTools(report);
await checkSharing(report);

await report.check("the type declarations compile", async () => {
  // A TypeScript project provides @types/node itself.
  const link = join(modules, "@types", "node");
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { recursive: true, force: true });
  symlinkSync(join(repository, "node_modules", "@types", "node"), link);
  const tsc = join(repository, "node_modules", ".bin", "tsc");
  const flags =
    "--ignoreConfig --noEmit --strict --target ES2022 --lib ES2024,ESNext.Disposable --types node";
  const args = [...flags.split(" "), "--module", "nodenext", "typed.ts"];
  const { status, stdout } = await exec(tsc, args, { cwd: dir, timeoutMs: 300_000 });
  assert.equal(status, 0, stdout);
});

report.finish();
process.exit();
