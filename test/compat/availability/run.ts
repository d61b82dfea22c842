/**
 * Applies the same faults to etcd and to etclite, and fails where etclite's clients do worse. See DESIGN.md.
 */

import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { Random, seedFrom } from "../../framework/random.ts";
import { Report, skip } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { patroniInstallation } from "../clients/external-clients.ts";
import { describeErrors, describeRound, type Round, resultTable, shortfalls } from "./comparison.ts";
import { isWorse } from "./counts.ts";
import { assertExactlyOnce, churn } from "./exactly-once.ts";
import { type Fault, faults } from "./faults.ts";
import { libraryNames, prepareLibraries } from "./libraries.ts";
import { patroniFailoverSeconds } from "./patroni.ts";
import { staggeredStart, waiterCount } from "./staggered-start.ts";
import { runTrial, type TrialOptions } from "./trial.ts";

const scenarios: Record<string, () => Promise<void>> = {
  churn: checkChurn,
  patroni: comparePatroni,
  "staggered-start": checkStaggeredStart,
};
const names = [...Object.keys(scenarios), ...faults.map(({ name }) => name)];
const { options, binary, dir } = setUpSuite(
  "availability",
  {
    only: { type: "string" },
    clients: { type: "string", default: libraryNames.join() },
    rounds: { type: "string", default: "6" },
    // A fault runs on etcd and on etclite at once, and each cluster with its clients can occupy a CPU.
    parallel: { type: "string", default: String(Math.ceil(availableParallelism() / 2)) },
    cycles: { type: "string", default: "3" },
    seed: { type: "string" },
  },
  `  --only REGEX    the checks that match, of ${names.join()}
                  churn looks for writes that are applied twice while members move in and out of sick states;
                  patroni compares Patroni's failover times; staggered-start restarts all members under jetcd;
                  the others are faults
  --clients LIST  any of ${libraryNames.join()}
  --rounds N      the number of rounds after which a worse median fails (default: 6)
  --parallel N    the number of faults that run at the same time (default: one per two CPUs)
  --cycles N      how often churn goes through the sick states, in about a minute each (default: 3)
  --seed N        selects churn's victims and durations`,
);
const selected = select(names, options.only);

const checkTimeoutMs = 3_600_000;
/** A median of fewer rounds could pass by chance. */
const roundsMin = Math.min(3, Number(options.rounds));
const etcdBinary = await tool("etcd");
const libraries = await prepareLibraries(options.clients.split(","));
const patroniFaults = ["full-disk", "partition"];
const report = new Report();
const results = new Map(faults.map((fault) => [fault, [] as Round[]]));

async function trial(fault: Fault, label: string, overrides: Partial<TrialOptions> = {}) {
  const mountsDisks = fault.diskBytes !== undefined || fault.needsPausableDisk;
  if (mountsDisks && process.getuid?.() !== 0) skip("mounting a disk requires root");

  const trialDir = join(dir, `${fault.name}-${label}`);
  const result = await runTrial(fault, {
    dir: trialDir,
    binary,
    etcdBinary,
    libraries,
    intervalMs: 900,
    ...overrides,
  });
  if (!options.keep) await rm(trialDir, { recursive: true });
  return result;
}

async function compare(fault: Fault): Promise<void> {
  const rounds = results.get(fault)!;
  for (let number = 1; ; number++) {
    const etcdTrial = trial(fault, `${number}-etcd`, { binary: etcdBinary });
    if (fault.needsWholeHost) await etcdTrial;
    const trials = [etcdTrial, trial(fault, `${number}-etclite`)] as const;
    // If one trial fails, the other must still release its disks.
    await Promise.allSettled(trials);
    const [etcd, etclite] = await Promise.all(trials);
    rounds.push({ etcd, etclite });
    console.log(`\n${fault.name}, round ${number}\n${describeRound({ etcd, etclite })}`);

    for (const result of etclite) {
      if (!result.library.resendsWrites) await assertExactlyOnce(result);
    }

    const found = shortfalls(fault, rounds);
    if (found.length === 0 && number >= roundsMin) return;
    assert.ok(number < Number(options.rounds), `etclite has a worse median:\n${found.join("\n")}`);
  }
}

async function comparePatroni(): Promise<void> {
  if (process.getuid?.() !== 0) skip("mounting a disk requires root");
  const installDir =
    (await patroniInstallation()) ?? skip("micromamba, which downloads PostgreSQL, is not installed");

  for (const fault of faults.filter(({ name }) => patroniFaults.includes(name))) {
    const measure = (label: string, server: string) =>
      patroniFailoverSeconds(fault, installDir, {
        dir: join(dir, `patroni-${fault.name}-${label}`),
        binary: server,
        etcdBinary,
      });

    const etcd: number[] = [];
    const etclite: number[] = [];
    for (let number = 1; number <= roundsMin; number++) {
      etcd.push(await measure(`${number}-etcd`, etcdBinary));
      etclite.push(await measure(`${number}-etclite`, binary));
    }

    const summary = `Patroni, ${fault.name}: a new primary after ${etclite} s (etcd: ${etcd} s)`;
    console.log(summary);
    assert.ok(!isWorse(etclite, etcd), summary);
  }
}

async function checkStaggeredStart(): Promise<void> {
  const expected = ["lock: acquired", "watch: changed"].flatMap((line) => Array(waiterCount).fill(line));
  for (const [name, server] of Object.entries({ etcd: etcdBinary, etclite: binary })) {
    const outcomes = await staggeredStart(server, join(dir, `staggered-start-${name}`));
    assert.deepEqual(outcomes, expected, `${name}:\n${outcomes.join("\n")}`);
  }
}

async function checkChurn(): Promise<void> {
  const seed = seedFrom(options.seed);
  console.log(`churn: seed ${seed}`);
  const fault = churn(Number(options.cycles), new Random(seed));
  // Frequent calls make it likely that some are in flight whenever a member changes its state.
  const load = { libraries: libraries.filter(({ resendsWrites }) => !resendsWrites), intervalMs: 200 };

  for (const result of await trial(fault, "etclite", load)) {
    const { library, counts } = result;
    console.log(
      [`churn, ${library.name}: ${JSON.stringify(counts)}`, ...describeErrors("etclite", result)].join("\n"),
    );
    await assertExactlyOnce(result);
    assert.equal(counts["missed events"], 0, `${library.name} has missed events`);
  }
}

const queue = selected.values();
async function runQueued(): Promise<void> {
  for (const name of queue) {
    const fault = faults.find((candidate) => candidate.name === name);
    await report.check(name, fault ? () => compare(fault) : scenarios[name]!, checkTimeoutMs);
  }
}
await Promise.all(Array.from({ length: Number(options.parallel) }, runQueued));

const measured = new Map([...results].filter(([, rounds]) => rounds.length > 0));
if (measured.size > 0) console.log(`\n${resultTable(measured)}\n`);
report.finish();
