/**
 * `npm run suite -- accidents`: injects a series of failures into three hosts with TLS, authentication and
 * backups while clients write. The cluster must recover unattended, except from the last failure, in which
 * all keys are deleted.
 */
import { join } from "node:path";
import { Random, seedFrom } from "../../support/random.ts";
import { eventually, Report } from "../../support/report.ts";
import { keepScratchDirs } from "../../support/scratch.ts";
import { setUpSuite } from "../../support/suite.ts";
import { printTable } from "../../support/table.ts";
import { accidents } from "./accidents.ts";
import { Kubernetes } from "./kubernetes.ts";
import { pause } from "./machine.ts";
import { restoreKeys } from "./restore-keys.ts";
import { World } from "./world.ts";
import { Writers } from "./writers.ts";

const { options, program, dir } = setUpSuite(
  "accidents",
  {
    accidents: { type: "string", default: "20" },
    only: { type: "string" },
    minutes: { type: "string", default: "15" },
    kubernetes: { type: "boolean", default: false },
    seed: { type: "string" },
  },
  `  --accidents N   number of accidents (20)
  --only TEXT     only accidents whose name contains TEXT
  --minutes N     minimum duration over which they are spread (15)
  --kubernetes    also run a Kubernetes control plane on the cluster
  --seed S        repeat the random choices of a run, but not its timing`,
);

const diskBytes = 192 * 1024 * 1024;
/** Time allowed for the cluster to become healthy again on a heavily loaded host. */
const wholeMs = 240_000;

const seed = seedFrom(options.seed);
const random = new Random(seed);
const report = new Report();
const count = Number(options.accidents);
const everyMs = (Number(options.minutes) * 60_000) / count;
const names = Object.keys(accidents).filter(
  (name) => options.only === undefined || name.includes(options.only),
);
console.log(`seed ${seed}`);

const world = await World.make(program, dir, diskBytes);
const writers = new Writers(() => world.connect());
const rows: string[][] = [];
let kubernetes: Kubernetes | undefined;
try {
  await report.check("three members bootstrap a cluster", begin, wholeMs);
  if (options.kubernetes) {
    const start = async () => {
      kubernetes = await Kubernetes.start(world, program, join(dir, "kubernetes"));
      await kubernetes.works();
    };
    await report.check("Kubernetes starts on the cluster", start, 3_600_000);
  }
  // Every accident runs once, in random order, before any is repeated.
  let left: string[] = [];
  for (let number = 0; number < count && report.failures.length === 0; number++) {
    if (left.length === 0) left = [...names];
    const [name] = left.splice(random.below(left.length), 1);
    const startedMs = performance.now();
    await report.check(name!, () => happen(name!), 2 * wholeMs);
    await pause(Math.max(0, everyMs - (performance.now() - startedMs)));
  }
  await report.check("no acknowledged write is lost", checkWrites, wholeMs);
  if (report.failures.length === 0) {
    await report.check("all keys are deleted and then restored with two commands", deleteAndRestore, wholeMs);
  }
} finally {
  await writers.stop().catch(() => {});
  await kubernetes?.stop();
  await world.remove();
}
printTable(["accident", "longest write gap", "recovery time"], rows);
console.log(`${writers.writes} acknowledged writes`);
report.finish();
if (report.failures.length > 0) keepScratchDirs();
process.exit();

async function begin(): Promise<void> {
  for (const machine of world.machines) machine.switchOn();
  await world.whole(wholeMs);
  const ended = world.machines.find(({ ends }) => ends > 0);
  if (ended) throw new Error(`${ended.name} exited during bootstrap\n${ended.server?.logTail()}`);
  writers.start();
  await written();
}

async function happen(name: string): Promise<void> {
  writers.longestGapMs = 0;
  const startedMs = performance.now();
  await accidents[name]!(world, random);
  const overMs = performance.now();
  writers.reconnect();
  await world.whole(wholeMs);
  await written();
  if (name === "all hosts get new addresses") await kubernetes?.follow();
  await kubernetes?.works();
  const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;
  rows.push([name, seconds(writers.longestGapMs), seconds(performance.now() - overMs)]);
  console.log(`  ${seconds(performance.now() - startedMs)}: ${rows.at(-1)!.join(", ")}`);
}

/** Waits for the next acknowledged write. */
async function written(): Promise<void> {
  const sinceMs = performance.now();
  await eventually("a write is acknowledged", () => writers.lastWriteMs > sinceMs, { timeoutMs: wholeMs });
}

async function checkWrites(): Promise<void> {
  await writers.stop();
  await writers.check();
  await kubernetes?.check();
}

async function deleteAndRestore(): Promise<void> {
  await writers.stop();
  const revision = await writers.deleteAll();
  await restoreKeys({ world, program, revision, folder: join(dir, "restored"), writers });
}
