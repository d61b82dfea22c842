/**
 * `npm run suite -- start-up`: checks five rules on the binary, from what clients and operators observe.
 *
 * 1. Nothing is deleted that the server cannot create again.
 * 2. No data is served that a reachable peer or backup proves stale, and an offline member still starts.
 * 3. No revision is issued twice, and the term rises with every jump of the revision.
 * 4. Every refusal names the file and a remedy, which leads to a serving member even if it is interrupted.
 * 5. A server whose directories are replaced changes nothing in the new ones, and exits with the reason.
 */

import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { type Random, randomFor, sampleByName, seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { bugs, compileWith } from "./injected-bugs.ts";
import { ObservedCluster, remove, type Shape, Violation } from "./observed-cluster.ts";
import { runbookNames } from "./runbooks.ts";
import { runSequence, type Step, stepNames } from "./sequences.ts";
import { originsOf, stateTrials, type Trial } from "./states.ts";

const { options, binary, dir } = setUpSuite(
  "start-up",
  {
    only: { type: "string" },
    run: { type: "string", default: "" },
    sample: { type: "string" },
    steps: { type: "string" },
    seed: { type: "string" },
    jobs: { type: "string", default: "4" },
    bugs: { type: "boolean", default: false },
  },
  `  --only REGEX    the groups: state/MEMBERS/STATE/BACKUP/ORIGIN and sequence/MEMBERS/STATE/BACKUP
                  state removes, empties, zeroes and renames each entry of real data directories;
                  sequence combines recoveries and the steps of etcd's runbooks
  --run REGEX     the trials of each group, such as "store.db zeroed"
  --sample N      run N random trials of each group (default: every state, and 20 sequences)
  --steps LIST    run this sequence, of ${stepNames.join()},
                  and of copy|move|empty-dir|snap|wal|parts-running|killed|stopped
  --seed S        repeat the random choices of a run, but not its timing
  --jobs N        groups that run concurrently (default 4)
  --bugs          verify that each rule fails on an injected bug`,
);

interface Group {
  readonly name: string;
  readonly shape: Shape;
  prepare(site: ObservedCluster, steps: string | undefined): Promise<Trial[]>;
}

const seed = seedFrom(options.seed);
const report = new Report();

const shapes = ([1, 3, 2] as const)
  .flatMap((size) =>
    (["new", "auto"] as const).flatMap((state) =>
      (["none", "default", "restore"] as const).map((backup): Shape => ({ size, state, backup })),
    ),
  )
  .filter(
    ({ size, state, backup }) => size === 1 || (backup !== "restore" && (size === 3 || state === "auto")),
  );

const groups = shapes.flatMap((shape): Group[] => {
  const label = `${shape.size}/${shape.state}/${shape.backup}`;
  const states = originsOf(shape).map((origin) => ({
    name: `state/${label}/${origin}`,
    shape,
    prepare: (site: ObservedCluster) => stateTrials(site, origin),
  }));
  const restores = shape.backup === "restore" || (shape.backup === "default" && shape.state === "auto");
  if (!restores || shape.size === 2) return states;
  return [
    {
      name: `sequence/${label}`,
      shape,
      prepare: async (site, steps) => sequenceTrials(site, randomFor(seed, label), steps),
    },
    ...states,
  ];
});

function sequenceTrials(site: ObservedCluster, choices: Random, steps: string | undefined): Trial[] {
  const drawStep = (): Step => choices.pick<Step>(choices.chance(1 / 3) ? runbookNames : stepNames);
  const draw = () => Array.from({ length: choices.between(2, 5) }, drawStep).join();
  return (steps ? [steps] : Array.from({ length: Number(options.sample ?? 20) }, draw)).map((name) => ({
    name,
    run(random) {
      site.reset();
      return runSequence(site, name.split(",") as Step[], random);
    },
  }));
}

async function runGroup(group: Group): Promise<void> {
  const site = await ObservedCluster.create(binary, mkdtempSync(join(dir, "site-")), group.shape);
  const fail = (name: string, error: unknown) => report.fail(name, site.describe(error));
  const all = await group.prepare(site, options.steps).catch((error) => void fail(group.name, error));
  await site.kill();

  const matching = (all ?? []).filter(({ name }) => new RegExp(options.run).test(name));
  const groupSeed = randomFor(seed, group.name).next();
  const trials = sampleByName(groupSeed, matching, Number(options.sample ?? Infinity));
  for (const trial of trials) {
    const name = `${group.name} ${trial.name}`;
    await trial.run(randomFor(seed, name)).then(
      (note) => report.pass(name, note),
      (error) => fail(name, error),
    );
    await site.kill();
  }
  if (!options.keep) for (const path of [site.disks, join(site.dir, "image")]) remove(path);
}

async function runCheck(server: string, name: string): Promise<void> {
  const group = groups.find((one) => name.startsWith(`${one.name} `))!;
  const trial = name.slice(group.name.length + 1);
  const site = await ObservedCluster.create(server, mkdtempSync(join(dir, "site-")), group.shape);
  try {
    await (await group.prepare(site, trial)).find((one) => one.name === trial)!.run(randomFor(seed, name));
  } finally {
    await site.kill();
  }
}

console.log(`seed ${seed}`);
if (options.bugs) {
  for (const bug of bugs) {
    const detect = async () => {
      await runCheck(binary, bug.check);
      const faulty = await compileWith(bug, mkdtempSync(join(dir, "bug-")));
      await assert.rejects(
        runCheck(faulty, bug.check),
        (error) => error instanceof Violation && error.rule === bug.rule,
      );
    };
    await report.check(`"${bug.rule}" fails on a bug in ${bug.patch[0]}`, detect, 900_000);
  }
} else {
  const selected = select(
    groups.map(({ name }) => name),
    options.only,
  );
  const queue = groups.filter(({ name }) => selected.includes(name));
  const work = async () => {
    while (queue.length > 0) await runGroup(queue.shift()!);
  };
  await Promise.all(Array.from({ length: Number(options.jobs) }, work));
}
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
