// Prepares a clone: installs the dependencies that package-lock.json pins, unless node_modules is current,
// and writes the generated files that Git ignores. Any arguments are then passed to the pinned Bun, because
// `bun` in a script of package.json can be the user's own version.
//
// The scripts run this first, so it is plain JavaScript for Node, Bun and Deno. Without Node, `bun run`
// stands in for `node`.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const modules = join(root, "node_modules");
const lockFile = join(root, "package-lock.json");
const npmMarker = join(modules, ".package-lock.json");
const bunMarker = join(modules, ".installed-by-bun");

/**
 * Exits with `status` after the pinned Bun, or its install script, has failed. On an unsupported CPU, Bun
 * prints nothing but "Illegal instruction". The CPU is checked only after a failure, so that the check never
 * stops a host that works.
 */
function fail(status) {
  const cpuInfo = existsSync("/proc/cpuinfo") ? readFileSync("/proc/cpuinfo", "utf8") : "";
  // Only x86 has this line. SSE3 is listed as pni.
  const flags = /^flags\s*:(.*)/m.exec(cpuInfo)?.[1].split(" ");
  const missing = ["pni", "ssse3", "sse4_1", "sse4_2", "popcnt"].filter(
    (name) => flags?.includes(name) === false,
  );
  if (missing.length > 0)
    console.error(`Bun, which builds etclite, cannot run on this CPU, which lacks these x86-64-v2 features: ${missing.join(" ")}
In a virtual machine (Proxmox, libvirt, QEMU), change the CPU type from qemu64 or kvm64 to host or x86-64-v2, and power it off and on.
On older hardware, build the npm package on another host with \`npm run pack\`, and run it on Node.`);
  process.exit(status);
}

/** Runs a package manager, which prints its errors on stderr, and resolves to its exit code. */
async function run(command, args) {
  const child = spawn(command, args, {
    cwd: root,
    env: { ...process.env, ETCLITE_INSTALLING: "1" }, // see prepare.mjs
    stdio: ["ignore", "ignore", "inherit"],
    shell: command === "npm" && process.platform === "win32",
  });
  try {
    const [code, signal] = await once(child, "exit");
    if (signal !== null) console.error(`\n${command} was terminated by ${signal}`);
    return code ?? 1;
  } catch (error) {
    console.error(`\ncannot run ${command}: ${error.message}`);
    return 1;
  }
}

/**
 * Fails if package-lock.json does not match package.json. `npm install` would choose versions that nobody has
 * tested.
 */
function installWithNpm() {
  // Under `prepare`, npm would inherit these settings from the user's own command.
  const ownSettings = ["--prefix=.", "--global=false", "--dry-run=false", "--include=dev"];
  return run("npm", ["ci", ...ownSettings, "--no-audit", "--no-fund", "--loglevel=error"]);
}

/**
 * Downloads and runs the pinned Bun, which installs the same tree as npm. Deno rejects the lock file's
 * aliases.
 */
async function installWithBun() {
  const { version } = JSON.parse(readFileSync(lockFile, "utf8")).packages["node_modules/bun"];
  const flags = process.versions.deno ? ["--quiet", "--yes", "-A", "--allow-scripts=npm:bun"] : [];
  const code = await run(process.execPath, ["x", ...flags, `bun@${version}`, "install", "--no-summary"]);
  if (code === 0) writeFileSync(bunMarker, "");
  return code;
}

// `deno install` leaves unpinned versions, and a Bun package without its executable.
if (existsSync(join(modules, ".deno"))) rmSync(modules, { recursive: true });

const isCurrent = (marker) => existsSync(marker) && statSync(marker).mtimeMs >= statSync(lockFile).mtimeMs;
// With NODE_ENV=production, `npm install` installs nothing, but may write its marker.
if (![npmMarker, bunMarker].some(isCurrent) || !existsSync(join(modules, "bun"))) {
  // Progress goes to stderr, because stdout belongs to the script that runs next.
  const startedMs = Date.now();
  process.stderr.write("Installing dependencies, including Bun, into node_modules ");
  const progress = setInterval(() => process.stderr.write("."), 1000);
  const code = await (process.versions.bun || process.versions.deno ? installWithBun() : installWithNpm());
  clearInterval(progress);
  console.error(code === 0 ? ` done in ${Math.round((Date.now() - startedMs) / 1000)} s` : " failed");
  if (code !== 0) fail(code);
}

/** Runs the pinned Bun, and exits if it fails. */
function bun(args, stdio) {
  const binary = join(modules, "bun", "bin", "bun.exe"); // the same name on every platform
  const { error, status, signal } = spawnSync(binary, args, { stdio });
  if (error) console.error(`cannot run ${binary}: ${error.message}`);
  else if (signal !== null) console.error(`Bun was terminated by ${signal}`);
  if (status !== 0) fail(status ?? 1);
}

for (const script of ["api-types.ts", "console.ts"]) bun([join(root, "scripts", script)], ["ignore", 2, 2]);
if (process.argv.length > 2) bun(process.argv.slice(2), "inherit");
