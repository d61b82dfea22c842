/**
 * Runs the `compiled` suite on the release executables (run `npm run release` first): natively, under qemu
 * user-mode emulation of low-end CPUs, and under Wine for Windows. Targets that this host cannot run are
 * reported with the reason.
 *
 * Required Debian packages: qemu-user-static, and wine and wine64 of version 10 (Debian 13).
 */
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { unzipSync } from "fflate";
import { extract } from "tar";
import { spawnCommand } from "../run-command.ts";
import { arm64Emulator, emulatorHint, findEmulator } from "./emulation.ts";
import { releaseDir, root } from "./paths.ts";
import { archivesOf, type Target, targets } from "./targets.ts";

/** The command prefix for running the binary, or the reason why it cannot run on this host. */
type Runner = readonly string[] | string;

const has = (command: string): boolean => spawnCommand("sh", ["-c", `command -v ${command}`]).status === 0;

const x64Emulator = findEmulator("x86_64");
/** A 2008 CPU without AVX, which low-end CPUs lacked for much longer. */
const oldX64: Runner = x64Emulator === undefined ? emulatorHint : [x64Emulator, "-cpu", "Nehalem"];
const smallArm64: Runner = findEmulator("aarch64") === undefined ? emulatorHint : await arm64Emulator();

function runners(target: Target): readonly Runner[] {
  if (target.name !== "linux-amd64") return [runner(target)];
  return [runner(target), oldX64];
}

function runner({ name }: Target): Runner {
  if (name.startsWith("darwin")) return "no macOS emulator is available";
  if (name.startsWith("windows")) return has("wine") ? ["wine"] : "Wine is not installed";
  if (name.endsWith("-musl")) return muslRunner(name);
  if (name.startsWith("linux-arm64")) return process.arch === "arm64" ? [] : smallArm64;
  return process.arch === "x64" ? [] : "this host has a different architecture";
}

/** The musl loader is not enough: the executable also needs a libstdc++ built for musl, as on Alpine. */
function muslRunner(name: string): Runner {
  const architecture = name.includes("arm64") ? "aarch64" : "x86_64";
  if (!existsSync(`/lib/ld-musl-${architecture}.so.1`)) return `no musl for ${architecture}`;
  return existsSync("/etc/alpine-release") ? [] : "requires a libstdc++ built for musl, as on Alpine";
}

async function unpack(file: string, into: string): Promise<string> {
  if (file.endsWith(".tar.gz")) await extract({ file, cwd: into });
  else {
    for (const [path, bytes] of Object.entries(unzipSync(readFileSync(file)))) {
      mkdirSync(dirname(join(into, path)), { recursive: true });
      writeFileSync(join(into, path), bytes, { mode: 0o755 });
    }
  }
  return join(into, readdirSync(into)[0]!);
}

async function checkTarget(
  target: Target,
  file: string,
  prefix: readonly string[],
): Promise<string | undefined> {
  const dir = mkdtempSync(join(tmpdir(), `try-${target.name}-`));
  try {
    const unpacked = await unpack(file, dir);
    const start = join(dir, "start");
    // Named etcd, it would lack etclite's own commands. Under Wine, it also finds itself by the path of
    // `start`.
    const binary = `${start}.exe`;
    renameSync(join(unpacked, target.isWindows ? "etcd.exe" : "etcd"), binary);
    const env = { ...process.env, WINEPREFIX: join(dir, "wine"), WINEDEBUG: "-all" };
    writeFileSync(start, `#!/bin/sh\nexec ${[...prefix, `"${binary}"`].join(" ")} "$@"\n`);
    chmodSync(start, 0o755);
    const version = spawnSync(start, ["--version"], { encoding: "utf8", timeout: 120_000, env });
    if (version.error) return `--version: ${version.error.message}`;
    if (version.status !== 0)
      return `--version: ${(version.stderr || `status ${version.status}`).trim().split("\n").at(-1)}`;
    const checks = ["test/release/compiled/run.ts", "--server", start];
    const { status, stdout, stderr } = spawnCommand(process.execPath, checks, { cwd: root, env });
    return status === 0 ? undefined : (stdout + stderr).trim().split("\n").slice(-8).join("\n");
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

async function run(target: Target, archive: string, prefix: Runner, report: (what: string) => void) {
  if (typeof prefix === "string") return report(`not run: ${prefix}`);
  const problem = await checkTarget(target, join(releaseDir, archive), prefix);
  if (problem === undefined) passed++;
  else failed++;
  const under = prefix.length > 0 ? ` (under ${prefix.slice(0, 3).join(" ")})` : "";
  report(problem === undefined ? `works${under}` : `FAILED${under}: ${problem}`);
}

const archives = existsSync(releaseDir) ? readdirSync(releaseDir) : [];
let passed = 0;
let failed = 0;
const fileOf = (target: Target, name: string) =>
  archives.find((file) => file.endsWith(`-${name}.${target.archive}`));
const hasAot = (target: Target) => fileOf(target, `${target.name}-jit`) !== undefined;
for (const { target, name } of targets.flatMap((target) => archivesOf(target, hasAot(target)))) {
  const archive = fileOf(target, name);
  const report = (what: string) => console.log(`${name.padEnd(22)}${what}`);
  if (archive === undefined) report("not built: run npm run release");
  else for (const prefix of runners(target)) await run(target, archive, prefix, report);
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 && passed > 0 ? 0 : 1);
