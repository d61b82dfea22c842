/**
 * `npm run suite -- tla`: validates traces of simulated clusters against etcd's TLA+ specification
 * of Raft, and checks the model of the witness. Needs Java, Go and Maven.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs, scratchDir } from "../../framework/scratch.ts";
import { printTable } from "../../framework/table.ts";
import { bugs } from "../../sim/bugs.ts";
import type { InjectedBug } from "../../sim/injected-bug.ts";
import { countKinds, type TraceEvent } from "../../sim/trace/trace-event.ts";
import { TracedRun, type TracedRunOptions } from "../../sim/trace/traced-run.ts";
import { type DetectableBug, detectableBugs, undetectableBugs } from "./injected-bugs.ts";
import { TraceChecker, type Verdict } from "./trace-checker.ts";
import { checkWitnessModel } from "./witness/check-model.ts";

const { values: options } = parseArgs({
  options: {
    traces: { type: "string", default: "100" },
    seed: { type: "string" },
    jobs: { type: "string", default: "1" },
    auto: { type: "boolean", default: false },
    bugs: { type: "boolean", default: true },
    witness: { type: "boolean", default: true },
    keep: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
  allowNegative: true,
});
if (options.help) {
  console.log(`usage: npm run suite -- tla [options]
  --traces N      number of traces to check (100)
  --seed N        seed of the first trace (random)
  --jobs N        number of parallel TLC processes (1); each uses up to 1 GB
  --auto          use automatic membership, with disk loss, address changes, joins and leaves
  --no-bugs       skip the traces with injected bugs
  --no-witness    skip the model of the witness (to check only that: --traces 0 --no-bugs)
  --keep          keep the trace directory`);
  process.exit(0);
}
const traces = integerOption("traces", 0);
const jobs = integerOption("jobs", 1);
const firstSeed = options.seed === undefined ? Math.floor(Math.random() * 1e9) : integerOption("seed", 0);

/** Maximum number of traces per TLC run. */
const batchMax = 20;
/** Maximum trace length: enough for one or two elections, but short enough to be checked in seconds. */
const linesMax = options.auto ? 400 : 200;

const dir = scratchDir("tla", { keep: options.keep });
const checkers: TraceChecker[] = [];
for (let i = 0; i < jobs; i++) checkers.push(await TraceChecker.prepare(join(dir, `checker-${i + 1}`)));
const startedMs = performance.now();
const report = new Report();
const kinds = new Map<string, number>();
const endReasons = new Map<string, number>();
let [allowed, lines, rejected] = [0, 0, 0];

console.log(`traces start at seed ${firstSeed}`);
const seeds = Array.from({ length: traces }, (_, i) => firstSeed + i);
await Promise.all(checkers.map((checker) => checkSeeds(checker)));
if (traces > 0) {
  const count = `${allowed} of ${traces} traces are allowed`;
  if (allowed === traces) report.pass(count, `(${lines} lines, ${seconds()} s)`);
  else report.fail(count, "the failing seeds are listed above");
  printTable(["event type", "times"], sorted(kinds));
  printTable(["reason the trace ended", "times"], sorted(endReasons));
}
if (options.bugs) for (const bug of bugs) await checkBug(bug);
console.log(`${rejected} injected bugs were rejected; ${seconds()} s`);
if (options.witness) await checkWitnessModel(report, join(dir, "witness"));
report.finish();

async function checkSeeds(checker: TraceChecker): Promise<void> {
  while (seeds.length > 0) {
    const runs = await Promise.all(
      seeds.splice(0, batchMax).map((seed) => trace({ seed, isAuto: options.auto })),
    );
    const verdicts = await checker.check(runs.map(({ events }) => events));
    for (const [i, { seed, events, end, fatal }] of runs.entries()) {
      const verdict = verdicts[i]!;
      if (fatal) report.fail(`seed ${seed}`, `a member failed fatally: ${fatal.stack}`);
      else if (!verdict.isAllowed) report.fail(`seed ${seed}`, describe(seed, verdict, events));
      else {
        allowed++;
        lines += events.length;
        countKinds(events, kinds);
        endReasons.set(end, (endReasons.get(end) ?? 0) + 1);
      }
    }
    console.log(`${allowed} traces are allowed (${seconds()} s)`);
  }
}

/** Checks that the specification rejects the bug, unless the bug is listed as undetectable. */
async function checkBug(bug: InjectedBug): Promise<void> {
  const detectable = detectableBugs.get(bug.name);
  if (detectable === undefined) {
    if (undetectableBugs.includes(bug.name))
      console.log(`cannot detect "${bug.name}": not modelled by the specification`);
    else
      report.fail(
        `rejects "${bug.name}"`,
        "injected-bugs.ts does not list the bug as detectable or undetectable",
      );
    return;
  }
  await report.check(`rejects "${bug.name}"`, () => findBug(bug, detectable), 1_800_000);
}

/**
 * Tries the bug's known seed, then the following ones, because the known seed exposes the bug only while the
 * order of random draws is unchanged.
 */
async function findBug(bug: InjectedBug, { seed, ...run }: DetectableBug): Promise<void> {
  for (const [from, count] of [
    [seed, 1],
    [seed + 1, batchMax],
    [seed + 1 + batchMax, batchMax],
  ] as const) {
    const seeds = Array.from({ length: count }, (_, i) => from + i);
    const runs = await Promise.all(seeds.map((one) => trace({ ...run, seed: one, bug })));
    const verdicts = await checkers[0]!.check(runs.map(({ events }) => events));
    if (verdicts.every(({ isAllowed }) => isAllowed)) continue;
    rejected++;
    return;
  }
  throw new Error(`the specification allowed all traces starting at seed ${seed}`);
}

async function trace(options: Omit<TracedRunOptions, "linesMax">) {
  const { seed } = options;
  const run = new TracedRun({ ...options, linesMax });
  const { events, end = "time limit reached" } = await run.run();
  if (events.length === 0) throw new Error(`the trace of seed ${seed} has no lines: ${end}`);
  return { seed, events, end, fatal: run.fatal };
}

function describe(
  seed: number,
  verdict: Verdict & { isAllowed: false },
  events: readonly TraceEvent[],
): string {
  keepScratchDirs();
  const file = join(dir, `seed-${seed}.ndjson`);
  writeFileSync(file, events.map((event) => `${JSON.stringify({ tag: "trace", event })}\n`).join(""));
  return `${verdict.reason}
line ${verdict.line} of ${file}: ${JSON.stringify(events[verdict.line - 1])}
reproduce: npm run suite -- tla${options.auto ? " --auto" : ""} --seed ${seed} --traces 1 --no-bugs --no-witness`;
}

function sorted(counts: ReadonlyMap<string, number>): [string, number][] {
  return [...counts].sort(([a], [b]) => a.localeCompare(b));
}

function seconds(): number {
  return Math.round((performance.now() - startedMs) / 1000);
}

function integerOption(name: "traces" | "seed" | "jobs", min: number): number {
  const value = Number(options[name]);
  if (Number.isSafeInteger(value) && value >= min) return value;
  console.error(`--${name} must be an integer of at least ${min}, got "${options[name]}"`);
  process.exit(2);
}
