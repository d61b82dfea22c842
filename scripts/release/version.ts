/** The version being released: the package version at the checked-out commit. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { spawnCommand } from "../run-command.ts";
import { root } from "./paths.ts";

export interface Version {
  readonly name: string;
  readonly commit: string;
  /** The commit time. It is used for every archived file, which makes archives reproducible. */
  readonly date: Date;
}

export function currentVersion(): Version {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  const [commit = "", seconds = ""] = git("log", "-1", "--format=%H %ct").split(" ");
  return { name: version, commit, date: new Date(Number(seconds) * 1000) };
}

export const hasUncommittedChanges = (): boolean => git("status", "--porcelain") !== "";

function git(...args: string[]): string {
  const { status, stdout, stderr } = spawnCommand("git", args, { cwd: root });
  if (status !== 0) throw new Error(`git ${args.join(" ")}: ${stderr.trim()}`);
  return stdout.trim();
}
