/**
 * `npm run suite -- configurations`: runs each configuration of the corpus on three etcd versions and on
 * etclite.
 */
import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { Report } from "../../framework/report.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { type Configuration, readCorpus } from "./corpus.ts";

const { options, binary, dir } = setUpSuite(
  "configurations",
  { only: { type: "string" }, jobs: { type: "string", default: "2" } },
  "  --only REGEX    run only the configurations whose name matches\n" +
    "  --jobs N        configurations to run in parallel (default: 2)",
);

const trialTimeoutMs = 60_000;
const prelude = join(import.meta.dirname, "prelude.sh");

/** Each trial has its own ports, and its processes are killed when its script exits. */
const namespaces = ["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

const probe = await tool("etcdctl");
const etcd35 = await tool("etcd-3.5");
const etcdctl35 = await tool("etcdctl-3.5");
const etcdBinDirs = new Map([
  ["3.5", install("3.5", etcd35, etcdctl35)],
  ["3.6", install("3.6", await tool("etcd-3.6"), probe)],
  ["3.7", install("3.7", await tool("etcd"), probe)],
]);
const etcliteBinDir = install("etclite", binary, binary);

const ca = await TestCa.create("corpus");
const member = await ca.issue({ commonName: "member", dns: ["localhost"], ips: ["127.0.0.1"] });
const certificates = new Map([
  ["pki/ca.crt", ca.cert],
  ["pki/member.crt", member.cert],
  ["pki/member.key", member.key],
]);

/** Returns a directory in which the two binaries are named etcd and etcdctl. */
function install(name: string, server: string, client: string): string {
  const binDir = join(dir, `bin-${name}`);
  mkdirSync(binDir);
  symlinkSync(server, join(binDir, "etcd"));
  symlinkSync(client, join(binDir, "etcdctl"));
  return binDir;
}

/** Runs a configuration in a new directory, after applying the shell command `fix` to its files. */
async function trial({ files }: Configuration, binDir: string, fix?: string) {
  const cwd = mkdtempSync(join(dir, "trial-"));
  for (const [name, text] of [...certificates, ...files]) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  if (fix !== undefined) await mustExec("bash", ["-c", fix], { cwd });

  const env = {
    PATH: `${binDir}:${process.env["PATH"]}`,
    PROBE: probe,
    OLD_ETCD: etcd35,
    OLD_ETCDCTL: etcdctl35,
  };
  const script = ["bash", "-c", '. "$0"; . ./run', prelude];
  const result = await exec("unshare", [...namespaces, ...script], { cwd, env, timeoutMs: trialTimeoutMs });

  const logPath = join(cwd, "server.log");
  const log = existsSync(logPath) ? readFileSync(logPath, "utf8") : "";
  if (!options.keep) rmSync(cwd, { recursive: true, force: true, maxRetries: 3 });

  // A script that hangs proves neither that a configuration works nor that it is rejected.
  const output = `${log.slice(-1500)}\n${result.stderr.slice(-1000)}`;
  assert(!result.timedOut, `timed out with ${binDir}\n${output}`);
  return { works: result.status === 0, log, output };
}

async function checkEtclite(configuration: Configuration): Promise<void> {
  const { rejection } = configuration;
  const { works, log, output } = await trial(configuration, etcliteBinDir);
  if (rejection === undefined) {
    assert(works, `fails on etclite\n${output}`);
    return;
  }

  assert(!works, `etclite must reject it: ${rejection.reason}`);
  assert(!log.includes("ready to serve client requests"), "etclite served clients before it failed");
  assert(log.includes(rejection.error), `the error lacks "${rejection.error}"\n${output}`);

  const fixed = await trial(configuration, etcliteBinDir, rejection.fix);
  assert(fixed.works, `fails on etclite after the fix\n${fixed.output}`);
}

async function checkEtcd(configuration: Configuration): Promise<void> {
  for (const [version, binDir] of etcdBinDirs) {
    const { works, output } = await trial(configuration, binDir);
    const isListed = configuration.worksOn.includes(version);
    assert(
      works === isListed,
      `${works ? "works" : "fails"} on etcd ${version}, unlike its header\n${output}`,
    );
  }
}

const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });
const pending = readCorpus().values();

async function work(): Promise<void> {
  for (const configuration of pending) {
    await report.check(
      `${configuration.name}: etclite`,
      () => checkEtclite(configuration),
      3 * trialTimeoutMs,
    );
    await report.check(`${configuration.name}: etcd`, () => checkEtcd(configuration), 4 * trialTimeoutMs);
  }
}

await Promise.all(Array.from({ length: Number(options.jobs) }, work));
report.finish();
