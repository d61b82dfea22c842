/** Accepts machine code from the release workflow's native builders. Bun cannot cross-compile it. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { sha256 } from "./sums.ts";

/** The platforms that have a builder in .github/workflows/release.yml. */
export const nativeTargets: readonly string[] = ["linux-amd64", "linux-arm64"];

/**
 * Returns the paths of the binary and the bundler's metafile in `dir`/`target`. This host may be unable to
 * run the binary, so its builder records the output of `--version` and of `sha256sum` in build.txt. That
 * detects a mix-up, but not a forgery.
 * @throws Error unless the files are the recorded ones, and the binary is the AOT build of `commit` for
 * `target`.
 */
export function nativeBuild(
  dir: string,
  target: string,
  commit: string,
): { binary: string; metafile: string } {
  const binary = join(dir, target, "etcd");
  const metafile = join(dir, target, "meta.json");
  const record = readFileSync(join(dir, target, "build.txt"), "utf8");
  const builtFrom = /^Git SHA: (.+)/m.exec(record)?.[1] ?? "an unknown commit";
  if (!commit.startsWith(builtFrom))
    throw new Error(`${binary} was built from ${builtFrom}, not from ${commit}`);
  const missing = [
    `Go OS/Arch: ${target.replace("-", "/")}`,
    "etclite Build: aot",
    `${sha256(binary)}  etcd`,
    `${sha256(metafile)}  meta.json`,
  ].find((line) => !record.split("\n").includes(line));
  if (missing !== undefined)
    throw new Error(`${binary} is not the expected build: build.txt lacks "${missing}"`);
  return { binary, metafile };
}
