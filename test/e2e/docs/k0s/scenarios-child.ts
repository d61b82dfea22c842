/** Runs the scenarios on the private host that run.ts has created. */
import assert from "node:assert/strict";
import { enterHost } from "../../../framework/containers/host.ts";
import { createNetwork } from "../../../framework/hosts/network.ts";
import { Report } from "../../../framework/report.ts";
import { guide } from "./guide.ts";
import { scenarios } from "./scenarios.ts";
import { type Setup, Site } from "./site.ts";

const setup = await enterHost<Setup>();
await createNetwork();

const report = new Report();
for (const name of setup.only) {
  await using site = new Site(name, setup, report);
  await scenarios[name]!(site);
}

const hasRunAll = setup.only.length === Object.keys(scenarios).length;
if (hasRunAll && report.failures.length === 0) {
  await report.check("every command and configuration of the guide has been used", () =>
    assert.deepEqual([...guide.unusedCommands, ...guide.unused("yaml")], []),
  );
}
report.finish();
process.exit();
