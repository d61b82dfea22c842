/**
 * `npm run suite -- soak`: injects a series of failures into three hosts with TLS, authentication and
 * backups while clients write. The cluster must recover unattended, except from the last failure, in which
 * all keys are deleted.
 */

import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { kubeBinaries } from "../../compat/kubernetes/control-planes.ts";
import { continueInPrivateNetwork } from "../../framework/hosts/network.ts";
import { Random, seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { printTable } from "../../framework/table.ts";
import { accidents } from "./accidents.ts";
import { Kubernetes } from "./kubernetes.ts";
import { restoreKeys } from "./restore-keys.ts";
import { UnattendedCluster } from "./unattended-cluster.ts";
import { Writers } from "./writers.ts";

const { options, binary, dir } = setUpSuite(
  "soak",
  {
    accidents: { type: "string" },
    only: { type: "string" },
    minutes: { type: "string", default: "15" },
    kubernetes: { type: "boolean", default: false },
    seed: { type: "string" },
  },
  `  --accidents N   number of accidents (one of each kind)
  --only REGEX    the accidents whose names match
  --minutes N     minimum duration over which they are spread (15)
  --kubernetes    also run a Kubernetes control plane on the cluster
  --seed S        repeat the random choices of a run, but not its timing`,
);

if (options.kubernetes) await kubeBinaries();
await continueInPrivateNetwork(import.meta.filename);

const diskBytes = 192 * 1024 * 1024;
/** Time allowed for the cluster to become healthy again on a heavily loaded host. */
const recoveryTimeoutMs = 240_000;

const seed = seedFrom(options.seed);
const random = new Random(seed);
const report = new Report();
const names = select(Object.keys(accidents), options.only);
const count = Number(options.accidents ?? names.length);
const everyMs = (Number(options.minutes) * 60_000) / count;
console.log(`seed ${seed}`);

const world = await UnattendedCluster.create(binary, dir, diskBytes);
const writers = new Writers(() => world.connect());
const rows: string[][] = [];
let kubernetes: Kubernetes | undefined;
try {
  await report.check("three members bootstrap a cluster", bootstrap, recoveryTimeoutMs);
  if (options.kubernetes) {
    const start = async () => {
      kubernetes = await Kubernetes.start(world, binary, join(dir, "kubernetes"));
      await kubernetes.createAndRead();
    };
    await report.check("Kubernetes starts on the cluster", start, 3_600_000);
  }
  // Every accident runs once, in random order, before any is repeated.
  let remaining: string[] = [];
  for (let number = 0; number < count && report.failures.length === 0; number++) {
    if (remaining.length === 0) remaining = [...names];
    const [name] = remaining.splice(random.below(remaining.length), 1);
    const startedMs = performance.now();
    await report.check(name!, () => inject(name!), 2 * recoveryTimeoutMs);
    await pause(Math.max(0, everyMs - (performance.now() - startedMs)));
  }
  await report.check("no acknowledged write is lost", checkWrites, recoveryTimeoutMs);
  if (report.failures.length === 0) {
    await report.check(
      "all keys are deleted and then restored with two commands",
      deleteAndRestore,
      recoveryTimeoutMs,
    );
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

async function bootstrap(): Promise<void> {
  await world.bootAll();
  await world.waitUntilHealthy(recoveryTimeoutMs);
  const exited = world.members.find(({ hasExited }) => hasExited);
  if (exited) throw new Error(`${exited.name} exited during bootstrap\n${exited.host.log.slice(-4000)}`);
  writers.start();
  await waitForWrite();
}

async function inject(name: string): Promise<void> {
  writers.longestGapMs = 0;
  const startedMs = performance.now();
  await accidents[name]!(world, random);
  const overMs = performance.now();
  writers.reconnect();
  await world.waitUntilHealthy(recoveryTimeoutMs);
  await waitForWrite();
  if (name === "all hosts get new addresses") await kubernetes?.restart();
  await kubernetes?.createAndRead();
  const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;
  rows.push([name, seconds(writers.longestGapMs), seconds(performance.now() - overMs)]);
  console.log(`  ${seconds(performance.now() - startedMs)}: ${rows.at(-1)!.join(", ")}`);
}

/** Waits for the next acknowledged write. */
async function waitForWrite(): Promise<void> {
  const sinceMs = performance.now();
  await eventually("a write is acknowledged", () => writers.lastWriteMs > sinceMs, {
    timeoutMs: recoveryTimeoutMs,
  });
}

async function checkWrites(): Promise<void> {
  await writers.stop();
  await writers.check();
  await kubernetes?.check();
}

async function deleteAndRestore(): Promise<void> {
  await writers.stop();
  const revision = await writers.deleteAll();
  await restoreKeys({ world, binary, revision, dir: join(dir, "restored"), writers });
}
