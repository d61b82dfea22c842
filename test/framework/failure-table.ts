import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./paths.ts";

/**
 * Returns the first cell of each table row after the heading "Failures" of a guide. `path` is relative to the
 * repository.
 */
export function documentedFailures(path: string): string[] {
  const [, section = ""] = readFileSync(join(repository, path), "utf8").split("\n## Failures\n");
  return [...section.matchAll(/^\| (.*?) \|/gm)].map(([, failure]) => failure!).slice(2);
}
