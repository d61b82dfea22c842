/** etcd's tests/integration and tests/robustness, which reach the binary through the Go code in `adapter`. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { buildAdaptedTests, integrationPackages, type TestPackage } from "./etcd-module.ts";
import type { EtcdSuite, EtcdTest } from "./etcd-suite.ts";
import { expectations } from "./expectations.ts";
import { listTests, testArguments } from "./go-test.ts";
import { checkIsolation, execIsolated } from "./isolation.ts";

interface Options {
  readonly binary: string;
  readonly dir: string;
}

export async function integrationSuite({ binary, dir }: Options): Promise<EtcdSuite> {
  await checkIsolation();
  const env = { ETCD_PROGRAM: binary };

  const tests: EtcdTest[] = [];
  for (const path of await integrationPackages()) {
    const pkg = await buildAdaptedTests(path);
    for (const name of await listTests(pkg))
      tests.push({ name, run: () => runIsolated(pkg, name, { dir, env, timeoutMinutes: 5 }) });
  }

  return {
    name: "integration",
    tests,
    expectations: expectations.integration,
    // The tests spend much of their time waiting.
    concurrency: Math.min(availableParallelism() + 1, 8),
    // Their election timeout is 100 ms, which a busy host exceeds.
    rerunsAlone: true,
  };
}

export async function robustnessSuite({ binary, dir }: Options): Promise<EtcdSuite> {
  await checkIsolation();
  // A failed scenario saves its history and data directories here.
  const resultsDir = join(dir, "robustness", "results");
  mkdirSync(resultsDir, { recursive: true });
  // With EXPECT_DEBUG, the output includes the servers' logs.
  const env = { ETCD_PROGRAM: binary, RESULTS_DIR: resultsDir, EXPECT_DEBUG: "true" };

  const pkg = await buildAdaptedTests("robustness");
  const list = await mustExec(pkg.binary, ["-test.run=^TestListFaults$"], {
    cwd: pkg.cwd,
    env: { ...cleanEnvironment(), ETCD_PROGRAM: binary },
  });
  const names = list.stdout.split("\n").filter((line) => line.startsWith("TestFaults/"));

  return {
    name: "robustness",
    // The search for a linearization alone may take five minutes.
    tests: names.map((name) => ({
      name,
      run: () => runIsolated(pkg, name, { dir, env, timeoutMinutes: 10 }),
    })),
    expectations: [],
    // Each scenario requires a minimum rate of requests.
    concurrency: 1,
    // The traffic is random, so a second run cannot disprove a violation in the first.
    rerunsAlone: false,
  };
}

interface RunOptions {
  readonly dir: string;
  readonly env: NodeJS.ProcessEnv;
  readonly timeoutMinutes: number;
}

async function runIsolated(pkg: TestPackage, name: string, options: RunOptions): Promise<string> {
  const temporary = mkdtempSync(join(options.dir, "tmp-"));
  const env = { ...cleanEnvironment(), ...options.env, TMPDIR: temporary };
  const { args, timeoutMs } = testArguments(name, options.timeoutMinutes);

  const result = await execIsolated(pkg.binary, args, { cwd: pkg.cwd, env, timeoutMs });
  rmSync(temporary, { recursive: true, force: true, maxRetries: 3 });
  return result.stdout + result.stderr;
}
