/**
 * `npm run suite -- power`: simulates power failures that lose unsynced writes. See DESIGN.md for the checks.
 */

import { join } from "node:path";
import { randomFor, seedFrom } from "../../framework/random.ts";
import { Report, skip } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { WrongDataError } from "../crash/model.ts";
import { firstStarts } from "./first-starts.ts";
import { hungShare } from "./hung-share.ts";
import { importTrials } from "./import-trials.ts";
import { powerDiskUnsupportedReason } from "./power-disk.ts";
import { type SingleOptions, singleTrials } from "./single-trials.ts";
import { snapshotTrials } from "./snapshot-trials.ts";
import { toolTrials } from "./tool-trials.ts";
import type { TrialOptions } from "./trial-options.ts";

type Trials = (options: TrialOptions) => Promise<string>;

const single =
  (more: Pick<SingleOptions, "flags" | "loadMs" | "fillsLog">): Trials =>
  (options) =>
    singleTrials({ ...options, ...more });

/** The scenarios, each with its relative share of the power failures. */
const parts: Readonly<Record<string, { readonly share: number; readonly trials: Trials }>> = {
  first: { share: 10, trials: firstStarts },
  log: { share: 25, trials: single({ flags: [], loadMs: 300 }) },
  // Entries trimmed from the WAL must be durable in the store.
  store: { share: 20, trials: single({ flags: ["--snapshot-count=200"], loadMs: 1_500 }) },
  segments: {
    share: 15,
    trials: single({ flags: ["--snapshot-count=20", "--max-wals=1"], loadMs: 100, fillsLog: true }),
  },
  snapshot: { share: 15, trials: snapshotTrials },
  import: { share: 15, trials: importTrials },
  tools: { share: 10, trials: toolTrials },
};

/** Negative controls: disks that acknowledge syncs of these files or directories without performing them. */
const ignoredSyncCases = [
  { what: "the WAL", part: "log", ignoreSyncs: "\\.wal$" },
  { what: "the store", part: "store", ignoreSyncs: "^store\\.db" },
  { what: "directories", part: "first", ignoreSyncs: "^(member|wal|store|snap|etclite)?$" },
];
const lossesUntilFound = 20;

const groups = [...Object.keys(parts), "lies", "share"];
const { options, binary, dir } = setUpSuite(
  "power",
  {
    only: { type: "string" },
    rounds: { type: "string", default: "300" },
    seed: { type: "string" },
  },
  `  --only REGEX    the groups that match, of ${groups.join()}
  --rounds N      total number of power failures (default 300)
  --seed S        reproduces a run's random choices, but not its timing`,
);

const seed = seedFrom(options.seed);
const chosen = select(groups, options.only);
const rounds = Number(options.rounds);
console.log(`seed ${seed}`);

const report = new Report();
const why = powerDiskUnsupportedReason();
const optionsFor = (name: string, losses: number): TrialOptions => ({
  binary,
  dir: join(dir, name),
  random: randomFor(seed, name),
  workers: 24,
  losses,
});

let survived = 0;
const shares = chosen.reduce((sum, name) => sum + (parts[name]?.share ?? 0), 0);
for (const [name, part] of Object.entries(parts)) {
  if (!chosen.includes(name)) continue;
  const losses = Math.ceil((rounds * part.share) / shares);
  await report.check(
    `${name}: ${losses} power failures lose no acknowledged write`,
    async () => {
      if (why !== undefined) skip(why);
      console.log(await part.trials(optionsFor(name, losses)));
      survived += losses;
    },
    losses * 30_000 + 300_000,
  );
}
if (chosen.includes("lies")) {
  for (const { what, part, ignoreSyncs } of ignoredSyncCases) {
    await report.check(
      `detects a disk that does not sync ${what}`,
      async () => {
        if (why !== undefined) skip(why);
        const trials = parts[part]!.trials({
          ...optionsFor(`lie-${part}`, lossesUntilFound),
          ignoreSyncs,
        });
        const found = await trials.then(
          () => undefined,
          (error: Error) => error,
        );
        if (found === undefined)
          throw new Error(`no data loss detected after ${lossesUntilFound} power failures`);
        const isLoss = found instanceof WrongDataError || /before it was healthy/.test(found.message);
        if (!isLoss) throw found;
      },
      600_000,
    );
  }
}
if (chosen.includes("share")) {
  await report.check(
    "a hung share with the logs, the backup and the certificates stalls neither a write nor the stop",
    async () => {
      if (why !== undefined) skip(why);
      console.log(await hungShare(optionsFor("share", 0)));
    },
    300_000,
  );
}
if (survived > 0) console.log(`${survived} power failures lost no acknowledged writes`);
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
