/**
 * `npm run suite -- NAME [options]` runs a suite, or lists the suites if NAME is omitted. See README.md in
 * this directory.
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const dirs = [import.meta.dirname, join(import.meta.dirname, "suites")];
const programs = new Map(
  dirs.flatMap((dir) =>
    readdirSync(dir)
      .map((name) => [name, join(dir, name, "run.ts")] as const)
      .filter(([, file]) => existsSync(file)),
  ),
);

// Remove the name from argv; the suite parses the remaining options.
const [name = ""] = process.argv.splice(2, 1);
const binary = programs.get(name);
if (binary === undefined) {
  console.error(
    `usage: npm run suite -- NAME [options]\n  NAME is one of ${[...programs.keys()].toSorted().join(", ")}`,
  );
  console.error(
    "  --help after NAME shows the suite's options; test/README.md describes what each suite verifies and requires",
  );
  process.exit(2);
}
await import(pathToFileURL(binary).href);
