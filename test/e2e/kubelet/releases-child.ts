/** Starts the node and runs the parts. `run.ts` starts it on a private host. */
import { enterHost } from "../../framework/containers/host.ts";
import { Report } from "../../framework/report.ts";
import { defaultSteps } from "./defaults.ts";
import { downgradeSteps } from "./downgrade.ts";
import { lifecycleSteps } from "./lifecycle.ts";
import { manualSteps } from "./manual.ts";
import { Node, type Setup } from "./node.ts";
import { Release, type Step } from "./release.ts";
import { sharedLogSteps } from "./shared-log.ts";

type Part = (release: Release, step: Step) => Promise<void>;

const stepTimeoutMs = 300_000;
const setup = await enterHost<Setup>();
const node = await Node.start(setup);
const report = new Report();

// The parts mostly wait for probes and pauses, so the longest one runs concurrently with the rest.
await Promise.all([
  runParts({ lifecycle: lifecycleSteps, downgrade: downgradeSteps }),
  runParts({ defaults: defaultSteps, manual: manualSteps, "shared-log": sharedLogSteps }),
]);
report.finish();
process.exit();

async function runParts(parts: Readonly<Record<string, Part>>): Promise<void> {
  for (const [name, part] of Object.entries(parts)) {
    if (!setup.only.includes(name)) continue;
    const release = await Release.prepare(node, name);
    await part(release, stepsOf(release));
    await release.run("helm uninstall etclite --ignore-not-found");
  }
}

/** After a failure, the state of the release is unknown, so its remaining steps are skipped. */
function stepsOf(release: Release): Step {
  let hasFailed = false;
  return async (title, body) => {
    const name = `${release.namespace}: ${title}`;
    if (hasFailed) return report.skipped(name, "an earlier step has failed");

    const described = () =>
      body().catch(async (error: Error) => {
        throw `${error.stack}\n${await release.describe()}`;
      });
    await report.check(name, described, stepTimeoutMs);
    hasFailed = report.failures.includes(name);
  };
}
