/** Builds released versions of etclite from their commits. */
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "./exec.ts";
import { repository, toolsDir } from "./paths.ts";
import { prepareOnce } from "./tools.ts";

/** The proven commit of each version. Unlike a tag, it is in every clone that has the complete history. */
const commits = {
  "0.1.0": "9b6a1828ad6aad615668fe2678d6de671fb8d3e8",
  "0.2.0": "4e67dd750b2de1a689b0a19579f220446e64f427",
  "0.3.0": "190a4c1a1263d57773769628897e1113dbb553ee",
  "0.4.0": "15e4a32815581ad029efa53f48abd3673dfb0bb2",
  "0.5.0": "42aa78d8c6ccb4921eaf7bfa47cb1701f7da3f62",
} as const;

export type Released = keyof typeof commits;

export const releasedVersions = Object.keys(commits) as readonly Released[];

/** The only version that must run beside the current build, and to which that can go back. */
export const previousRelease = releasedVersions.at(-1)!;

/** A version of etclite, and the paths of its files. */
export interface Build {
  readonly name: string;
  readonly binary: string;
  /** The npm package. */
  readonly tarball: string;
}

/**
 * Resolves with the files of a released version, building them on first use.
 * @throws Error if this clone lacks the version's commit, even if the files have been built before.
 */
export async function releasedBuild(version: Released): Promise<Build> {
  const commit = commits[version];
  const lookup = await exec("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: repository });
  if (lookup.status !== 0)
    throw new Error(
      `etclite ${version} is commit ${commit}, which git cannot find in ${repository}. ` +
        `Use a clone with the complete history, or run "git fetch --unshallow".\n${lookup.stderr}`,
    );

  const dir = join(toolsDir, `etclite-${version}-${commit.slice(0, 12)}`);
  const build = { name: version, binary: join(dir, "etclite"), tarball: join(dir, "etclite.tgz") };
  await prepareOnce(`etclite ${version}`, dir, async () => {
    const source = join(dir, "source");
    mkdirSync(dir);
    await mustExec("git", ["clone", "--quiet", "--no-checkout", repository, source]);
    await mustExec("git", ["checkout", "--quiet", commit], { cwd: source });
    for (const script of ["compile", "pack"])
      await mustExec("npm", ["run", script], { cwd: source, timeoutMs: 1_200_000 });

    renameSync(join(source, "dist", "etclite"), build.binary);
    renameSync(join(source, "dist", `etclite-${version}.tgz`), build.tarball);
    rmSync(source, { recursive: true });
  });
  return build;
}
