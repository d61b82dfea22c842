/**
 * Runs arm64 Linux executables on another architecture, with QEMU's user-mode emulation. Bun cannot
 * cross-compile machine code, so its arm64 build compiles under the emulator. The commands name the emulator,
 * so binfmt_misc is not needed.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { extract } from "tar";
import { optionalOutput } from "../run-command.ts";
import { libc, libcVersion } from "./libc.ts";
import { root } from "./paths.ts";
import { writeTar } from "./tar.ts";

/** Bun's name of the platform that can be emulated. */
export const emulatedTarget = "bun-linux-arm64";
/** The remedy if `findEmulator` finds none. */
export const emulatorHint = "install QEMU's user-mode emulators (on Debian, qemu-user-static)";

/** The CPU of a Raspberry Pi 3. It has only the instructions of ARMv8.0, which every arm64 CPU has. */
const cpu = "cortex-a53";
const bunPackage = "@oven/bun-linux-aarch64";

/**
 * Returns the command that emulates `architecture`, which is QEMU's name for it, or undefined if none is
 * installed.
 */
export function findEmulator(architecture: "aarch64" | "arm" | "x86_64"): string | undefined {
  if (process.platform !== "linux") return undefined;
  const commands = [`qemu-${architecture}-static`, `qemu-${architecture}`];
  return commands.find((command) => optionalOutput(command, ["--version"]) !== undefined);
}

/**
 * Returns the command prefix that runs an arm64 executable. Downloads the pinned C library on first use.
 * @throws Error if QEMU is not installed or the download fails.
 */
export async function arm64Emulator(): Promise<string[]> {
  const emulator = findEmulator("aarch64");
  if (emulator === undefined) throw new Error(`cannot emulate arm64: ${emulatorHint}`);

  const libraries = await cached(`libc6-${libcVersion}-arm64`, async (dir) => {
    const file = join(dir, "libc.tar");
    writeFileSync(file, writeTar(await libc("arm64"), new Date()));
    await extract({ file, cwd: dir });
    rmSync(file);
  });
  return [emulator, "-cpu", cpu, "-L", libraries];
}

/**
 * Returns the command that runs the arm64 Bun that package-lock.json pins. Downloads it with npm on first
 * use.
 * @throws Error if QEMU or npm is not installed, or a download fails.
 */
export async function arm64Bun(): Promise<string[]> {
  const emulator = await arm64Emulator();
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  const { version, integrity } = packages[`node_modules/${bunPackage}`];

  const unpacked = await cached(`bun-${version}-arm64`, async (dir) => {
    const args = ["pack", "--loglevel=error", `--pack-destination=${dir}`, `${bunPackage}@${version}`];
    const file = join(dir, execFileSync("npm", args, { encoding: "utf8" }).trim());
    const found = `sha512-${createHash("sha512").update(readFileSync(file)).digest("base64")}`;
    if (found !== integrity)
      throw new Error(`${bunPackage} has the checksum ${found}, expected ${integrity}`);

    await extract({ file, cwd: dir, strip: 1 });
    rmSync(file);
  });
  return [...emulator, join(unpacked, "bin", "bun")];
}

/**
 * Returns a directory of the download cache, which `fill` populates once. An interrupted download is never
 * used.
 */
async function cached(name: string, fill: (dir: string) => Promise<void>): Promise<string> {
  const dir = join(root, ".scratch", "packages", name);
  if (existsSync(dir)) return dir;

  mkdirSync(dirname(dir), { recursive: true });
  const part = mkdtempSync(`${dir}.`);
  try {
    await fill(part);
    renameSync(part, dir);
  } finally {
    rmSync(part, { recursive: true, force: true });
  }
  return dir;
}
