/** Runs test files with `bun test`, for the tiers that consist of files. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { exec } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";
import { scratchDir } from "../framework/scratch.ts";
import { cleanEnvironment } from "../framework/server-process.ts";
import { bunCountsOf, type Counts, withExitStatus } from "./counts.ts";

/** These limits only detect a hang, so they allow for a busy host. */
const testMsMax = 600_000;
const runMsMax = 4 * 3_600_000;

/** These settings save CPU time in tests that do not compute much. Servers do not inherit them; see `cleanEnvironment`. */
export const engineSettings = {
  // Few tests run long enough to repay the work of JavaScriptCore's last compiler tier.
  BUN_JSC_useFTLJIT: "0",
  // Collect garbage only when the heap grows, and keep freed pages for the next test (in ms).
  BUN_GC_TIMER_DISABLE: "1",
  MIMALLOC_PURGE_DELAY: "10000",
};

/**
 * Runs `files`, which are relative to the repository, and prints only failures and the summary. This process's arguments are
 * passed to `bun test` after `flags`.
 */
export async function bunTest(
  files: readonly string[],
  flags: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<Counts> {
  // The list is too long for a command line on Windows.
  const list = join(scratchDir("files"), "list");
  writeFileSync(list, files.map((file) => `./${file}\n`).join(""));

  const args = ["test", `--timeout=${testMsMax}`, "--only-failures", `--files-from=${list}`, ...flags];
  const { status, stderr } = await exec(process.execPath, [...args, ...process.argv.slice(2)], {
    cwd: repository,
    // A shell in which someone has followed the guides has variables such as ETCDCTL_ENDPOINTS.
    env: { ...cleanEnvironment(), ...variables },
    echo: true,
    timeoutMs: runMsMax,
  });
  return withExitStatus(bunCountsOf(stderr), status);
}
