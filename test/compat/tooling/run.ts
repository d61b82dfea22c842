/**
 * `npm run suite -- tooling`: standard API tools and shells work with the binary and the packed npm package.
 */

import { Report } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { checkOpenApi } from "./openapi.ts";
import { checkPackage } from "./package.ts";
import { checkReflection } from "./reflection.ts";
import { checkShells } from "./shells.ts";

const parts = {
  reflection: checkReflection,
  openapi: checkOpenApi,
  package: checkPackage,
  shells: checkShells,
};
const { options, binary, dir } = setUpSuite(
  "tooling",
  { only: { type: "string" } },
  `  --only REGEX    the groups that match, of ${Object.keys(parts).join(", ")}`,
);

const selected = select(Object.keys(parts), options.only);
const report = new Report();
for (const [name, check] of Object.entries(parts)) {
  if (selected.includes(name)) await check({ binary, dir, report });
}
report.finish();
