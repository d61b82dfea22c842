/**
 * Runs the tests of one of etcd's suites, each in its own process, and reports how they compare with the
 * expectations.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Report } from "../../framework/report.ts";
import {
  type Comparison,
  compareResults,
  type Expectation,
  expectationOf,
  reasonOf,
  unknownTests,
} from "./verdicts.ts";

export interface EtcdTest {
  readonly name: string;
  /** Runs the test, and resolves to its verbose output. */
  run(): Promise<string>;
}

export interface EtcdSuite {
  readonly name: string;
  readonly tests: readonly EtcdTest[];
  readonly expectations: readonly Expectation[];
  /** The number of tests that run at once. */
  readonly concurrency: number;
  /** Whether a test that fails unexpectedly gets a second run, after all other tests have finished. */
  readonly rerunsAlone: boolean;
}

interface Options {
  readonly dir: string;
  readonly report: Pick<Report, "pass" | "fail" | "skipped">;
  /** Selects tests by their names. */
  readonly only: RegExp;
  readonly print?: (line: string) => void;
}

interface TestRun extends Comparison {
  readonly name: string;
  readonly seconds: string;
  readonly logFile: string;
  /** The end of the output. */
  readonly excerpt: string;
}

/**
 * Saves each run's output in `SUITE/logs` below `dir`. Resolves to whether any run differed from the
 * expectations, even if a second run did not.
 */
export async function runEtcdSuite(suite: EtcdSuite, options: Options): Promise<boolean> {
  const { report, only, print = console.log } = options;
  const logsDir = join(options.dir, suite.name, "logs");
  mkdirSync(logsDir, { recursive: true });

  const names = suite.tests.map(({ name }) => name);
  for (const path of unknownTests(names, suite.expectations))
    report.fail(path, "is listed in expectations.ts, but etcd has no such test");

  const selected = suite.tests.filter(({ name }) => only.test(name));
  const queue: EtcdTest[] = [];
  for (const test of selected) {
    const expectation = expectationOf(test.name, suite.expectations);
    if (expectation?.outcome === "omit") report.skipped(test.name, `not run: ${reasonOf(expectation)}`);
    else queue.push(test);
  }
  const omittedCount = selected.length - queue.length;

  const finalRuns: TestRun[] = [];
  const toRerun: EtcdTest[] = [];
  const runQueue = async () => {
    for (let test = queue.shift(); test !== undefined; test = queue.shift()) {
      const run = await runTest(test, suite.expectations, join(logsDir, logName(test, 1)));

      // A busy host can make a test fail. If it can make a listed test pass, the list is wrong.
      const mayBeDueToLoad = run.surprises.length > 0 && !run.hasUnexpectedPass;
      if (suite.rerunsAlone && mayBeDueToLoad) {
        print(`RERUN ${test.name}  will run again alone: ${run.surprises.join("; ")}`);
        toRerun.push(test);
      } else {
        reportRun(run, "", report);
        finalRuns.push(run);
      }
    }
  };
  await Promise.all(Array.from({ length: suite.concurrency }, runQueue));

  for (const test of toRerun) {
    const run = await runTest(test, suite.expectations, join(logsDir, logName(test, 2)));
    reportRun(run, ", in its second run", report);
    finalRuns.push(run);
  }

  print(`${suite.name}: ${summaryOf(finalRuns, omittedCount)}`);
  if (toRerun.length > 0) print(`${suite.name}: ran twice: ${toRerun.map(({ name }) => name).join(", ")}`);

  return toRerun.length > 0 || finalRuns.some(({ surprises }) => surprises.length > 0);
}

const logName = ({ name }: EtcdTest, attempt: number): string =>
  `${name.replaceAll("/", ".")}.${attempt}.log`;

async function runTest(
  test: EtcdTest,
  expectations: readonly Expectation[],
  logFile: string,
): Promise<TestRun> {
  const startedMs = performance.now();
  const output = await test.run();
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  writeFileSync(logFile, output);

  const comparison = compareResults(test.name, output, expectations);
  const excerpt = comparison.surprises.length > 0 && !comparison.hasUnexpectedPass ? excerptOf(output) : "";
  return { ...comparison, name: test.name, seconds, logFile, excerpt };
}

function reportRun(run: TestRun, attemptNote: string, report: Options["report"]): void {
  const { name, verdict, surprises, subtests } = run;
  const duration = `(${run.seconds} s${attemptNote})`;
  const reasons = run.reasons.join("; ");
  const skippedCount = subtests.filter((subtest) => subtest.verdict === "skip").length;

  if (surprises.length > 0)
    report.fail(name, [...surprises, `${run.logFile} ${duration}`, run.excerpt].join("\n").trimEnd());
  else if (verdict === "skip") report.skipped(name, reasons);
  else if (verdict === "fail") report.pass(name, `expected failure: ${reasons} ${duration}`);
  else if (skippedCount > 0)
    report.pass(name, `${skippedCount} of ${subtests.length} subtests skip themselves ${duration}`);
  else report.pass(name, duration);
}

function summaryOf(runs: readonly TestRun[], omittedCount: number): string {
  const conforming = runs.filter(({ surprises }) => surprises.length === 0);
  const count = (wanted: Comparison["verdict"]) =>
    conforming.filter(({ verdict }) => verdict === wanted).length;
  return [
    `${count("pass")} pass`,
    `${count("fail")} fail as expected`,
    `${count("skip")} skip themselves`,
    `${omittedCount} not run`,
    `${runs.length - conforming.length} unexpected`,
  ].join(", ");
}

/**
 * Subtests that did not fail, log records, and the lines of child processes, which start with a name and a
 * PID.
 */
const noise = [/--- (PASS|SKIP): /, /\{"level":|^\s*logger\.go:/, /^\S+ \(\S*\) \(\d+\): /];

/** Returns the end of a test's output, without the noise. */
function excerptOf(output: string): string {
  const lines = output.trimEnd().split("\n");
  return lines
    .filter((line) => !noise.some((pattern) => pattern.test(line)))
    .slice(-40)
    .map((line) => line.slice(0, 300))
    .join("\n");
}
