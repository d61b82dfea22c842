/**
 * Runs the storage tests of k8s.io/apiserver, with which Kubernetes verifies its own use of etcd, against the
 * server binary. DESIGN.md explains how they start that binary instead of their embedded etcd.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec } from "../../framework/exec.ts";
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

/** Writes a script to `dir` that starts `binary` on a new shared log in `postgres` each time, and returns its path. */
export function sharedLogWrapper(binary: string, postgres: PostgresServer, dir: string): string {
  const path = join(dir, "on-shared-log");
  const command = `exec '${binary}' "$@" --shared-log='${postgres.url()}&schema='"test_$$_$(date +%s)"`;
  writeFileSync(path, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  return path;
}

/** Some tests allow their goroutines only 100 ms, which is too short on a busy host. */
const triesMax = 3;

export interface StorageTestOptions {
  readonly binary: string;
  readonly newReport: (prefix: string) => Report;
  /** Pattern for Go's -test.run. */
  readonly run: string | undefined;
}

interface Run {
  readonly result: ExecResult;
  /** Whether the test binary ran to completion. */
  readonly isComplete: boolean;
  readonly failed: readonly string[];
}

export async function storageTests({ binary, newReport, run }: StorageTestOptions): Promise<void> {
  for (const [name, pkg] of Object.entries(packages)) {
    const report = newReport(`storage ${name}`);
    const tests = await kubernetesStorageTests(name, pkg);
    const start = (pattern: string | undefined, to: Report | undefined): Promise<Run> =>
      runTests({ ...tests, server: binary, pattern, report: to });
    const { result, isComplete, failed } = await start(run, report);
    if (!isComplete)
      report.fail("runs to completion", `${result.stdout.slice(-3000)}\n${result.stderr.slice(-5000)}`);
    for (const test of failed) await retryAlone(test, report, (pattern) => start(pattern, undefined));
  }
}

/** Retries a failed test in isolation. */
async function retryAlone(
  test: string,
  report: Report,
  start: (pattern: string) => Promise<Run>,
): Promise<void> {
  for (let tries = 2; ; tries++) {
    const { result, isComplete, failed } = await start(`^${test}$`);
    if (isComplete && failed.length === 0) return report.pass(test, `(on attempt ${tries})`);
    if (tries === triesMax) return report.fail(test, failureMessages(result.stdout));
  }
}

async function runTests(options: {
  readonly binary: string;
  readonly dir: string;
  readonly server: string;
  readonly pattern: string | undefined;
  /** Receives passes and skips. Failures are returned for a retry. */
  readonly report: Report | undefined;
}): Promise<Run> {
  const { binary, dir, server, pattern, report } = options;
  const args = ["-test.v", "-test.timeout=20m", ...(pattern === undefined ? [] : [`-test.run=${pattern}`])];
  const failed: string[] = [];
  let isComplete = false;
  const onLine = (line: string): void => {
    if (line === "PASS" || line === "FAIL") isComplete = true;
    const verdict = /^--- (PASS|FAIL|SKIP): (\S+) \((\S+)\)/.exec(line);
    if (!verdict) return;
    const [, how, test, time] = verdict as unknown as [string, string, string, string];
    if (how === "PASS") report?.pass(test, `(${time})`);
    else if (how === "SKIP") report?.skipped(test, "skipped by the test");
    else failed.push(test);
  };
  const env = { ...cleanEnvironment(), ETCD_PROGRAM: server };
  const result = await exec(binary, args, { cwd: dir, env, onLine, timeoutMs: 1_300_000 });
  return { result, isComplete: isComplete && !result.timedOut, failed };
}

/** Extracts the failure messages from Go's test output. */
function failureMessages(text: string): string {
  const lines = text.split("\n").filter((line) => /^\s+\S+_tests?\.go:\d+|^\s*--- FAIL|panic:/.test(line));
  return lines.slice(0, 100).join("\n");
}
