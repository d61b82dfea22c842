/** `npm run suite -- power-cut`: cuts the power of the disk below a real Linux kernel. See DESIGN.md. */

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { randomFor, seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { printTable } from "../../framework/table.ts";
import { buildBootFiles, defaultKernel, installPackages } from "./boot-files.ts";
import { type FileSystem, fileSystems } from "./file-systems.ts";
import { Guest } from "./guest.ts";
import { checkLostLocks } from "./lost-locks.ts";
import type { Phase, Scenario } from "./recorded-server.ts";
import { compileWithSwitches, environmentWithout, syncSites } from "./removed-syncs.ts";
import { automaticRestore, backup, restore, store, wal } from "./scenarios.ts";
import { snapshot } from "./snapshot-scenario.ts";
import { DataLossError, runTrial, type TrialResult } from "./trial.ts";

const { options, binary, dir } = setUpSuite(
  "power-cut",
  {
    only: { type: "string" },
    seed: { type: "string" },
    samples: { type: "string", default: "4" },
    kernel: { type: "string", default: defaultKernel() },
    guests: { type: "string", default: String(Math.min(availableParallelism() + 1, 4)) },
    unsafe: { type: "boolean", default: false },
    bugs: { type: "boolean", default: false },
    without: { type: "string" },
  },
  `  --only REGEX    run only the checks that match, such as '^f2fs/' or '/(wal|wal-fua)$'
  --seed S        reproduces a run's random choices, but not its timing
  --samples N     cuts of each kind that is chosen at random (default 4)
  --kernel NAME   the guest's kernel package, such as linux-image-6.12-amd64 (default: the distribution's)
  --guests N      guests that run in parallel (default: one more than there are cores, up to 4)
  --unsafe        include ext2, and ext4 without a journal or with fast_commit, on which Debian 12 loses synced data
  --bugs          remove one necessary sync at a time, and require a trial to lose data
  --without LIST  run the trials once without each of these syncs, which removed-syncs.ts names;
                  like --bugs, it also removes the paced write-back`,
);

interface Trial {
  readonly name: string;
  readonly fileSystem: FileSystem;
  readonly scenario: Scenario;
  readonly hasFua: boolean;
  /** The name of the sync that the guest's binary omits. */
  readonly removedSync?: string;
}

const mainScenarios = { store, snapshot, "automatic-restore": automaticRestore, restore, backup };
const phases: readonly Phase[] = [
  "first start",
  "rotation",
  "checkpoint",
  "compaction",
  "snapshot",
  "restore",
  "backup",
];
const trialTimeoutMs = 1_200_000;
const nfsCheck = "nfs/lost-locks";

function trialsOn(fileSystem: FileSystem): Trial[] {
  const scenarios = { ...(fileSystem.isMain ? mainScenarios : {}), wal, "wal-fua": wal };
  return Object.entries(scenarios).map(([name, scenario]) => ({
    name: `${fileSystem.name}/${name}`,
    fileSystem,
    scenario,
    hasFua: name === "wal-fua",
  }));
}

function chooseTrials(): Trial[] {
  const all = fileSystems.filter(({ isUnsafe }) => options.unsafe || !isUnsafe).flatMap(trialsOn);
  const without = (trial: Trial, removedSync: string) => ({
    ...trial,
    removedSync,
    name: `${trial.name} without ${removedSync}`,
  });

  if (options.bugs) {
    return syncSites.flatMap((site) =>
      all.filter(({ name }) => name === site.neededIn).map((trial) => without(trial, site.name)),
    );
  }
  return options.without?.split(",").flatMap((name) => all.map((trial) => without(trial, name))) ?? all;
}

const seed = seedFrom(options.seed);
console.log(`seed ${seed}`);
const trials = chooseTrials();
const names = trials.map(({ name }) => name);
const keepsSyncs = !options.bugs && options.without === undefined;
if (keepsSyncs) names.push(nfsCheck);

const selected = select(names, options.only);
const queue = trials.filter(({ name }) => selected.includes(name));
const removesSyncs = queue.some(({ removedSync }) => removedSync !== undefined);

await installPackages();
const guestBinary = removesSyncs ? await compileWithSwitches(join(dir, "patched")) : binary;
const bootFiles = await buildBootFiles(options.kernel, guestBinary, dir);

const report = new Report();
const results: { readonly trial: Trial; readonly result: TrialResult }[] = [];
let kernelVersion = "";

function run(trial: Trial, guest: Guest): Promise<TrialResult> {
  return runTrial({
    ...trial,
    guest,
    binary,
    dir: join(dir, trial.name.replaceAll(/\W/g, "-")),
    random: randomFor(seed, trial.name),
    samples: Number(options.samples),
    environment: trial.removedSync === undefined ? "" : environmentWithout(trial.removedSync),
  });
}

async function expectNoLoss(trial: Trial, guest: Guest): Promise<void> {
  const result = await run(trial, guest);
  const { cuts, trees, flushes, fuaWrites } = result;
  console.log(
    `${trial.name}: ${flushes} flushes, ${fuaWrites} FUA writes; ${cuts} cuts left ${trees} distinct trees`,
  );

  for (const [phase, count] of Object.entries(result.phases)) {
    if (count === 0) throw new Error(`no cut fell inside a ${phase}`);
    console.log(`${trial.name}: ${count} cuts inside a ${phase}`);
  }
  results.push({ trial, result });
}

async function expectLoss(trial: Trial, guest: Guest): Promise<void> {
  try {
    await run(trial, guest);
  } catch (error) {
    if (!(error instanceof DataLossError)) throw error;
    console.log(`${trial.name}: ${error.message.split("\n")[0]}`);
    return;
  }
  throw new Error("no power cut lost data");
}

async function workOnQueue(index: number): Promise<void> {
  let guest: Guest | undefined;
  for (let trial = queue.shift(); trial !== undefined; trial = queue.shift()) {
    guest ??= await Guest.boot(bootFiles, join(dir, `guest-${index}-${queue.length}`));
    kernelVersion = await guest.run("uname -r");

    const check = options.bugs ? expectLoss : expectNoLoss;
    const [current, currentGuest] = [trial, guest];
    await report.check(trial.name, () => check(current, currentGuest), trialTimeoutMs);

    // A failed trial may have left the disk mounted.
    const mounts = await guest.run("cat /proc/mounts").catch(() => undefined);
    const isClean = mounts !== undefined && !/ \/(data|under) /.test(mounts);
    if (isClean) continue;

    guest.stop();
    guest = undefined;
  }
  guest?.stop();
}

async function checkNfs(): Promise<void> {
  const guest = await Guest.boot(bootFiles, join(dir, "guest-nfs"));
  await report.check(nfsCheck, () => checkLostLocks(guest, randomFor(seed, nfsCheck)), trialTimeoutMs);
  guest.stop();
}

function printResults(): void {
  const sum = (counts: readonly number[]) => counts.reduce((a, b) => a + b, 0);
  const rows = [];
  for (const fileSystem of fileSystems) {
    const own = results.filter(({ trial }) => trial.fileSystem === fileSystem);
    if (own.length === 0) continue;

    const walCuts = (hasFua: boolean) =>
      sum(
        own.map(({ trial, result }) => (trial.scenario === wal && trial.hasFua === hasFua ? result.cuts : 0)),
      );
    const phaseCuts = phases.map((phase) => sum(own.map(({ result }) => result.phases[phase] ?? 0)));
    const total = sum(own.map(({ result }) => result.cuts));
    rows.push([fileSystem.name, walCuts(false), walCuts(true), ...phaseCuts, total]);
  }
  printTable(["file system", "puts", "puts, FUA", ...phases, "all cuts"], rows);

  if (report.failures.length > 0) return;

  const cuts = sum(results.map(({ result }) => result.cuts));
  console.log(`${cuts} power cuts on ${rows.length} file systems under Linux ${kernelVersion} lost nothing`);
}

if (selected.includes(nfsCheck)) await checkNfs();
await Promise.all(Array.from({ length: Number(options.guests) }, (_, index) => workOnQueue(index)));
if (results.length > 0) printResults();
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
