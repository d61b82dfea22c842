/**
 * Runs the storage tests of k8s.io/apiserver, with which Kubernetes verifies its own use of etcd, against the
 * server binary. DESIGN.md explains how they start that binary instead of their embedded etcd.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Settings } from "../../framework/cluster/member.ts";
import { exec } from "../../framework/exec.ts";
import type { PostgresServer } from "../../framework/postgres.ts";
import type { Report } from "../../framework/report.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { kubernetesStorageTests } from "../../framework/tools.ts";

const packages = {
  etcd3: "pkg/storage/etcd3",
  factory: "pkg/storage/storagebackend/factory",
  cacher: "pkg/storage/cacher",
} as const;

/** Builds the test binaries of all packages. */
export async function buildStorageTests(): Promise<void> {
  for (const [name, pkg] of Object.entries(packages)) await kubernetesStorageTests(name, pkg);
}

/**
 * Writes a script to `dir` that starts `binary` on a new shared log in `postgres` each time, and returns its
 * path.
 */
export function sharedLogWrapper(binary: string, postgres: PostgresServer, dir: string): string {
  const path = join(dir, "on-shared-log");
  const command = `exec '${binary}' "$@" --shared-log='${postgres.url()}&schema='"test_$$_$(date +%s)"`;
  writeFileSync(path, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  return path;
}

export interface StorageTestOptions {
  readonly binary: string;
  /** With these settings, every server is a pair with a witness. */
  readonly witness: Settings | undefined;
  readonly newReport: (prefix: string) => Report;
  /** Pattern for Go's -test.run. */
  readonly run: string | undefined;
}

/** Runs the packages one after another, because some tests allow the server only 100 ms. */
export async function storageTests({ binary, witness, newReport, run }: StorageTestOptions): Promise<void> {
  const env: NodeJS.ProcessEnv = { ...cleanEnvironment(), ETCD_PROGRAM: binary };
  for (const [name, value] of Object.entries(witness ?? {}))
    env[`ETCD_${name.toUpperCase().replaceAll("-", "_")}`] = String(value);
  const args = ["-test.v", "-test.timeout=30m", ...(run === undefined ? [] : [`-test.run=${run}`])];
  for (const [name, pkg] of Object.entries(packages)) {
    const report = newReport(`storage ${name}`);
    const tests = await kubernetesStorageTests(name, pkg);
    let isComplete = false;
    let messages: string[] = [];
    const reportTest = (verdict: string, test: string, time: string): void => {
      if (verdict === "PASS") report.pass(test, `(${time})`);
      else if (verdict === "SKIP") report.skipped(test, "skipped by the test");
      else report.fail(test, messages.slice(-100).join("\n"));
      messages = [];
    };
    const onLine = (line: string): void => {
      if (line === "PASS" || line === "FAIL") isComplete = true;
      if (/^\s+\S+_tests?\.go:\d+: |^panic:/.test(line)) messages.push(line);
      const [, verdict, test, time] = /^--- (PASS|FAIL|SKIP): (\S+) \((\S+)\)/.exec(line) ?? [];
      if (test !== undefined) reportTest(verdict!, test, time!);
    };
    const result = await exec(tests.binary, args, { cwd: tests.dir, env, onLine, timeoutMs: 1_900_000 });
    if (!isComplete)
      report.fail("runs to completion", `${result.stdout.slice(-3000)}\n${result.stderr.slice(-5000)}`);
  }
}
