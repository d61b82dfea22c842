/** Builds released versions of etclite from their commits. */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "./exec.ts";
import { repository, toolsDir } from "./paths.ts";

/** The commit of each version, used if its tag (such as "v0.1.0") does not exist. */
const commits = {
  "0.1.0": "26d08e24819d067ea76cad1f2fba6898dd6a7d60",
} as const;

export type Released = keyof typeof commits;

export const releasedVersions = Object.keys(commits) as readonly Released[];

/** Returns the path of a released version's binary, compiling it on first use. */
export async function releasedBinary(version: Released): Promise<string> {
  const commit = await commitOf(version);
  const dir = join(toolsDir, `etclite-${version}-${commit.slice(0, 12)}`);
  const binary = join(dir, "etclite");
  if (existsSync(binary)) return binary;
  console.error(`building etclite ${version} from ${commit}`);
  const source = `${dir}.${process.pid}`;
  mkdirSync(dir, { recursive: true });
  try {
    await mustExec("git", ["clone", "--quiet", "--no-checkout", repository, source]);
    await mustExec("git", ["checkout", "--quiet", commit], { cwd: source });
    await mustExec("npm", ["run", "compile"], { cwd: source, timeoutMs: 600_000 });
    renameSync(join(source, "dist", "etclite"), binary);
  } finally {
    rmSync(source, { recursive: true, force: true });
  }
  return binary;
}

/** Rejects if the repository has neither the tag nor the commit. */
async function commitOf(version: Released): Promise<string> {
  for (const name of [`refs/tags/v${version}`, commits[version]]) {
    const { status, stdout } = await exec("git", ["rev-parse", "--verify", "--quiet", `${name}^{commit}`], {
      cwd: repository,
    });
    if (status === 0) return stdout.trim();
  }
  throw new Error(
    `this clone has neither the tag v${version} nor the commit ${commits[version]}: git fetch --tags --unshallow`,
  );
}
