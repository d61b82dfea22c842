/** Creates the equivalent of a fresh clone, for the suites that test a contributor's first commands. */
import { copyFileSync, existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { mustExec } from "./exec.ts";
import { repository } from "./paths.ts";

/** Copies the tracked and untracked files that git does not ignore, including uncommitted changes. */
export async function copyRepository(target: string): Promise<void> {
  const flags = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--deduplicate"];
  const { stdout } = await mustExec("git", flags, { cwd: repository });
  for (const path of stdout.split("\0")) {
    if (path === "" || !existsSync(join(repository, path))) continue; // an uncommitted deletion
    mkdirSync(dirname(join(target, path)), { recursive: true });
    copyFileSync(join(repository, path), join(target, path));
  }
}

/** Makes such a copy the only commit of a new Git repository. */
export async function commitCopy(target: string): Promise<void> {
  const git = (...args: string[]) => mustExec("git", args, { cwd: target });
  await copyRepository(target);
  await git("init");
  await git("add", "--all", "--force");

  const author = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  await git(...author, "commit", "--no-gpg-sign", "--message=test");
}
