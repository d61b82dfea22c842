/**
 * `npm run suite -- NAME [options]` runs a suite, or lists the suites if NAME is omitted. See README.md in
 * this directory.
 */
import { basename } from "node:path";
import { pathToFileURL } from "node:url";
import { runTestSuite } from "./framework/run-test-suite.ts";
import { checkStoresAtExit } from "./framework/scratch.ts";
import { suites } from "./framework/suites.ts";

// Remove the name from argv; the suite parses the remaining options.
const [name = ""] = process.argv.splice(2, 1);
const script = suites.get(name);
if (script === undefined) {
  console.error(
    `usage: npm run suite -- NAME [options]\n  NAME is one of ${[...suites.keys()].toSorted().join(", ")}`,
  );
  console.error(
    "  --help after NAME shows the suite's options; test/README.md describes what each suite verifies and requires",
  );
  process.exit(2);
}

// Every suite has this option, so none parses it.
const checkFlagIndex = process.argv.indexOf("--check-stores");
if (checkFlagIndex >= 0) {
  process.argv.splice(checkFlagIndex, 1);
  checkStoresAtExit();
}

if (basename(script) === "suite.ts") await runTestSuite(name, script);
else await import(pathToFileURL(script).href);
