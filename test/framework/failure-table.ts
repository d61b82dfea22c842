import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./paths.ts";

/**
 * Returns the first cell of each table row in the section with the second-level `heading` of a guide. `path`
 * is relative to the repository.
 */
export function documentedFailures(path: string, heading = "Failures"): string[] {
  const [, rest = ""] = readFileSync(join(repository, path), "utf8").split(`\n## ${heading}\n`);
  const [section = ""] = rest.split("\n## ");
  return [...section.matchAll(/^\| (.*?) \|/gm)].map(([, failure]) => failure!).slice(2);
}
