/** Runs Bun's compiler. The server and the compiled fuzzer are built with the same options. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { workerPaths } from "../src/runtime/start-worker.ts";
import { arm64Bun, emulatedTarget } from "./release/emulation.ts";
import { commonDefinitions, root } from "./release/paths.ts";
import { removedFeatures, removedFromAot } from "./removed-features.ts";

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

/**
 * The lists of the functions that a member runs. The compiler places those together, so that fewer pages of
 * the executable are resident. An outdated list only costs memory. `npm run order` renews them.
 */
export const orderFiles = {
  leader: join(root, "scripts", "order", "leader.order"),
  follower: join(root, "scripts", "order", "follower.order"),
};
const aotOrder = Object.values(orderFiles);

const anyBuild = {
  trim: { locales: ["en"], remove: Object.keys(removedFeatures) },
  disallowCodeGenerationFromStrings: true,
  // The server must not pick up .env or bunfig.toml from its working directory.
  autoloadDotenv: false,
  autoloadBunfig: false,
};

const machineCode = {
  ...anyBuild,
  trim: { ...anyBuild.trim, remove: Object.keys({ ...removedFeatures, ...removedFromAot }) },
  aot: true,
  functionSource: false,
};

/** The options of `Bun.build`. The command `bun build` has no flag for `trim.remove`. */
const configByBuild = {
  /** Machine code. Bun generates it only for the platform that it runs on. */
  aot: { compile: { ...machineCode, aotOrder } },
  /** Machine code that checks the compiler's assumptions at run time, and aborts if one is wrong. */
  hardened: { compile: { ...machineCode, aotOrder, aotHarden: ["proof-checks", "bounds-checks"] } },
  /** Machine code that writes an order file to the path in `BUN_AOT_ORDER_OUT`. */
  recording: { compile: { ...machineCode, aotRecordOrder: true } },
  jit: {
    compile: anyBuild,
    minify: true,
    bytecode: true,
    // Bytecode defaults to CommonJS, where import.meta.url would be the source path on the build host.
    format: "esm",
    // Without splitting, all subcommands form one module and every start loads code that it does not need.
    splitting: true,
  },
};
export type Build = keyof typeof configByBuild;

/**
 * Only Node uses this driver, and its `require.resolve` would make the compiler embed the build directory's
 * path. It is emptied instead of made external, which would keep 6 MB for loading code from the disk.
 *
 * Only machine code needs this. In the JIT build, the absolute path would change the names of the chunks.
 */
const withoutFallbackDriver = {
  [join(root, "src/runtime/sqlite/sqlite-better.ts")]: "export declare function openDriver(): never;",
};

export interface BuildOptions {
  /** Bun's name of the platform. Machine code requires `canCompileAot(target)`. Default: this host's. */
  readonly target?: string;
  /** The path of a JSON file to write, which lists the bundled files. */
  readonly metafile?: string | undefined;
  /** Further expressions for the bundler to replace. */
  readonly define?: Readonly<Record<string, string>>;
}

/** The compiler has a process of its own, because it may have to run under emulation. */
const buildScript = `
const { metafile, ...config } = JSON.parse(process.argv[1]);
const result = await Bun.build({ ...config, metafile: metafile !== undefined });
if (metafile !== undefined) await Bun.write(metafile, JSON.stringify(result.metafile));`;

/**
 * Compiles `entry`, a path in the repository, and the workers into `outfile`. Shows progress on stderr. Must
 * run on Bun.
 * @throws Error with the compiler's output if it fails.
 */
export async function buildExecutable(
  build: Build,
  entry: string,
  outfile: string,
  { target = hostTarget, metafile, define }: BuildOptions = {},
): Promise<void> {
  const isForeign = target !== hostTarget;
  const isEmulated = isForeign && build !== "jit";
  const [command, ...prefix] = isEmulated ? await arm64Bun() : [process.execPath];

  mkdirSync(dirname(outfile), { recursive: true });
  const isCrossBuild = isForeign && !isEmulated;
  const config = {
    ...configByBuild[build],
    entrypoints: [join(root, entry), ...workerPaths.map((path) => join(root, "src", path))],
    define: { ...commonDefinitions, ETCLITE_AOT: String(build !== "jit"), ...define },
    ...(build !== "jit" && { files: withoutFallbackDriver }),
    metafile,
    compile: { ...configByBuild[build].compile, outfile, ...(isCrossBuild && { target }) },
  };

  const startMs = performance.now();
  const duration = isEmulated ? "a quarter of an hour under emulation" : "a few minutes";
  process.stderr.write(
    build === "jit" ? "Compiling the JIT build " : `Compiling to machine code, which can take ${duration} `,
  );
  const progress = setInterval(() => process.stderr.write("."), 3000);
  const compiler = spawn(command!, [...prefix, "--eval", buildScript, JSON.stringify(config)], { cwd: root });
  let output = "";
  for (const stream of [compiler.stdout, compiler.stderr]) stream.on("data", (chunk) => (output += chunk));
  const [status, signal] = await once(compiler, "close").finally(() => clearInterval(progress));
  const seconds = Math.round((performance.now() - startMs) / 1000);
  process.stderr.write(status === 0 ? ` done in ${seconds} s\n` : " failed\n");
  if (status !== 0) throw new Error(`${output}\nthe compiler exited with ${signal ?? `status ${status}`}`);
}
