/**
 * `npm run suite -- systemd`: installs the Debian package in containers that run systemd, follows the
 * production guide and the disaster recovery runbook, and injects faults. Needs root.
 */
import { Report } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { checkCluster } from "./cluster.ts";
import { diskChecks } from "./disks.ts";
import { Host } from "./host.ts";
import { initChecks } from "./init.ts";
import { enterLab, runInNamespaces } from "./lab.ts";
import { checkWithoutSystemd, packageChecks } from "./package.ts";
import { processChecks } from "./process.ts";
import { runbookChecks } from "./runbook.ts";

const { options, binary, dir } = setUpSuite(
  "systemd",
  {
    only: { type: "string" },
    file: { type: "string" },
    jobs: { type: "string", default: "3" },
    inside: { type: "string" },
  },
  `  --only REGEX    the checks, whose names begin with "cluster", "process", "disk", "init", "package" or "runbook".
                  Those of "cluster" run together
  --file PATH     the package to test (default: one that is built from the server binary)
  --jobs N        checks that run at the same time (default: 3)`,
);
const groups = Object.entries({
  process: processChecks,
  disk: diskChecks,
  init: initChecks,
  package: packageChecks,
  runbook: runbookChecks,
});
const names = groups.flatMap(([group, checks]) => Object.keys(checks).map((title) => `${group}: ${title}`));
const withoutSystemd = "package: is installed, enabled and purged on a minimal Debian without systemd";
const selected = select(["cluster", ...names, withoutSystemd], options.only);
if (options.inside === undefined) process.exit(await runInNamespaces(dir, binary, options.file));

const lab = await enterLab(options.inside);
const report = new Report();
const jobs: (() => Promise<void>)[] = selected.includes("cluster") ? [() => checkCluster(lab, report)] : [];

for (const [group, checks] of groups) {
  for (const [title, check] of Object.entries(checks)) {
    const name = `${group}: ${title}`;
    const onNewHost = async () => {
      await using host = await Host.create(lab);
      await host.explainFailure(() => check(host));
    };
    if (selected.includes(name)) jobs.push(() => report.check(name, onNewHost, 420_000));
  }
}

if (selected.includes(withoutSystemd))
  jobs.push(() => report.check(withoutSystemd, () => checkWithoutSystemd(lab), 420_000));

async function runJobs(): Promise<void> {
  for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) await job();
}

await Promise.all(Array.from({ length: Number(options.jobs) }, runJobs));
report.finish();
process.exit();
