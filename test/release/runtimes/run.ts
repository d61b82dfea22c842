/**
 * `npm run suite -- runtimes`: runs test files on Deno and on a current Node version; the tiers run them on
 * Bun. selection.ts lists the files that it runs by default. `deno task test` runs the fast tier with this
 * script.
 */
import { writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import {
  bunCountsOf,
  type Counts,
  countsOf,
  finishWith,
  sumOf,
  withExitStatus,
} from "../../framework/counts.ts";
import { exec } from "../../framework/exec.ts";
import { repository, toolsDir } from "../../framework/paths.ts";
import {
  betterSqlite3,
  bun,
  deno,
  fetchBinary,
  fetchPackage,
  latestVersion,
  type NpmBinary,
  node,
} from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { testFiles, tierOfFile } from "../../tiers/files.ts";
import { batchesOf, dependsOnRuntime } from "./selection.ts";

interface Runtime extends NpmBinary {
  /** The arguments that precede the path of a test file. */
  readonly test: readonly string[];
  /** Matches the start of the failure details in the output. */
  readonly failures: RegExp;
  /** Parses the test counts from the output. */
  readonly counts: (output: string) => Counts | undefined;
}

/**
 * The time limit of one process. It is shorter than the timeout in `.ci/run`, so that the files are named.
 */
const fileMsMax = 1_500_000;

/**
 * Tests spend much of their time waiting for timers and disk I/O, so one process per core leaves cores idle.
 */
const concurrency = 2 * availableParallelism();

const runtimes: readonly Runtime[] = [
  {
    ...bun,
    test: ["test", "--timeout=120000", "--only-failures"],
    failures: /^\S+\.test\.ts:$/m,
    counts: bunCountsOf,
  },
  {
    ...deno,
    test: ["test", "-A", "--no-check", "--quiet"],
    failures: /^ ERRORS $/m,
    // Parses "ok | 12 passed (30 steps) | 0 failed | 1 ignored (1s)". Deno counts a `describe` as a test and
    // its contents as steps.
    counts: (output) => {
      const summary = output.match(/\d+ passed.* \| \d+ failed.*/g)?.at(-1);
      if (summary === undefined) return undefined;
      const count = (word: string) => {
        const [, tests = 0, steps = 0] = new RegExp(`(\\d+) ${word}(?: \\((\\d+) step)?`).exec(summary) ?? [];
        return Number(tests) + Number(steps);
      };
      return { passed: count("passed"), failed: count("failed"), skipped: count("ignored") };
    },
  },
  {
    ...node,
    // Without `--test`, which would start a second process for the file.
    test: [
      "--test-reporter=spec",
      "--disable-warning=ExperimentalWarning",
      `--import=${new URL("./exit-after-tests.ts", import.meta.url)}`,
    ],
    failures: /^✖ failing tests:/m,
    counts: (output) =>
      countsOf(output, /^ℹ pass (\d+)/m, /^ℹ skipped (\d+)/m, /^ℹ fail (\d+)/m, /^ℹ cancelled (\d+)/m),
  },
];

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    on: { type: "string" },
    fast: { type: "boolean", default: false },
    all: { type: "boolean", default: false },
    latest: { type: "boolean", default: false },
    install: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run suite -- runtimes [--on bun|deno|node] [--fast | --all] [--latest] [--install] [part of a file name ...]
  --on NAME   use only this runtime
  --fast      run the files of npm test
  --all       also run the files that do not depend on the runtime; a file name implies this
  --latest    use the latest published Bun, Deno and Node instead of the pinned Deno and Node
  --install   install the runtimes and exit`);
  process.exit(0);
}

function isSelected(file: string): boolean {
  if (positionals.length > 0) return positionals.some((part) => file.includes(part));
  if (options.fast) return tierOfFile(file) === "fast";
  return options.all || dependsOnRuntime(file);
}

const files = testFiles().filter(isSelected);

// The tiers cover the pinned Bun.
const selected = runtimes.filter(({ name }) =>
  options.on === undefined ? options.latest || name !== "bun" : options.on === name,
);
const runs = await Promise.all(
  selected.map(async (runtime) => ({ ...(await locate(runtime)), batches: [] as Counts[] })),
);
// Node alone can use this driver. The package contains its compiled addon.
const addonDir = selected.some(({ name }) => name === "node") ? await fetchPackage(betterSqlite3) : undefined;
if (options.install) process.exit(0);

const dir = scratchDir("runtimes");
let batchCount = 0;
// All workers take their next batch from this iterator.
const queue = runs
  .flatMap((run) => batchesOf(files).map((batch) => ({ run, batch })))
  .toSorted((a, b) => files.indexOf(a.batch[0]!) - files.indexOf(b.batch[0]!))
  .values();
const durations: { readonly name: string; readonly seconds: number }[] = [];
const work = async (): Promise<void> => {
  for (const { run, batch } of queue) {
    const startMs = performance.now();
    run.batches.push(await runBatch(run.runtime, run.binary, batch));
    durations.push({
      name: `${nameOf(batch)} on ${run.runtime.name}`,
      seconds: (performance.now() - startMs) / 1000,
    });
  }
};
await Promise.all(Array.from({ length: concurrency }, work));

console.log("slowest files:");
for (const { name, seconds } of durations.toSorted((a, b) => b.seconds - a.seconds).slice(0, 10)) {
  console.log(`${seconds.toFixed(1).padStart(7)} s  ${name}`);
}
for (const { runtime, batches } of runs) {
  const { passed, failed, skipped } = sumOf(batches);
  console.log(`${runtime.name} ${runtime.version}: ${passed} passed, ${failed} failed, ${skipped} skipped`);
}
if (options.fast) console.log("\nThis was the fast tier. The next one is: deno task test:integration");
finishWith(sumOf(runs.flatMap(({ batches }) => batches)));

/**
 * Chooses the version of a runtime and installs it. The Bun or Deno that runs this script needs no
 * installation, and so no npm.
 */
async function locate(pinned: Runtime): Promise<{ runtime: Runtime; binary: string }> {
  const running = pinned.name === "node" ? undefined : process.versions[pinned.name];
  const version = options.latest ? await latestVersion(pinned) : (running ?? pinned.version);
  const runtime = { ...pinned, version };
  return { runtime, binary: version === running ? process.execPath : await fetchBinary(runtime) };
}

function nameOf(batch: readonly string[]): string {
  return batch.length === 1 ? batch[0]! : `${batch[0]} to ${batch.at(-1)}`;
}

/** Runs test files in one new process and prints their failures. */
async function runBatch(runtime: Runtime, binary: string, batch: readonly string[]): Promise<Counts> {
  const entry = join(dir, `${++batchCount}.test.ts`);
  writeFileSync(entry, batch.map((file) => `import "${pathToFileURL(join(repository, file))}";\n`).join(""));
  const hasDriverTests = runtime.name === "node" && batch.some((file) => /\/sqlite(-backend)?\./.test(file));
  const preload = hasDriverTests ? [`--import=${new URL("./with-better-sqlite3.ts", import.meta.url)}`] : [];
  const result = await exec(binary, [...runtime.test, ...preload, entry], {
    cwd: repository,
    timeoutMs: fileMsMax,
    env: {
      ...process.env,
      // The caches keep each process from recompiling the same modules.
      DENO_DIR: join(toolsDir, "deno-cache"),
      NODE_COMPILE_CACHE: join(toolsDir, "node-compile-cache"),
      NODE_PATH: addonDir && join(addonDir, "node_modules"),
      NO_COLOR: "1",
    },
  });
  const output = result.stdout + result.stderr;
  const counts = withExitStatus(runtime.counts(output), result.status);
  if (counts.failed > 0) {
    const outcome = result.timedOut ? `timed out after ${fileMsMax / 1000} seconds` : "failed";
    const from = output.search(runtime.failures);
    console.log(`${nameOf(batch)} ${outcome} on ${runtime.name}:\n${output.slice(from < 0 ? -3_000 : from)}`);
  }
  return counts;
}
