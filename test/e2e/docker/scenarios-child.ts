/** Runs the scenarios. `run.ts` starts it on a private host. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { enterHost } from "../../framework/containers/host.ts";
import { Report } from "../../framework/report.ts";
import { clusterScenarios } from "./clusters.ts";
import { downgradeScenarios } from "./downgrade.ts";
import { Engine } from "./engine.ts";
import { guideScenarios } from "./guide.ts";
import { launcherScenarios } from "./launchers.ts";
import { limitScenarios } from "./limits.ts";
import { provisioningScenarios } from "./provisioning.ts";
import { repairScenarios } from "./repair.ts";
import { type Scenario, ScenarioContainers, type Setup } from "./scenario.ts";
import { signalScenarios } from "./signals.ts";
import { storageScenarios } from "./storage.ts";

const timeoutMs = 180_000;
const setup = await enterHost<Setup>();
const engine = await Engine.startDocker(setup.dir, [...Object.values(setup.images), setup.releasedImage]);
const report = new Report({ filter: new RegExp(setup.filter) });

const scenarios = [
  ...guideScenarios,
  ...provisioningScenarios,
  ...repairScenarios,
  ...downgradeScenarios,
  ...storageScenarios,
  ...signalScenarios,
  ...limitScenarios,
  ...clusterScenarios,
  ...launcherScenarios,
];
for (const scenario of scenarios) {
  for (const [server, image] of Object.entries(setup.images)) {
    if (server === "etcd" && scenario.etcliteOnly !== undefined) continue;
    const site = new ScenarioContainers(setup, engine, image, mkdtempSync(join(setup.dir, "scenario-")));
    await report.check(`${server}: ${scenario.name}`, () => runAlone(scenario, site), timeoutMs);
  }
}
report.finish();
process.exit();

/** Adds the end of each container's log to a failure. */
async function runAlone(scenario: Scenario, site: ScenarioContainers): Promise<void> {
  await engine.clear();
  try {
    await scenario.run(site);
  } catch (error) {
    const lines = [(error as Error).stack];
    for (const container of await engine.containers()) {
      const log = await engine.logOf(container);
      lines.push(`${container}:`, ...log.trimEnd().split("\n").slice(-4));
    }
    throw lines.join("\n");
  }
}
