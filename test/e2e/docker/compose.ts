/** Finds Docker Compose. Debian 12 has only version 1, which cannot recreate a container on newer engines. */
import { spawnSync } from "node:child_process";
import { mustExec } from "../../framework/exec.ts";

export const hasComposePlugin = spawnSync("docker", ["compose", "version"]).status === 0;

/** What the scenarios run for the guides' `docker compose`. */
export const composeCommand = `${hasComposePlugin ? "docker compose" : "docker-compose"} --project-name store`;

/** Runs Compose in `cwd` with the arguments in `line`, which spaces separate. */
export function compose(cwd: string, line: string): Promise<unknown> {
  const [command, ...args] = `${composeCommand} ${line}`.split(" ");
  return mustExec(command!, args, { cwd });
}
