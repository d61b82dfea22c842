/**
 * `npm run suite -- self-healing`: runs three self-healing members (`--initial-cluster-state auto`) through data
 * loss, corruption, joins, leaves and address changes while clients write and watch. The checks are those of
 * the faults suite (../faults/DESIGN.md).
 */
import { join } from "node:path";
import { seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { FaultRun } from "../faults/fault-run.ts";
import type { NemesisContext } from "../faults/faults.ts";
import { printReport } from "../faults/print-report.ts";
import { MembershipChurn, type Step, steps } from "./membership-churn.ts";

const { options, binary, dir } = setUpSuite(
  "self-healing",
  {
    only: { type: "string", default: steps.join() },
    rounds: { type: "string", default: "40" },
    seed: { type: "string" },
    verbose: { type: "boolean", short: "v", default: false },
  },
  `  --only LIST     any of ${steps.join()}
  --rounds N      number of steps, cycling through the list (default 40)
  --seed S        repeat the random choices of a run, but not its timing
  --verbose, -v   log each step`,
);

const seed = seedFrom(options.seed);
const startedMs = performance.now();
const log = (line: string): void => {
  if (options.verbose) console.log(`${((performance.now() - startedMs) / 1000).toFixed(1)} s  ${line}`);
};
const rounds = Number(options.rounds);
const chosen = options.only.split(",") as Step[];
const report = new Report();
console.log(`seed ${seed}`);
await report.check(
  "membership recovers automatically and no data is lost",
  async () => {
    const nemesis = (context: NemesisContext) => new MembershipChurn(context, chosen, rounds);
    const settings = { "initial-cluster-state": "auto" };
    const run = {
      binary,
      dir: join(dir, "cluster"),
      seed,
      nemesis,
      settings,
      hasNetwork: false,
      log,
    };
    printReport(await new FaultRun(run).run());
  },
  rounds * 120_000 + 300_000,
);
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
