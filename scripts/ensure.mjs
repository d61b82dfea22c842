// Prepares a clone: installs the dependencies if node_modules is missing or older than package-lock.json, and writes the
// generated files that Git ignores. The npm scripts run this first, so it is plain JavaScript for Node 20: Bun is one of
// the dependencies.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const installed = join(root, "node_modules", ".package-lock.json");
const lockFile = join(root, "package-lock.json");

/** Runs npm and resolves to its exit code. `output` is "ignore" or a file descriptor. */
async function npm(args, output) {
  const child = spawn("npm", [...args, "--no-audit", "--no-fund", "--loglevel=error"], {
    cwd: root,
    stdio: ["ignore", output, output],
    shell: process.platform === "win32",
  });
  const [code] = await once(child, "exit");
  return code ?? 1;
}

if (!existsSync(installed) || statSync(installed).mtimeMs < statSync(lockFile).mtimeMs) {
  // Progress goes to stderr, because stdout belongs to the script that runs next.
  const startedMs = Date.now();
  process.stderr.write("Installing dependencies, including Bun, into node_modules ");
  const progress = setInterval(() => process.stderr.write("."), 1000);
  // `npm ci` rejects a lock file that lacks the optional packages of other platforms, and npm omits those that were
  // unavailable when the file was written. `npm install --no-save` still uses every version that the file pins.
  const code = (await npm(["ci"], "ignore")) === 0 ? 0 : await npm(["install", "--no-save"], 2);
  clearInterval(progress);
  console.error(code === 0 ? ` done in ${Math.round((Date.now() - startedMs) / 1000)} s` : " failed");
  if (code !== 0) process.exit(code);
}

// Git leaves ignored files behind when their directory moves, and these would fail lint and test/tidy.
for (const name of ["console-assets.ts", "plain.ts"]) rmSync(join(root, "src", "gen", name), { force: true });

const bun = join(root, "node_modules", "bun", "bin", "bun.exe"); // the same name on every platform
for (const script of ["api-types.ts", "console.ts"]) {
  const { error, status } = spawnSync(bun, [join(root, "scripts", script)], { stdio: ["ignore", 2, 2] });
  if (error) throw error;
  if (status !== 0) process.exit(status ?? 1);
}
