/**
 * `npm run suite -- sim`: simulates consecutive seeds for a given time (`--minutes 5`), replays one seed
 * (`--seed 42 --seeds 1`), or checks that etcd's past bugs are detected (`--bugs`). Exits with status 1 at
 * the first failing seed, and prints the command to replay it.
 */
import { parseArgs } from "node:util";
import { startSimulations } from "./auto-starts.ts";
import { findEtcdBugs } from "./etcd-bugs/run.ts";
import { OperatorSimulation } from "./operator/operator-simulation.ts";
import { SharedSimulation } from "./shared/shared-simulation.ts";
import { Simulation, type SimulationReport } from "./simulation.ts";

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
    auto: { type: "boolean", default: false },
    "lost-tails": { type: "boolean", default: false },
    witness: { type: "boolean", default: false },
    "shared-log": { type: "boolean", default: false },
    operator: { type: "boolean", default: false },
    /** Checks that each of etcd's past bugs is detected. */
    bugs: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run suite -- sim [options]
  --minutes N     duration (default 1, unless --seeds is given)
  --seed N        first seed (default random)
  --seeds N       number of seeds
  --auto          --initial-cluster-state auto: lost disks, moves, foreign clusters, simultaneous starts and restores
  --lost-tails    disks lose or corrupt synced WAL writes, also on a majority at once
  --witness       two members and a witness whose requests are late or lost; with --auto, also removals and lost disks
  --shared-log    one to three members on a shared log, whose store fails, fails over and loses entries
  --operator      random commands on hosts with a cluster secret: rotate, evict, revoke, replace, back up, restore, rebuild, force
  --keep-going    continue after a failing seed
  --verbose       print the members' logs
  --bugs          injects etcd's past bugs, checks that each is detected, and prints the table for test/sim/etcd-bugs/RESULTS.md`);
  process.exit(0);
}

if (values.bugs) process.exit((await findEtcdBugs()) ? 0 : 1);

const firstSeed = values.seed === undefined ? Math.floor(Math.random() * 1e9) : Number(values.seed);
const seedsMax = values.seeds === undefined ? Number.POSITIVE_INFINITY : Number(values.seeds);
const minutes =
  values.minutes === undefined ? (values.seeds === undefined ? 1 : 1e6) : Number(values.minutes);
if (![firstSeed, minutes].every(Number.isFinite) || Number.isNaN(seedsMax)) {
  console.error("--minutes, --seed and --seeds must be numbers");
  process.exit(2);
}

const endMs = performance.now() + minutes * 60_000;
const totals = { seeds: 0, failed: 0, simulatedMs: 0, events: 0, completed: 0, unknown: 0, entries: 0 };
const more = {
  elections: 0,
  snapshots: 0,
  memberChanges: 0,
  watchEvents: 0,
  leaseExpiries: 0,
  hashesCompared: 0,
};
const recovery = { repairedEntries: 0, rebuilds: 0, restarts: 0, takeovers: 0 };
const faults = new Map<string, number>();

function add(report: SimulationReport): void {
  for (const key of ["simulatedMs", "events", "completed", "unknown", "entries"] as const)
    totals[key] += report[key];
  for (const key of Object.keys(more) as (keyof typeof more)[]) more[key] += report[key];
  for (const [kind, count] of report.faults) faults.set(kind, (faults.get(kind) ?? 0) + count);
}

for (let seed = firstSeed; totals.seeds < seedsMax && performance.now() < endMs; seed++) {
  totals.seeds++;
  try {
    const log = values.verbose ? { log: (line: string) => console.log(line) } : {};
    if (values.operator) {
      await new OperatorSimulation({ seed, ...log }).run();
      continue;
    }
    if (values["shared-log"]) {
      const report = await new SharedSimulation({ seed, ...log }).run();
      add(report);
      for (const key of Object.keys(recovery) as (keyof typeof recovery)[])
        recovery[key] += report.recovery[key];
      continue;
    }
    const { auto: isAuto, witness: hasWitness } = values;
    const options = { seed, isAuto, hasWitness, losesTails: values["lost-tails"], ...log };
    add(await new Simulation({ ...options, ...(hasWitness && { faultyMs: 40_000 }) }).run());
    if (isAuto && !hasWitness) for (const simulate of startSimulations) await simulate({ seed, ...log });
  } catch (error) {
    totals.failed++;
    console.error(error instanceof Error ? error.message : error);
    if (!values["keep-going"]) break;
  }
}

if (values.operator) {
  console.log(`seeds from ${firstSeed}: ${totals.seeds}, failed ${totals.failed}`);
  process.exit(totals.failed > 0 ? 1 : 0);
}

const hours = (totals.simulatedMs / 3_600_000).toFixed(2);
console.log(
  `seeds from ${firstSeed}: ${totals.seeds}, failed ${totals.failed}; simulated hours ${hours}, events ${totals.events}`,
);
console.log(
  `operations checked ${totals.completed}, with unknown outcome ${totals.unknown}, log entries ${totals.entries}`,
);
console.log(
  Object.entries({ ...more, ...(values["shared-log"] && recovery) })
    .map(([key, count]) => `${key} ${count}`)
    .join(", "),
);
console.log(`faults: ${[...faults].map(([kind, count]) => `${kind} ${count}`).join(", ")}`);
process.exit(totals.failed > 0 ? 1 : 0);
