/** `npm run suite -- tooling`: standard API tools and shells work with the binary and the packed npm package. */
import { Report } from "../../framework/report.ts";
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
  `  --only LIST     comma-separated parts to run: ${Object.keys(parts).join(", ")}`,
);

const report = new Report();
for (const [name, check] of Object.entries(parts)) {
  if (options.only?.split(",").includes(name) ?? true) await check({ binary, dir, report });
}
report.finish();
