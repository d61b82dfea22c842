/** The npm package of this repository, as it is published. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { mustExec } from "./exec.ts";
import { repository } from "./paths.ts";
import { scratchDir } from "./scratch.ts";

export const tarball = join(repository, "dist", `etclite-${manifest.version}.tgz`);

/** For suites that run side by side, after a `pack`. Another build would replace the files that they read. */
export const packedEnvironment = { ETCLITE_IS_PACKED: "1" } as const;

/** Builds `tarball`, unless this process has `packedEnvironment`. */
export async function pack(): Promise<void> {
  if (process.env["ETCLITE_IS_PACKED"] === packedEnvironment.ETCLITE_IS_PACKED) return;

  await mustExec("npm", ["run", "pack"], { cwd: repository, timeoutMs: 300_000 });
}

/** Returns the directory of a new project that has `tarball` and `packages` installed. */
export const projectWith = (...packages: readonly string[]): Promise<string> =>
  projectOf(tarball, ...packages);

/** Returns the directory of a new project that has only `packages` installed. */
export async function projectOf(...packages: readonly string[]): Promise<string> {
  const cwd = scratchDir("project");
  writeFileSync(join(cwd, "package.json"), '{ "type": "module", "private": true }\n');
  const args = ["install", "--no-audit", "--no-fund", "--loglevel=error", ...packages];
  await mustExec("npm", args, { cwd, timeoutMs: 600_000 });
  return cwd;
}
