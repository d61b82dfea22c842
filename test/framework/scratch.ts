/** Temporary directories and the options common to all suites. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { compiledBinary } from "./paths.ts";

/** For node:util's parseArgs. */
export const commonOptions = {
  server: { type: "string" },
  keep: { type: "boolean", default: false },
  dir: { type: "string" },
} as const;

export const commonHelp = `  --server PATH   the server binary (default: dist/etclite, built by npm run compile)
  --dir PATH      parent of the temporary directory (default: the system's)
  --keep          keep the temporary directory
  --check-stores  at the end, fail unless the databases in that directory are intact`;

/** Returns the path of the binary under test. Prints an error and exits if it does not exist. */
export function serverBinary(option: string | undefined): string {
  const binary = resolve(option ?? compiledBinary);
  if (existsSync(binary)) return binary;
  console.error(`${binary} not found: run npm run compile, or pass --server`);
  process.exit(2);
}

/** Creates a temporary directory that is removed on exit unless `keep` is set. */
export function scratchDir(
  name: string,
  options: { readonly keep?: boolean | undefined; readonly dir?: string | undefined } = {},
): string {
  const dir = mkdtempSync(join(options.dir ?? tmpdir(), `etclite-${name}-`));
  if (options.keep) keep = true;
  process.once("exit", () => {
    if (checksStores) checkStoresIn(dir);
    if (keep) console.log(`files are in ${dir}`);
    else rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  });
  return dir;
}

let keep = false;
let checksStores = false;

/** Makes this process fail if it leaves a corrupt database in a temporary directory. */
export function checkStoresAtExit(): void {
  checksStores = true;
}

/** Uses another process, because an exit handler cannot wait for a promise. */
function checkStoresIn(dir: string): void {
  const script = join(import.meta.dirname, "check-stores-child.ts");
  const { status } = spawnSync(process.execPath, [script, dir], { stdio: "inherit" });
  if (status === 0) return;

  keep = true;
  process.exitCode = 1;
}

/** Keeps the temporary directories so that a failed run can be inspected. */
export function keepScratchDirs(): void {
  keep = true;
}
