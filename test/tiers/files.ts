/** Assigns each test file to a tier, by its directory and name. No file is listed anywhere. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../framework/paths.ts";

export type FileTier = "check" | "fast" | "integration";

/** `file` is a `*.test.ts` file, relative to the repository and with forward slashes. */
export function tierOfFile(file: string): FileTier {
  if (/^test\/(tidy|surface)\//.test(file)) return "check";
  if (file.endsWith(".slow.test.ts")) return "integration";
  if (/^(src|test\/smoke)\//.test(file)) return "fast";
  return "integration";
}

/**
 * Returns the test files of `tier`, or of all tiers. Those in `test` come first, because they take longest.
 */
export function testFiles(tier?: FileTier): string[] {
  const filesIn = (dir: string) =>
    readdirSync(join(repository, dir), { recursive: true, encoding: "utf8" })
      .map((name) => `${dir}/${name.replaceAll("\\", "/")}`)
      .toSorted();

  return ["test", "src"]
    .flatMap(filesIn)
    .filter((file) => file.endsWith(".test.ts"))
    .filter((file) => tier === undefined || tierOfFile(file) === tier);
}
