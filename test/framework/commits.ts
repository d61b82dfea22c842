/** Git helpers for deciding whether a result recorded at a commit still applies to the current files. */
import { execFileSync, spawnSync } from "node:child_process";
import { repository } from "./paths.ts";

const git = (...args: string[]): string =>
  execFileSync("git", args, { cwd: repository, encoding: "utf8" }).trim();

export const lastCommit = (): string => git("rev-parse", "--short=9", "HEAD");

/**
 * Whether the files are unchanged since `commit`. `paths` are git pathspecs. Returns false if the commit does
 * not exist.
 */
export const unchangedSince = (commit: string, paths: readonly string[]): boolean =>
  spawnSync("git", ["diff", "--quiet", commit, "--", ...paths], { cwd: repository }).status === 0;

/** Whether `paths` contain uncommitted changes or untracked files. */
export const haveChanges = (paths: readonly string[]): boolean =>
  git("status", "--porcelain", "--", ...paths) !== "";
