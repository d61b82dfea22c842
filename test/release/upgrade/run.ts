/**
 * `npm run suite -- upgrade`: upgrades three members from a released version to the binary under test and
 * back, one at a time, while clients write and watch. The checks are those of the faults suite
 * (../../robustness/faults/DESIGN.md).
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { seedFrom } from "../../framework/random.ts";
import { releasedBinary, releasedVersions } from "../../framework/released.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { buildGoBinary } from "../../framework/tools.ts";
import { FaultRun } from "../../robustness/faults/fault-run.ts";
import type { NemesisContext } from "../../robustness/faults/faults.ts";
import { printReport } from "../../robustness/faults/print-report.ts";
import { RollingUpgrade, snapshotCount } from "./rolling-upgrade.ts";

const { options, binary, dir } = setUpSuite(
  "upgrade",
  { seed: { type: "string" }, verbose: { type: "boolean", short: "v", default: false } },
  `  --seed S        repeat the clients' operations, but not their timing
  --verbose, -v   log each step`,
);

const seed = seedFrom(options.seed);
const log = (line: string): void => {
  if (options.verbose) console.log(line);
};
const report = new Report();
console.log(`seed ${seed}`);

await report.check(
  "log-fields.txt matches the Raft log fields of etcd 3.7.4",
  async () => {
    const { stdout } = await mustExec(await buildGoBinary("test/tools/log-fields"), []);
    const table = readFileSync(join(repository, "test/release/log-fields.txt"), "utf8");
    if (stdout !== table)
      throw new Error(`test/release/log-fields.txt differs from etcd's fields:\n${stdout}`);
  },
  600_000,
);

for (const version of releasedVersions) {
  const name = `three members upgrade from ${version} to the current build and back without data loss`;
  const released = await releasedBinary(version);
  if (released === undefined) {
    report.skipped(name, `${version} is not released: this clone has no tag v${version}`);
    continue;
  }

  const binaries = new Map([
    ["the current build", binary],
    [version, released],
  ]);
  const nemesis = (context: NemesisContext) => new RollingUpgrade(context, binaries);
  await report.check(
    name,
    async () => {
      const paths = { binary: released, dir: join(dir, version) };
      printReport(await new FaultRun({ ...paths, seed, nemesis, snapshotCount, log }).run());
    },
    900_000,
  );
}
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();
