/**
 * `npm run suite -- specification`: validates traces of simulated clusters against etcd's TLA+ specification
 * of Raft. Needs Java, Go and Maven.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { bugs } from "../../sim/bugs.ts";
import type { InjectedBug } from "../../sim/injected-bug.ts";
import { countKinds, type TraceEvent } from "../../sim/trace/trace-event.ts";
import { TracedRun, type TracedRunOptions } from "../../sim/trace/traced-run.ts";
import { Report } from "../../support/report.ts";
import { keepScratchDirs, scratchDir } from "../../support/scratch.ts";
import { printTable } from "../../support/table.ts";
import { Judge, type Verdict } from "./judge.ts";
import { type SeenBug, seenBugs, unseenBugs } from "./planted.ts";

const { values: options } = parseArgs({
  options: {
    traces: { type: "string", default: "100" },
    seed: { type: "string" },
    jobs: { type: "string", default: "1" },
    auto: { type: "boolean", default: false },
    bugs: { type: "boolean", default: true },
    keep: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
  allowNegative: true,
});
if (options.help) {
  console.log(`usage: npm run suite -- specification [options]
  --traces N      number of traces to check (100)
  --seed N        seed of the first trace (random)
  --jobs N        number of parallel TLC processes (1); each uses up to 1 GB
  --auto          use automatic membership, with disk loss, address changes, joins and leaves
  --no-bugs       skip the traces with injected bugs
  --keep          keep the trace directory`);
  process.exit(0);
}
const traces = wholeNumber("traces", 0);
const jobs = wholeNumber("jobs", 1);
const firstSeed = options.seed === undefined ? Math.floor(Math.random() * 1e9) : wholeNumber("seed", 0);

/** Maximum number of traces per TLC run. */
const batchMax = 20;
/** Long enough for one or two elections, and short enough to be checked in seconds. */
const linesMax = options.auto ? 400 : 200;

const dir = scratchDir("specification", { keep: options.keep });
const judges: Judge[] = [];
for (let i = 0; i < jobs; i++) judges.push(await Judge.prepare(join(dir, `judge-${i + 1}`)));
const startedMs = performance.now();
const report = new Report();
const kinds = new Map<string, number>();
const ends = new Map<string, number>();
let [allowed, lines, refused] = [0, 0, 0];

console.log(`traces start at seed ${firstSeed}`);
const seeds = Array.from({ length: traces }, (_, i) => firstSeed + i);
await Promise.all(judges.map((judge) => judgeSeeds(judge)));
if (traces > 0) {
  const count = `${allowed} of ${traces} traces are allowed`;
  if (allowed === traces) report.pass(count, `(${lines} lines, ${seconds()} s)`);
  else report.fail(count, "the failing seeds are listed above");
  printTable(["event type", "times"], sorted(kinds));
  printTable(["reason the trace ended", "times"], sorted(ends));
}
if (options.bugs) for (const bug of bugs) await judgeBug(bug);
console.log(`${refused} injected bugs were rejected; ${seconds()} s`);
report.finish();

async function judgeSeeds(judge: Judge): Promise<void> {
  while (seeds.length > 0) {
    const runs = await Promise.all(
      seeds.splice(0, batchMax).map((seed) => trace({ seed, isAuto: options.auto })),
    );
    const verdicts = await judge.judge(runs.map(({ events }) => events));
    for (const [i, { seed, events, end, fatal }] of runs.entries()) {
      const verdict = verdicts[i]!;
      if (fatal) report.fail(`seed ${seed}`, `a member failed fatally: ${fatal.stack}`);
      else if (!verdict.isAllowed) report.fail(`seed ${seed}`, describe(seed, verdict, events));
      else {
        allowed++;
        lines += events.length;
        countKinds(events, kinds);
        ends.set(end, (ends.get(end) ?? 0) + 1);
      }
    }
    console.log(`${allowed} traces are allowed (${seconds()} s)`);
  }
}

/** Checks that the specification rejects the bug, unless the bug is listed as undetectable. */
async function judgeBug(bug: InjectedBug): Promise<void> {
  const seen = seenBugs.get(bug.name);
  if (seen === undefined) {
    if (unseenBugs.includes(bug.name))
      console.log(`cannot detect "${bug.name}": not modelled by the specification`);
    else
      report.fail(
        `rejects "${bug.name}"`,
        "injected-bugs.ts does not list the bug as detectable or undetectable",
      );
    return;
  }
  await report.check(`rejects "${bug.name}"`, () => findBug(bug, seen), 1_800_000);
}

/**
 * The known seed exposes the bug only while the order of random draws is unchanged, so the following seeds
 * are tried too.
 */
async function findBug(bug: InjectedBug, { seed, ...run }: SeenBug): Promise<void> {
  for (const [from, count] of [
    [seed, 1],
    [seed + 1, batchMax],
    [seed + 1 + batchMax, batchMax],
  ] as const) {
    const seeds = Array.from({ length: count }, (_, i) => from + i);
    const runs = await Promise.all(seeds.map((one) => trace({ ...run, seed: one, bug })));
    const verdicts = await judges[0]!.judge(runs.map(({ events }) => events));
    if (verdicts.every(({ isAllowed }) => isAllowed)) continue;
    refused++;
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
  return `${verdict.why}
line ${verdict.line} of ${file}: ${JSON.stringify(events[verdict.line - 1])}
reproduce: npm run suite -- specification${options.auto ? " --auto" : ""} --seed ${seed} --traces 1 --no-bugs`;
}

function sorted(counts: ReadonlyMap<string, number>): [string, number][] {
  return [...counts].sort(([a], [b]) => a.localeCompare(b));
}

function seconds(): number {
  return Math.round((performance.now() - startedMs) / 1000);
}

function wholeNumber(name: "traces" | "seed" | "jobs", least: number): number {
  const value = Number(options[name]);
  if (Number.isSafeInteger(value) && value >= least) return value;
  console.error(`--${name} must be an integer of at least ${least}, got "${options[name]}"`);
  process.exit(2);
}
