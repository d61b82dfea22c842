/** Finds the suites: each is a directory with a program, `run.ts`, or with a node:test file, `suite.ts`. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./paths.ts";

const groups = [".", "compat", "e2e", "e2e/docs", "e2e/load", "release", "robustness"];
const entryFiles = ["run.ts", "suite.ts"];

/** The path of each suite's entry file, by the suite's name. */
export const suites: ReadonlyMap<string, string> = new Map(
  groups
    .map((group) => join(repository, "test", group))
    .flatMap((parent) => readdirSync(parent).map((name) => ({ name, dir: join(parent, name) })))
    // framework/suite.ts is shared code.
    .filter(({ name }) => name !== "framework")
    .flatMap(({ name, dir }) => entryFiles.map((file) => [name, join(dir, file)] as const))
    .filter(([, file]) => existsSync(file)),
);
