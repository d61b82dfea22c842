/**
 * `npm run suite -- newcomer`: measures the time from the first command to the first written key for a user
 * who copies the commands from the documentation. Each installation method starts on a fresh Debian system.
 */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { Debian } from "../../../framework/debian.ts";
import { sessionOf } from "../../../framework/document-session.ts";
import { mustExec } from "../../../framework/exec.ts";
import { repository } from "../../../framework/paths.ts";
import { freePortNames, withPorts } from "../../../framework/port-names.ts";
import { architecture, setUpReleaseSuite } from "../../../framework/release-suite.ts";
import { Report } from "../../../framework/report.ts";
import { fetchBinary, node } from "../../../framework/runtimes.ts";
import { startRegistry } from "./registry.ts";

const { file: archive, dir } = setUpReleaseSuite("newcomer", {
  suffixes: [`-linux-${architecture}.tar.gz`],
  commands: ["debootstrap"],
});
const report = new Report({ prefix: "newcomer" });
const minutesMax = 15;
const home = "root";

/** If the network intercepts TLS with a private CA, the fresh system must trust that CA as this host does. */
const certificates = process.env["NODE_EXTRA_CA_CERTS"];

async function freshSystem(name: string, packages: readonly string[] = []): Promise<Debian> {
  const debian = await Debian.create(join(dir, name), packages);
  copyFileSync("/etc/resolv.conf", join(debian.root, "etc/resolv.conf"));
  if (certificates && existsSync(certificates))
    copyFileSync(certificates, join(debian.root, "etc/certificates.pem"));
  return debian;
}

/** Creates a fresh system with Node and npm, as a Node installer would provide them. */
async function freshSystemWithNode(name: string): Promise<Debian> {
  // The executable of Node 26 links to this library.
  const debian = await freshSystem(name, ["libatomic1"]);
  const prefix = join(debian.root, "usr/local");
  copyFileSync(await fetchBinary(node), join(prefix, "bin/node"));
  const flags = ["--global", "--prefix", prefix, "--loglevel=error"];
  await mustExec("npm", ["install", ...flags, "npm@11"], { timeoutMs: 300_000 });
  return debian;
}

/**
 * Runs `commands` in `cwd` up to and including the first `put`, and resolves to the elapsed milliseconds.
 * Throws if a command fails.
 */
async function firstPut(debian: Debian, cwd: string, commands: string, registry?: string): Promise<number> {
  const put = /^.*\bctl put .*$/m.exec(commands);
  assert.ok(put, "the document contains no put command");
  const ports = await freePortNames();
  const script = withPorts(commands.slice(0, put.index + put[0].length), ports);
  const variables = {
    ...(certificates && { NODE_EXTRA_CA_CERTS: "/etc/certificates.pem" }),
    ETCDCTL_ENDPOINTS: `127.0.0.1:${ports.client}`,
    ...(registry && { npm_config_registry: registry }),
  };
  const startedMs = performance.now();
  const { status, stdout, stderr } = await debian.run(
    ["sh", "-e", "-c", `cd '${cwd}'\n${script}`],
    variables,
  );
  const elapsedMs = performance.now() - startedMs;
  assert.equal(status, 0, `${script}\n${stdout}${stderr}`);
  assert.match(stdout, /^OK$/m);
  return elapsedMs;
}

async function measure(name: string, body: () => Promise<string>): Promise<void> {
  let times = "";
  const timed = async () => {
    times = await body();
  };
  await report.check(name, timed, minutesMax * 60_000);
  if (times !== "") console.log(`  the first key was written after ${times}`);
}

const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;
const firstSteps = sessionOf("docs/getting-started.md", "First steps");

await measure("with Node and npm, from a clone", async () => {
  const debian = await freshSystemWithNode("clone");
  const clone = join(debian.root, home, "etclite");
  await mustExec("git", ["clone", "--quiet", repository, clone]);
  const startedMs = Date.now();
  const totalMs = await firstPut(
    debian,
    `/${home}/etclite`,
    sessionOf("docs/getting-started.md", "Install") + firstSteps,
  );
  // npm writes this file last.
  const installedMs = statSync(join(clone, "node_modules/.package-lock.json")).mtimeMs - startedMs;
  return `${seconds(totalMs)}, including ${seconds(installedMs)} for npm to download and install packages`;
});

await measure("from the release archive", async () => {
  const debian = await freshSystem("archive");
  copyFileSync(archive, join(debian.root, home, basename(archive)));
  const commands = sessionOf("docs/operations/installation.md", "The archives") + firstSteps;
  return seconds(await firstPut(debian, `/${home}`, commands));
});

await measure("with Node and npm, using npx and a registry", async () => {
  const debian = await freshSystemWithNode("npx");
  const registry = await startRegistry(dir);
  const commands = sessionOf("docs/clients/embedding.md", "Command line");
  return seconds(await firstPut(debian, `/${home}`, commands, registry));
});

report.finish();
process.exit();
