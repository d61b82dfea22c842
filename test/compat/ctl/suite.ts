/**
 * `npm run suite -- ctl` runs the same command lines with etcd's etcdctl and with etclite's, each on a fresh
 * server, and compares stdout, stderr and exit status byte by byte. DESIGN.md lists what is normalized first.
 */
import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { binary, dir } from "../../framework/suite-environment.ts";
import { tool } from "../../framework/tools.ts";
import { Normalizer } from "./normalize.ts";
import { type Scenario, type Step, scenarios } from "./scenarios.ts";

interface StepResult {
  readonly stdout: string;
  readonly stderr: string;
  readonly status: number;
}

const etcdctl = await tool("etcdctl");
// etclite matches etcdctl's output only when it is invoked under that name.
const etclite = join(dir, "etcdctl");
symlinkSync(binary, etclite);
const ports = { clientPort: await freePort(), peerPort: await freePort() };
const scenarioTimeoutMs = 600_000;

for (const scenario of scenarios) {
  describe(`${scenario.name}:`, () => {
    // Bun ignores the timeout of a `before` hook, so the first selected step runs the scenario.
    let results: Promise<StepResult[][]> | undefined;
    const runBoth = async () => [
      await runScenario(scenario, etcdctl, "theirs"),
      await runScenario(scenario, etclite, "etclite"),
    ];

    for (const [at, step] of scenario.steps.entries()) {
      it(lineOf(step), { timeout: scenarioTimeoutMs }, async () => {
        results ??= runBoth();
        const [expected, actual] = (await results).map((steps) => steps[at]);
        assert.deepEqual(actual, expected);
      });
    }
  });
}

function lineOf(step: Step): string {
  return typeof step === "string" ? step : (step.name ?? step.args.join(" "));
}

async function runScenario(scenario: Scenario, ctl: string, label: string): Promise<StepResult[]> {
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
    for (const step of scenario.steps) results.push(await runStep(step, ctl, workDir, normalizer));
  } finally {
    await process.kill();
  }
  return results;
}

async function runStep(
  step: Step,
  ctl: string,
  workDir: string,
  normalizer: Normalizer,
): Promise<StepResult> {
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
  const result = await exec(ctl, [...argv.slice(0, 1), ...endpoint, ...argv.slice(1)], {
    env: { ...cleanEnvironment(), ...env },
    timeoutMs: limitMs ?? 30_000,
    keepsInputOpen: limitMs !== undefined,
    ...(input === undefined ? {} : { input: normalizer.expand(input) }),
  });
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
