/** Finds the suites: each is a directory with a `run.ts`. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./paths.ts";

const groups = [".", "compat", "e2e", "e2e/docs", "e2e/load", "release", "robustness"];

/** The path of each suite's script, by the suite's name. */
export const suites: ReadonlyMap<string, string> = new Map(
  groups
    .map((group) => join(repository, "test", group))
    .flatMap((dir) => readdirSync(dir).map((name) => [name, join(dir, name, "run.ts")] as const))
    .filter(([, file]) => existsSync(file)),
);
