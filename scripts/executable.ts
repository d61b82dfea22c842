/** Runs Bun's compiler. The server and the compiled fuzzer are built with the same flags. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { workerPaths } from "../src/lib/runtime/start-worker.ts";
import { arm64Bun, emulatedTarget } from "./release/emulation.ts";
import { root, withoutAddOns, withoutBuildPath } from "./release/paths.ts";

/** The platforms on which machine code has been tested, and is therefore the default. */
export const aotTargets: readonly string[] = ["bun-linux-x64", "bun-linux-arm64"];

const isMusl = process.platform === "linux" && readFileSync("/proc/self/maps", "latin1").includes("ld-musl");
/** Bun's name of this host's platform. */
export const hostTarget = `bun-${process.platform.replace("win32", "windows")}-${process.arch}${isMusl ? "-musl" : ""}`;

/**
 * Whether this host can build machine code for `target`: its own platform, or arm64 Linux under emulation.
 */
export function canCompileAot(target: string): boolean {
  return target === hostTarget || (target === emulatedTarget && process.platform === "linux");
}

const aotFlags = ["--aot", "--define=ETCLITE_AOT=true", "--no-compile-function-source"];

const flagsByBuild = {
  /** Machine code. Bun generates it only for the platform that it runs on. */
  aot: aotFlags,
  /** Machine code that checks the compiler's assumptions at run time, and aborts if one is wrong. */
  hardened: [...aotFlags, "--aot-harden=proof-checks,bounds-checks"],
  jit: [
    "--minify",
    // Bytecode defaults to CommonJS, where import.meta.url would be the source path on the build host.
    ...["--bytecode", "--format=esm"],
    // Without splitting, all subcommands form one module and every start loads code that it does not need.
    "--splitting",
  ],
};
export type Build = keyof typeof flagsByBuild;

const commonFlags = [
  "--trim",
  "--trim-locales=en",
  "--disallow-code-generation-from-strings",
  // The server must not pick up .env or bunfig.toml from its working directory.
  "--no-compile-autoload-dotenv",
  "--no-compile-autoload-bunfig",
  ...withoutBuildPath,
  ...withoutAddOns,
];

/**
 * Compiles `entry`, a path in the repository, and the workers into `outfile`. Shows progress on stderr. Must
 * run on Bun.
 * @param target Bun's name of the platform. Machine code requires `canCompileAot(target)`.
 * @throws Error with the compiler's output if it fails.
 */
export async function buildExecutable(
  build: Build,
  entry: string,
  outfile: string,
  flags: readonly string[] = [],
  target = hostTarget,
): Promise<void> {
  const isForeign = target !== hostTarget;
  const isEmulated = isForeign && build !== "jit";
  const [command, ...prefix] = isEmulated ? await arm64Bun() : [process.execPath];

  mkdirSync(dirname(outfile), { recursive: true });
  const entries = [entry, ...workerPaths.map((path) => join("src", path))].map((path) => join(root, path));
  const args = [...flagsByBuild[build], ...commonFlags, ...flags, `--outfile=${outfile}`, ...entries];
  if (isForeign && !isEmulated) args.unshift(`--target=${target}`);

  const startMs = performance.now();
  const duration = isEmulated ? "a quarter of an hour under emulation" : "a few minutes";
  process.stderr.write(
    build === "jit" ? "Compiling the JIT build " : `Compiling to machine code, which can take ${duration} `,
  );
  const progress = setInterval(() => process.stderr.write("."), 3000);
  const compiler = spawn(command!, [...prefix, "build", "--compile", ...args], { cwd: root });
  let output = "";
  for (const stream of [compiler.stdout, compiler.stderr]) stream.on("data", (chunk) => (output += chunk));
  const [status, signal] = await once(compiler, "close").finally(() => clearInterval(progress));
  const seconds = Math.round((performance.now() - startMs) / 1000);
  process.stderr.write(status === 0 ? ` done in ${seconds} s\n` : " failed\n");
  if (status !== 0) throw new Error(`${output}\nthe compiler exited with ${signal ?? `status ${status}`}`);
}
