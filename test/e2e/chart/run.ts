/** `npm run suite -- chart`: tests what the Helm chart in deploy/helm/etclite renders; see DESIGN.md. */

import { join } from "node:path";
import { Report } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { Helm } from "./helm.ts";
import { installationChecks, prepareKubernetes } from "./installations.ts";
import { renderingChecks } from "./rendering.ts";
import { sharedLogRenderingChecks } from "./shared-log.ts";
import { valueChecks } from "./values.ts";

const parts = ["values", "kubernetes"];
const { options, binary, dir } = setUpSuite(
  "chart",
  { only: { type: "string" }, run: { type: "string" } },
  `  --only REGEX    the groups that match, of ${parts.join()} (default: values); kubernetes needs the kubernetes suite's builds
  --run REGEX     only checks whose name matches`,
);
const only = select(parts, options.only, ["values"]);
const filter = options.run === undefined ? undefined : new RegExp(options.run);

const helm = new Helm(await tool("helm"), join(dir, "helm"));
const reports = parts.map((prefix) => new Report({ prefix, filter }));
const [values, installations] = reports as [Report, Report];
if (only.includes("values")) {
  await valueChecks(helm, values);
  await renderingChecks(helm, dir, values);
  await sharedLogRenderingChecks(helm, values);
}
if (only.includes("kubernetes"))
  await installationChecks({
    helm,
    binary,
    dir,
    kubernetes: await prepareKubernetes(),
    report: installations,
  });

const total = new Report();
total.addAll(reports);
total.finish();
process.exit();
