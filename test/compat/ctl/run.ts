/**
 * `npm run suite -- ctl` runs the same command lines with etcd's etcdctl and with etclite's, each on a fresh
 * server, and compares stdout, stderr and exit status byte by byte. DESIGN.md lists what is normalized first.
 */
import { symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { Report } from "../../framework/report.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { Normalizer } from "./normalize.ts";
import { type Scenario, type Step, scenarios } from "./scenarios.ts";

const { options, binary, dir } = setUpSuite(
  "ctl",
  { ctl: { type: "string" }, etcdctl: { type: "string" }, run: { type: "string", default: "." } },
  `  --ctl PATH      the etcdctl under test (default: the server binary, linked as etcdctl)
  --etcdctl PATH  the etcdctl to compare with (default: etcd's own)
  --run REGEX     only scenarios whose name matches`,
);

interface StepResult {
  readonly stdout: string;
  readonly stderr: string;
  readonly status: number;
}

const reference = { binary: options.etcdctl ?? (await tool("etcdctl")), first: [] as string[] };
const subject = { binary: options.ctl ?? linkedAs("etcdctl"), first: [] as string[] };
const report = new Report({ filter: new RegExp(options.run) });
const filter = new RegExp(options.run);
const ports = { clientPort: await freePort(), peerPort: await freePort() };

for (const scenario of scenarios.filter(({ name }) => filter.test(name))) {
  const [expected, actual] = [
    await runScenario(scenario, reference, "theirs"),
    await runScenario(scenario, subject, "etclite"),
  ];
  for (const [at, step] of scenario.steps.entries()) {
    const name = `${scenario.name}: ${lineOf(step)}`;
    const difference = compare(expected[at]!, actual[at]!);
    if (difference === undefined) report.pass(name);
    else report.fail(name, difference);
  }
}
report.finish();

/** Symlinks the binary under `name`. It matches etcdctl's output only when invoked under that name. */
function linkedAs(name: string): string {
  const link = join(dir, name);
  symlinkSync(resolve(binary), link);
  return link;
}

function lineOf(step: Step): string {
  return typeof step === "string" ? step : (step.name ?? step.args.join(" "));
}

type Side = typeof reference;

async function runScenario(scenario: Scenario, side: Side, label: string): Promise<StepResult[]> {
  const workDir = join(dir, `${scenario.name.replaceAll(/\W+/g, "-")}-${label}`);
  const process = await ServerProcess.ready({
    binary,
    dir: workDir,
    ...ports,
    // Password hashing is slow and is not under test here.
    flags: ["--bcrypt-cost=4"],
  });
  const normalizer = new Normalizer();
  const results: StepResult[] = [];
  try {
    for (const step of scenario.steps) results.push(await runStep(step, side, workDir, normalizer));
  } finally {
    await process.kill();
  }
  return results;
}

async function runStep(step: Step, side: Side, workDir: string, normalizer: Normalizer): Promise<StepResult> {
  const {
    args,
    input,
    env = {},
    withoutEndpoint = false,
    limitMs,
  } = typeof step === "string" ? { args: step.split(" ") } : step;
  const endpoint = withoutEndpoint ? [] : [`--endpoints=127.0.0.1:${ports.clientPort}`];
  const argv = args.map((arg) =>
    normalizer.expand(arg).replaceAll("$PORT", String(ports.clientPort)).replaceAll("$DIR", workDir),
  );
  const result = await exec(
    side.binary,
    [...side.first, ...argv.slice(0, 1), ...endpoint, ...argv.slice(1)],
    {
      env: { ...cleanEnvironment(), ...env },
      timeoutMs: limitMs ?? 30_000,
      ...(input === undefined ? {} : { input: normalizer.expand(input) }),
    },
  );
  return {
    stdout: withoutOwnCommands(normalizer.normalize(result.bytes.toString("latin1"), workDir)),
    stderr: withoutOwnCommands(normalizer.normalize(result.stderr, workDir)),
    status: limitMs === undefined ? result.status : 0,
  };
}

/** Removes etclite's extension commands from the output. */
function withoutOwnCommands(text: string): string {
  return text.replace(/\netclite extensions\n(?: {2}.*\n)+/, "").replace(/^\tls\n/m, "");
}

function compare(expected: StepResult, actual: StepResult): string | undefined {
  const parts = (["stdout", "stderr", "status"] as const).filter((part) => expected[part] !== actual[part]);
  if (parts.length === 0) return undefined;
  return parts
    .map(
      (part) =>
        `${part}:\n  etcdctl ${JSON.stringify(expected[part])}\n  etclite ${JSON.stringify(actual[part])}`,
    )
    .join("\n");
}
