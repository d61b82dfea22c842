/** Identifies the code that a target tests. Fuzzing results stay valid while that code is unchanged. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../framework/paths.ts";
import { importsOf } from "../tidy/imports.ts";

/** Returns the target's file, its transitive imports and the package lock file. */
export function filesOf(target: string): string[] {
  const paths = new Set([`test/fuzz/targets/${target}.ts`]);
  // Iterating over a Set also visits elements added during the iteration.
  for (const path of paths) {
    if (!path.endsWith(".ts")) continue;
    for (const { target: imported, isTypeOnly } of importsOf({ path, text: textOf(path) })) {
      if (imported !== undefined && !isTypeOnly) paths.add(imported);
    }
  }
  return ["package-lock.json", ...paths];
}

/** Returns a hash of the target's files. */
export function codeHashOf(target: string): string {
  const hash = createHash("sha256");
  for (const path of filesOf(target)) hash.update(textOf(path));
  return hash.digest("hex");
}

const textOf = (path: string): string => readFileSync(join(repository, path), "utf8");
