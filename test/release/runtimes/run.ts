/**
 * `npm run suite -- runtimes`: runs the test files of `npm test`, which uses Bun, on Deno and on a current
 * Node version.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { exec } from "../../support/exec.ts";
import { repository, toolsDir } from "../../support/paths.ts";
import { deno, fetchBinary, type NpmBinary, node } from "../../support/runtimes.ts";

interface Counts {
  passed: number;
  failed: number;
}

interface Runtime extends NpmBinary {
  readonly test: readonly string[];
  /** Matches the start of the failure details in the output. */
  readonly failures: RegExp;
  /** Parses the test counts from the output. */
  readonly counts: (output: string) => Counts | undefined;
}

/** Shorter than the timeout in `.ci/run`, so that the last output can still be printed. */
const runMsMax = 1_750_000;

const runtimes: readonly Runtime[] = [
  {
    ...deno,
    test: ["test", "-A", "--no-check", "--quiet"],
    failures: /^ ERRORS $/m,
    // Parses "ok | 12 passed (30 steps) | 0 failed (1s)". Deno counts a `describe` as a test and its contents
    // as steps.
    counts: (output) => {
      const last = [
        ...output.matchAll(/(\d+) passed(?: \((\d+) steps?\))? \| (\d+) failed(?: \((\d+) steps?\))?/g),
      ].at(-1);
      if (!last) return undefined;
      const [passed, passedSteps, failed, failedSteps] = last.slice(1).map((n) => Number(n ?? 0)) as [
        number,
        number,
        number,
        number,
      ];
      return { passed: passed + passedSteps, failed: failed + failedSteps };
    },
  },
  {
    ...node,
    test: [
      "--test",
      "--test-reporter=spec",
      "--disable-warning=ExperimentalWarning",
      `--import=${new URL("./exit-after-tests.ts", import.meta.url)}`,
    ],
    failures: /^✖ failing tests:/m,
    counts: (output) => {
      const count = (word: string) =>
        Number(new RegExp(`^ℹ ${word} (\\d+)`, "m").exec(output)?.[1] ?? Number.NaN);
      const passed = count("pass");
      const failed = count("fail") + count("cancelled");
      return Number.isNaN(passed + failed) ? undefined : { passed, failed };
    },
  },
];

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: "string" }, help: { type: "boolean", default: false } },
});
if (options.help) {
  console.log("usage: npm run suite -- runtimes [--only deno|node] [part of a file name ...]");
  process.exit(0);
}

const files = ["src", "test"]
  .flatMap((dir) =>
    readdirSync(join(repository, dir), { recursive: true, encoding: "utf8" }).map((name) => `${dir}/${name}`),
  )
  .map((name) => name.replaceAll("\\", "/"))
  .filter((name) => name.endsWith(".test.ts"))
  .filter((name) => positionals.length === 0 || positionals.some((part) => name.includes(part)))
  .toSorted();

const selected = runtimes.filter(({ name }) => options.only === undefined || options.only === name);
const binaries = await Promise.all(selected.map(fetchBinary));
// Run in parallel, because each runtime mostly uses a single core.
const totals = await Promise.all(selected.map((runtime, at) => run(runtime, binaries[at]!)));
const sum = (of: (counts: Counts) => number): number => totals.reduce((total, one) => total + of(one), 0);
const [passed, failed] = [sum((counts) => counts.passed), sum((counts) => counts.failed)];
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed > 0 || passed === 0 ? 1 : 0;

async function run(runtime: Runtime, binary: string): Promise<Counts> {
  const result = await exec(binary, [...runtime.test, ...files], {
    cwd: repository,
    timeoutMs: runMsMax,
    env: {
      ...process.env,
      DENO_DIR: join(toolsDir, "deno-cache"),
      // Node runs each file in a separate process, which would otherwise recompile the same modules.
      NODE_COMPILE_CACHE: join(toolsDir, "node-compile-cache"),
      NO_COLOR: "1",
    },
  });
  const output = result.stdout + result.stderr;
  const counts = runtime.counts(output) ?? { passed: 0, failed: 1 };
  // A non-zero exit status counts as a failure even if no test was reported as failed.
  if (result.status !== 0 && counts.failed === 0) counts.failed = 1;
  if (result.timedOut) {
    console.log(`${output.slice(-3_000)}\n${runtime.name} timed out after ${runMsMax / 1000} seconds`);
  } else if (counts.failed > 0) {
    const from = output.search(runtime.failures);
    console.log(output.slice(from < 0 ? -3_000 : from));
  }
  console.log(`${runtime.name} ${runtime.version}: ${counts.passed} passed, ${counts.failed} failed`);
  return counts;
}
