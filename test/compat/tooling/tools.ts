/** The third-party tools of this suite, installed on first use. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { toolsDir } from "../../framework/paths.ts";
import type { Report } from "../../framework/report.ts";
import { prepareOnce } from "../../framework/tools.ts";

export interface ToolingSuite {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

const condaPackages = {
  grpcurl: "grpcurl=1.9.3",
  zsh: "zsh=5.9",
  fish: "fish=4.6.0",
  pwsh: "powershell=7.6.6",
};

/** Returns the command line prefix that runs a binary from conda-forge in its environment. */
export async function condaCommand(name: keyof typeof condaPackages): Promise<[string, ...string[]]> {
  const spec = condaPackages[name];
  const dir = join(toolsDir, spec.replace("=", "-"));
  await prepareOnce(spec, dir, async () => {
    const args = ["create", "--yes", "--quiet", "--prefix", dir, "--channel", "conda-forge", spec];
    await mustExec("micromamba", args, { timeoutMs: 600_000 });
  });
  return ["micromamba", "run", "--prefix", dir, name];
}

/** Creates a project in `dir` that has only `packages` installed. */
export async function npmProject(dir: string, packages: readonly string[]): Promise<void> {
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(dir, "package.json"), '{ "type": "module", "private": true }\n');
  const args = ["install", "--prefer-offline", "--no-audit", "--no-fund", "--loglevel=error", ...packages];
  await mustExec("npm", args, { cwd: dir, timeoutMs: 300_000 });
}
