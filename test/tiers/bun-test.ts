/** Runs test files with `bun test`, for the tiers that consist of files. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { bunCountsOf, type Counts, withExitStatus } from "../framework/counts.ts";
import { exec } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";
import { scratchDir } from "../framework/scratch.ts";
import { cleanEnvironment } from "../framework/server-process.ts";

/** These limits only detect a hang, so they allow for a busy host. */
const testMsMax = 600_000;
const runMsMax = 4 * 3_600_000;

/**
 * These settings save CPU time in tests that do not compute much. Servers do not inherit them; see
 * `cleanEnvironment`.
 */
export const engineSettings = {
  // Few tests run long enough to repay the work of JavaScriptCore's last compiler tier.
  BUN_JSC_useFTLJIT: "0",
  // Collect garbage only when the heap grows, and keep freed pages for the next test (in ms).
  BUN_GC_TIMER_DISABLE: "1",
  MIMALLOC_PURGE_DELAY: "10000",
};

// Arguments such as `./src/codec` select files, and the others are flags of `bun test`.
const isPath = (arg: string) => /^(\.\/)?(src|test)(\/|$)/.test(arg);
const ownArgs = process.argv.slice(2);
const prefixes = ownArgs.filter(isPath).map((path) => path.replace(/^\.\//, ""));
const ownFlags = ownArgs.filter((arg) => !isPath(arg));

/** A path or a name pattern may match nothing in one run. `finishWith` fails if no test has passed in any. */
const noTests: Counts = { passed: 0, failed: 0, skipped: 0 };

/** Runs those of `files` that this process's arguments select, and prints only failures and the summary. */
export async function bunTest(
  files: readonly string[],
  flags: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<Counts> {
  const selected = files.filter(
    (file) => prefixes.length === 0 || prefixes.some((path) => file.startsWith(path)),
  );
  if (selected.length === 0) {
    console.log(`None of these test files is below ${prefixes.join(" or ")}.`);
    return noTests;
  }

  // The list is too long for a command line on Windows.
  const list = join(scratchDir("files"), "list");
  writeFileSync(list, selected.map((file) => `./${file}\n`).join(""));

  const args = [
    "test",
    `--timeout=${testMsMax}`,
    "--only-failures",
    `--files-from=${list}`,
    ...flags,
    ...ownFlags,
  ];

  const { status, stderr } = await exec(process.execPath, args, {
    cwd: repository,
    // A shell in which someone has followed the guides has variables such as ETCDCTL_ENDPOINTS.
    env: { ...cleanEnvironment(), ...variables },
    echo: true,
    timeoutMs: runMsMax,
  });
  return / matched 0 tests\./.test(stderr) ? noTests : withExitStatus(bunCountsOf(stderr), status);
}
