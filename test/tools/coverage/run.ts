/**
 * `npm run coverage`: lists the product code that no test reaches. The tests run on Node, which also counts
 * calls in child processes and worker threads. Code that runs only on Bun or Deno therefore appears among the
 * functions that never ran.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { repository } from "../../framework/paths.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { allSources } from "../../tidy/sources.ts";
import { readCounts } from "./counts.ts";
import { isProductCode, reportOn } from "./report.ts";

const functionsFile = ".scratch/coverage/functions.txt";
const usage = `usage: npm run coverage [-- PATH...]
  PATH  runs only the tests below this path, and reports only on the files below it
The exit status is 1 if a test fails or a file is unreached. Test that file, delete it, or add it to
test/tools/coverage/suite-only.ts. ${functionsFile} lists the functions that never ran.`;

/**
 * Simulations of many seeds or crash points can time out when every call is counted. The other simulated
 * scenarios do run.
 */
const slowTests = /^src\/raft\/simulation|^test\/sim\/(?!scenarios\/(?!snapshot)|shared\/scenarios)/;

const prefixes = process.argv.slice(2);
const isSelected = (path: string) =>
  prefixes.length === 0 || prefixes.some((prefix) => path.startsWith(prefix));
const sources = allSources().filter(({ path }) => isSelected(path));
const tests = sources
  .map(({ path }) => path)
  .filter((path) => path.endsWith(".test.ts") && !slowTests.test(path));
if (tests.length === 0) {
  console.error(usage);
  process.exit(2);
}

// A binary or a bundle in place of the sources would not be counted.
const { ETCLITE_MAIN: _main, ETCLITE_PROGRAM: _program, ...inherited } = process.env;
const countsDir = scratchDir("coverage");
const env = {
  ...inherited,
  NODE_V8_COVERAGE: countsDir,
  NODE_OPTIONS: `${inherited["NODE_OPTIONS"] ?? ""} --import=${new URL("./flush.mjs", import.meta.url)}`,
};

console.log(`running ${tests.length} test files on Node`);
const args = ["test/suite.ts", "runtimes", "--on", "node", ...tests];
const { status } = spawnSync(process.execPath, args, { cwd: repository, env, stdio: "inherit" });

const report = reportOn(sources.filter(isProductCode), readCounts(countsDir, repository));
const output = join(repository, functionsFile);
mkdirSync(dirname(output), { recursive: true });
writeFileSync(output, `${report.idleFunctions.join("\n")}\n`);

console.log(["", ...report.leftToSuites].join("\n"));
if (report.unreached.length > 0) console.log(["No test reaches:", ...report.unreached].join("\n"));
console.log(`\n${report.summary}; see ${functionsFile}`);
process.exitCode = status === 0 && report.unreached.length === 0 ? 0 : 1;
