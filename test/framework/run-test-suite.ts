/** Runs a suite that is written with node:test. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { keepScratchDirs } from "./scratch.ts";
import { printNoMatch } from "./select.ts";
import { setUpSuite } from "./suite.ts";

/**
 * Parses the command line, runs `file` with `bun test`, and sets the exit status. A run in which no test
 * passes fails.
 */
export async function runTestSuite(name: string, file: string): Promise<void> {
  const { options, binary, dir } = setUpSuite(
    name,
    { only: { type: "string", default: "." } },
    "  --only REGEX    the checks that match; a name starts with its group and a space",
  );
  const reportFile = join(dir, "junit.xml");
  const flags = [
    "--timeout=60000",
    `--test-name-pattern=${options.only}`,
    "--reporter=junit",
    `--reporter-outfile=${reportFile}`,
  ];
  const env = { ...process.env, ETCLITE_SERVER: binary, ETCLITE_SUITE_DIR: dir };
  const runner = spawn(process.execPath, ["test", ...flags, file], { env, stdio: "inherit" });
  // Unlike SIGKILL, SIGTERM lets the runner kill its servers.
  process.once("exit", () => runner.kill());
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(130));
  const [status] = await once(runner, "exit");

  // Bun does not list the tests that it has filtered out, and succeeds if all others are skipped.
  const tests = existsSync(reportFile) ? testsIn(readFileSync(reportFile, "utf8")) : [];
  const hasRun = tests.some(({ isSkipped }) => !isSkipped);
  if (tests.length > 0 && !hasRun) printNoMatch(tests.map((test) => test.name));
  if (hasRun && status !== 0) keepScratchDirs();
  process.exitCode = hasRun && status === 0 ? 0 : 1;
}

function testsIn(junit: string): { readonly name: string; readonly isSkipped: boolean }[] {
  const entities: Record<string, string> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };
  const cases = junit.matchAll(/<testcase name="([^"]*)" classname="([^"]*)"[^>]*>(\s*<skipped)?/g);

  return [...cases].map(([, title, group, skipped]) => ({
    name: `${group} ${title}`.trim().replaceAll(/&(\w+);/g, (text, entity) => entities[entity] ?? text),
    isSkipped: skipped !== undefined,
  }));
}
