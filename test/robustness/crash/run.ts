/** `npm run suite -- crash`: tests kills, corruption and disk stalls. See DESIGN.md for the checks. */

import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { randomFor, seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { absenceTrials } from "./absence-trials.ts";
import { corruptionTrials } from "./corruption-trials.ts";
import { diskBudgetTrials } from "./disk-budget-trials.ts";
import { fullDiskTrials } from "./full-disk-trials.ts";
import { killTrials } from "./kill-trials.ts";
import { readOnlyTrials } from "./read-only-trials.ts";
import { recoveryTrials } from "./recovery-trials.ts";
import { spaceTrials } from "./space-trials.ts";
import { stallTrials } from "./stall-trials.ts";
import { sweepStore } from "./sweep.ts";
import { syscallTrials } from "./syscall-trials.ts";
import { walTrials } from "./wal-trials.ts";

const groups = [
  "kill",
  "damage",
  "sweep",
  "wal",
  "recovery",
  "syscalls",
  "stall",
  "full",
  "budget",
  "space",
  "read-only",
];
const { options, binary, dir } = setUpSuite(
  "crash",
  {
    only: { type: "string" },
    run: { type: "string", default: "" },
    kills: { type: "string", default: "100" },
    "sweep-step": { type: "string", default: "64" },
    damages: { type: "string", default: "60" },
    calls: { type: "string", default: "all" },
    call: { type: "string", default: "" },
    verbose: { type: "boolean", default: false },
    seed: { type: "string" },
    flag: { type: "string", multiple: true, default: [] },
  },
  `  --only REGEX    the groups that match, of ${groups.join()}
                  (default: the first three; stall needs Linux and strace, and the last four need root on Linux, to mount disks)
                  wal crashes the WAL alone; recovery tests the ways out of a lost or corrupt WAL or database;
                  syscalls fails the file system calls of each operation, one at a time (needs Linux 5.19 and Go);
                  stall, full and read-only are those disk failures; budget checks the disk space that a member needs;
                  space uses disks whose free space misleads, and disks too small for a copy (needs btrfs-progs and Go)
  --run REGEX     only checks whose name matches
  --kills N       number of kills (default 100)
  --damages N     trials per kind of corruption (default 60)
  --sweep-step N  corrupt every Nth byte of a standalone store, one at a time (default 64)
  --calls N       how many system calls of each operation fail (default: all)
  --call REGEX    only the system calls that match, such as "^lookup .*/snap/db 2$"
  --verbose       print each failed system call, and the error that it caused
  --seed S        reproduces a run's random choices, but not its timing
  --flag F        a flag for the server; may be repeated`,
);

const seed = seedFrom(options.seed);
const parts = select(groups, options.only, ["kill", "damage", "sweep"]);
const common = {
  binary,
  dir,
  workers: 48,
  flags: options.flag,
} as const;
console.log(`seed ${seed}`);

const report = new Report({ filter: new RegExp(options.run) });
if (parts.includes("kill")) {
  const kills = Number(options.kills);
  await report.check(
    `${kills} kills under load lose no acknowledged write`,
    async () => {
      const totals = await killTrials({ ...common, random: randomFor(seed, "kill"), kills });
      const starts = totals.startMs.toSorted((a, b) => a - b);
      console.log(
        `${totals.kills} kills (${totals.killsWhileStarting} while starting), ${totals.terms} clean shutdowns; ` +
          `${totals.acknowledged} operations acknowledged, ${totals.openDone} indeterminate ones applied, ` +
          `${totals.leaseEnds} leases with keys expired or revoked; revision ${totals.revision}; start to healthy: median ` +
          `${Math.round(starts[starts.length >> 1] ?? 0)} ms, longest ${Math.round(starts.at(-1) ?? 0)} ms`,
      );
    },
    kills * 30_000 + 120_000,
  );
}
if (parts.includes("damage")) {
  try {
    await corruptionTrials({
      ...common,
      random: randomFor(seed, "damage"),
      trials: Number(options.damages),
      report,
    });
  } catch (error) {
    // The server misbehaved before any corruption was injected.
    report.fail("workload before corruption", error instanceof Error ? `${error.stack}` : String(error));
  }
}
if (parts.includes("wal")) await walTrials(report, seed, Number(options.kills));
if (parts.includes("recovery")) await recoveryTrials(report, common);
if (parts.includes("syscalls")) {
  const calls = options.calls === "all" ? Number.POSITIVE_INFINITY : Number(options.calls);
  const callFilter = new RegExp(options.call);
  await syscallTrials(report, { binary, dir, seed, calls, callFilter, isVerbose: options.verbose });
}
if (parts.includes("stall")) {
  // The kill trials have left their data in `dir`.
  const stallDir = mkdtempSync(join(dir, "stall-"));
  await stallTrials({ ...common, dir: stallDir, random: randomFor(seed, "stall"), report });
}
if (parts.includes("full")) await fullDiskTrials(report, common);
if (parts.includes("full")) await absenceTrials(report, common);
if (parts.includes("budget")) await diskBudgetTrials(report, common);
if (parts.includes("space")) await spaceTrials(report, common);
if (parts.includes("read-only")) await readOnlyTrials(report, common);
if (parts.includes("sweep")) {
  const step = Number(options["sweep-step"]);
  await report.check(
    `corruption of every ${step}th byte of a store is reported and never served`,
    () => sweepStore(join(dir, "sweep"), { seed, step }),
    3_600_000,
  );
}
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
