/** Builds released versions of etclite from their commits. */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "./exec.ts";
import { repository, toolsDir } from "./paths.ts";

export const releasedVersions = ["0.1.0"] as const;

export type Released = (typeof releasedVersions)[number];

/**
 * Resolves with the path of a released version's binary, compiling it on first use, or with undefined if the
 * version has no tag.
 */
export async function releasedBinary(version: Released): Promise<string | undefined> {
  const commit = await taggedCommit(version);
  if (commit === undefined) return undefined;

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

/** Resolves with the commit of a version's tag, such as "v0.1.0", or with undefined if there is none. */
async function taggedCommit(version: Released): Promise<string | undefined> {
  const args = ["rev-parse", "--verify", "--quiet", `refs/tags/v${version}^{commit}`];
  const { status, stdout } = await exec("git", args, { cwd: repository });
  return status === 0 ? stdout.trim() : undefined;
}
