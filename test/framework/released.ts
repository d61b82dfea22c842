/** Builds released versions of etclite from their commits. */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "./exec.ts";
import { repository, toolsDir } from "./paths.ts";

export const releasedVersions = ["0.1.0"] as const;

export type Released = (typeof releasedVersions)[number];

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

/** Resolves with the commit of a version's tag, such as "v0.1.0", or with undefined if there is none. */
export async function taggedCommit(version: Released): Promise<string | undefined> {
  const args = ["rev-parse", "--verify", "--quiet", `refs/tags/v${version}^{commit}`];
  const { status, stdout } = await exec("git", args, { cwd: repository });
  return status === 0 ? stdout.trim() : undefined;
}

/**
 * Until a version has a tag, the commit that last regenerated its fixtures stands for it. Unlike a hash, that
 * survives a rebase.
 */
async function commitOf(version: Released): Promise<string> {
  const tagged = await taggedCommit(version);
  if (tagged !== undefined) return tagged;

  const git = async (...args: string[]) => (await mustExec("git", args, { cwd: repository })).stdout.trim();
  // The oldest commit of a shallow clone seems to add every file.
  if ((await git("rev-parse", "--is-shallow-repository")) === "true")
    throw new Error(
      `this clone has neither the tag v${version} nor the history: git fetch --tags --unshallow`,
    );
  return git("log", "-1", "--format=%H", "--", `test/fixtures/${version}/alone.tar.gz`);
}
