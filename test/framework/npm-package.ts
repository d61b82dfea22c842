/** The npm package of this repository, as it is published. */
import { join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { mustExec } from "./exec.ts";
import { repository } from "./paths.ts";

export const tarball = join(repository, "dist", `etclite-${manifest.version}.tgz`);

/** Builds `tarball`. */
export async function pack(): Promise<void> {
  await mustExec("npm", ["run", "pack"], { cwd: repository, timeoutMs: 300_000 });
}
