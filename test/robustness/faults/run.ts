/**
 * `npm run suite -- faults`: injects seeded faults into a three-member cluster and checks what clients
 * observe. See DESIGN.md.
 */

import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { SharedDatabase } from "../../framework/cluster/shared-database.ts";
import { seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { WitnessServer } from "../witness/test-witness.ts";
import { FaultRun } from "./fault-run.ts";
import { Faults, type NemesisContext } from "./faults.ts";
import { lostMajority } from "./lost-majority.ts";
import { MembershipChurn, type Step, steps } from "./membership-churn.ts";
import { checkWithPorcupine } from "./porcupine.ts";
import { printReport } from "./print-report.ts";
import type { OnHistory } from "./register-keys.ts";

const groups = ["lost-majority", "faults", "self-healing"];
const { options, binary, dir } = setUpSuite(
  "faults",
  {
    minutes: { type: "string", default: "10" },
    seed: { type: "string" },
    only: { type: "string" },
    "shared-log": { type: "boolean", default: false },
    witness: { type: "string" },
    steps: { type: "string", default: steps.join() },
    rounds: { type: "string", default: "40" },
    verbose: { type: "boolean", short: "v", default: false },
  },
  `  --only REGEX    the groups that match, of ${groups.join()} (default: the first two)
                  in self-healing, members with --initial-cluster-state auto lose data, join, leave and change address
  --minutes N     duration of fault injection (default 10)
  --shared-log    runs the members on PostgreSQL, adds database faults, and omits lost-majority
  --witness KIND  runs two members with a witness in etcd, s3 or minio, cuts their links to it, and omits lost-majority
  --steps LIST    the steps of self-healing: any of ${steps.join()}
  --rounds N      number of those steps, cycling through the list (default 40)
  --seed S        reproduces a run's random choices, but not its timing
  --verbose, -v   logs each fault`,
);

const seed = seedFrom(options.seed);
const startedMs = performance.now();
const log = (line: string): void => {
  if (options.verbose) console.log(`${((performance.now() - startedMs) / 1000).toFixed(1)} s  ${line}`);
};
const parts = select(groups, options.only, ["lost-majority", "faults"]);
const report = new Report();
console.log(`seed ${seed}`);

if (parts.includes("lost-majority") && !options["shared-log"] && options.witness === undefined) {
  const name = "the survivor of a lost majority recovers as a single member and grows back to three";
  await report.check(name, () => lostMajority(binary, join(dir, "lost-majority")), 180_000);
}
if (parts.includes("faults")) {
  const minutes = Number(options.minutes);
  const database = options["shared-log"] ? await SharedDatabase.start({ hasLinks: true }) : undefined;
  const hub = options.witness ? await WitnessServer.start(options.witness, join(dir, "witness")) : undefined;
  const witness = await hub?.newWitness();
  const required = [/^kill/, /^pause/, /^isolate/];
  if (database) required.push(/^failover/, /^database link/);
  if (hub) required.push(/^witness link/);
  const nemesis = (stage: NemesisContext) => new Faults(stage, minutes, required);
  const histories = join(dir, "histories.jsonl");
  const onHistory: OnHistory = (calls) => appendFileSync(histories, `${JSON.stringify(calls)}\n`);
  await report.check(
    `${minutes} minutes of faults violate no guarantee`,
    async () =>
      printReport(
        await new FaultRun({ binary, dir, seed, nemesis, database, witness, onHistory, log }).run(),
      ),
    minutes * 60_000 + 600_000,
  );
  await database?.close();
  await hub?.close();
  await report.check("porcupine agrees", () => checkWithPorcupine(histories), 3_600_000);
}
if (parts.includes("self-healing")) {
  const rounds = Number(options.rounds);
  const chosen = options.steps.split(",") as Step[];
  const run = {
    binary,
    dir: join(dir, "self-healing"),
    seed,
    nemesis: (stage: NemesisContext) => new MembershipChurn(stage, chosen, rounds),
    settings: { "initial-cluster-state": "auto" },
    hasNetwork: false,
    log,
  };
  await report.check(
    "membership recovers automatically and no data is lost",
    async () => printReport(await new FaultRun(run).run()),
    rounds * 120_000 + 300_000,
  );
}
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
