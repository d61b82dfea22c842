/** Which code a target tests: what was found out about it holds for as long as that code is the same. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../../support/paths.ts";
import { importsOf } from "../../tidy/imports.ts";

/** The target's file, all that it imports, and the file with the versions of packages. */
export function filesOf(target: string): string[] {
  const paths = new Set([`test/suites/fuzz/targets/${target}.ts`]);
  // A Set also gives what is added while it is walked through.
  for (const path of paths) {
    if (!path.endsWith(".ts")) continue;
    for (const { target: imported, isTypeOnly } of importsOf({ path, text: textOf(path) })) {
      if (imported !== undefined && !isTypeOnly) paths.add(imported);
    }
  }
  return ["package-lock.json", ...paths];
}

/** A checksum over these files. */
export function codeOf(target: string): string {
  const hash = createHash("sha256");
  for (const path of filesOf(target)) hash.update(textOf(path));
  return hash.digest("hex");
}

const textOf = (path: string): string => readFileSync(join(repository, path), "utf8");
