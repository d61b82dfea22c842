/**
 * `npm run suite -- sim`: simulates consecutive seeds for a given time (`--minutes 5`), replays one seed
 * (`--seed 42 --seeds 1`), or checks that etcd's past bugs are detected (`--bugs`). Exits with status 1 at
 * the first failing seed, and prints the command to replay it. A timed search also fails if it does not reach
 * one of the states that its variant requires.
 */
import { parseArgs } from "node:util";
import { findEtcdBugs } from "./etcd-bugs/run.ts";
import { type Outcome, variants } from "./variants.ts";

const { values } = parseArgs({
  options: {
    minutes: { type: "string" },
    /** The first seed; random by default. */
    seed: { type: "string" },
    seeds: { type: "string" },
    /** Continues after a failing seed. */
    "keep-going": { type: "boolean", default: false },
    /** Prints the members' logs. */
    verbose: { type: "boolean", short: "v", default: false },
    /** Prints every state that was reached, not only the required ones. */
    states: { type: "boolean", default: false },
    auto: { type: "boolean", default: false },
    healing: { type: "boolean", default: false },
    "lost-tails": { type: "boolean", default: false },
    "one-fault": { type: "boolean", default: false },
    operator: { type: "boolean", default: false },
    "shared-log": { type: "boolean", default: false },
    witness: { type: "boolean", default: false },
    /** Checks that each of etcd's past bugs is detected. */
    bugs: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run suite -- sim [options]
  --minutes N     duration (default 1, unless --seeds is given); the search continues until it has reached its required states
  --seed N        first seed (default random)
  --seeds N       number of seeds
  --auto          --initial-cluster-state auto: lost disks, moves, foreign clusters, simultaneous starts and restores
  --lost-tails    disks lose or corrupt synced WAL writes, also on a majority at once
  --witness       two members and a witness whose requests are late or lost; with --auto, also removals and lost disks
  --healing       one to three members and a backup, whose databases, rows, WAL frames and files become unreadable
  --one-fault     with --healing: each fault hits one disk after the site has healed, and a cluster may lose nothing
  --shared-log    one to three members on a shared log, whose store fails, fails over and loses entries
  --operator      random commands on hosts with a cluster secret: rotate, evict, revoke, replace, back up, restore, rebuild, force
  --keep-going    continue after a failing seed
  --verbose       print the members' logs
  --states        print every state that was reached, with its number of seeds
  --bugs          injects etcd's past bugs, checks that each is detected, and prints the table for test/sim/etcd-bugs/RESULTS.md`);
  process.exit(0);
}

if (values.bugs) process.exit((await findEtcdBugs()) ? 0 : 1);

/** A state that one seed in 700 reaches is missed by one such search in 20,000. */
const searchSeedsMax = 7_000;

const firstSeed = values.seed === undefined ? Math.floor(Math.random() * 1e9) : Number(values.seed);
const seedsMax = values.seeds === undefined ? Number.POSITIVE_INFINITY : Number(values.seeds);
const minutes =
  values.minutes === undefined ? (values.seeds === undefined ? 1 : 1e6) : Number(values.minutes);
if (![firstSeed, minutes].every(Number.isFinite) || Number.isNaN(seedsMax)) {
  console.error("--minutes, --seed and --seeds must be numbers");
  process.exit(2);
}

const variantFlags = [
  "auto",
  "healing",
  "lost-tails",
  "one-fault",
  "operator",
  "shared-log",
  "witness",
] as const;
const flags = variantFlags.flatMap((name) => (values[name] ? [`--${name}`] : [])).join(" ");
const variant = variants.get(flags);
if (variant === undefined) {
  console.error(
    `${flags} cannot be combined; expected one of: ${[...variants.keys()].filter(Boolean).join(", ")}`,
  );
  process.exit(2);
}

/** A given number of seeds is a replay, which need not reach anything. */
const required = values.seeds === undefined ? [...variant.required.common, ...variant.required.rare] : [];
const reportedCounts = [
  "events",
  "completed",
  "unknown",
  "entries",
  "elections",
  "snapshots",
  "memberChanges",
  "watchEvents",
  "leaseExpiries",
  "hashesCompared",
] as const;

const counts = new Map<string, number>();
const faults = new Map<string, number>();
/** The number of seeds that have reached each state. */
const reached = new Map<string, number>();
/** The number of seeds that have used each exception, and any. */
const excused = new Map<string, number>();
let simulatedMs = 0;
let seeds = 0;
let failed = 0;

function addTo(totals: Map<string, number>, name: string, count: number): void {
  totals.set(name, (totals.get(name) ?? 0) + count);
}

function add({ states, exceptions = [], report, counts: further = {} }: Outcome): void {
  for (const state of states) addTo(reached, state, 1);
  if (exceptions.length > 0) for (const name of ["any", ...exceptions]) addTo(excused, name, 1);
  if (report === undefined) return;

  simulatedMs += report.simulatedMs;
  for (const name of reportedCounts) addTo(counts, name, report[name]);
  for (const [name, count] of Object.entries(further)) addTo(counts, name, count);
  for (const [kind, count] of report.faults) addTo(faults, kind, count);
}

const missingStates = () => required.filter((state) => !reached.has(state));

const endMs = performance.now() + minutes * 60_000;
const isSearching = () => performance.now() < endMs || (missingStates().length > 0 && seeds < searchSeedsMax);
const log = values.verbose ? { log: (line: string) => console.log(line) } : {};

for (; seeds < seedsMax && isSearching() && (failed === 0 || values["keep-going"]); seeds++) {
  try {
    add(await variant.simulate({ seed: firstSeed + seeds, ...log }));
  } catch (error) {
    failed++;
    console.error(error instanceof Error ? error.message : error);
  }
}

const listOf = (totals: Map<string, number>) => [...totals].map((pair) => pair.join(" ")).join(", ");

for (const state of values.states ? reached.keys() : required)
  console.log(`${String(reached.get(state) ?? 0).padStart(6)} seeds: ${state}`);
if (simulatedMs > 0) {
  console.log(`simulated hours ${(simulatedMs / 3_600_000).toFixed(2)}, ${listOf(counts)}`);
  console.log(`faults: ${listOf(faults)}`);
}
if (excused.size > 0) console.log(`seeds with an exception: ${listOf(excused)}`);
console.log(`seeds from ${firstSeed}: ${seeds}, failed ${failed}`);

// A search that has stopped at a failure says nothing about the states.
const missing = failed === 0 ? missingStates() : [];
for (const state of missing) console.error(`no seed has reached this state: ${state}`);
process.exit(failed > 0 || missing.length > 0 ? 1 : 0);
