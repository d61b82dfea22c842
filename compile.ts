/** Builds the executable: `npm run compile`. For archives of all platforms, use `npm run release`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { optionalOutput } from "./scripts/run-command.ts";
// These bring their generated files up to date.
import "./scripts/api-types.ts";
import "./scripts/crc32c-kernel.ts";
import { buildConsole } from "./scripts/console.ts";
import { withCpuCheck } from "./scripts/cpu-check.ts";
import { aotTargets, buildExecutable, canCompileAot, hostTarget } from "./scripts/executable.ts";
import { bun, bundledPackages } from "./scripts/release/components.ts";
import { licences } from "./scripts/release/documents.ts";
import { root } from "./scripts/release/paths.ts";
import { signAdHoc } from "./scripts/sign-ad-hoc.ts";

const usage = `usage: npm run compile -- [options]
  --target NAME    Bun's name of the platform, such as bun-linux-arm64 (default: ${hostTarget})
  --outfile PATH   the executable (default: dist/etclite, with the name of a --target appended)
  --aot            compile ahead of time, to machine code (default on ${aotTargets.join(", ")});
                   for this host, or for bun-linux-arm64 under QEMU
  --no-aot         make the JIT build, which takes seconds (default elsewhere, and for other targets)
  --hardened       like --aot, with run-time checks of the compiler's assumptions; slower
  --metafile PATH  write the list of bundled files as JSON
  --licences PATH  write the licences of everything in the executable; requires --metafile`;

function fail(message: string, status: number): never {
  console.error(message);
  process.exit(status);
}

function readOptions() {
  const [path, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const options = {
    target: path,
    outfile: path,
    metafile: path,
    licences: path,
    aot: flag,
    hardened: flag,
    help: flag,
  };
  try {
    return parseArgs({ options, allowNegative: true }).values;
  } catch (error) {
    return fail(`${(error as Error).message}\n${usage}`, 2);
  }
}

const values = readOptions();
if (values.help) {
  console.log(usage);
  process.exit(0);
}
const { target = hostTarget, hardened = false, metafile } = values;
const { aot = hardened || (target === hostTarget && aotTargets.includes(target)) } = values;
if (hardened && !aot) fail("--hardened applies to machine code, and cannot be combined with --no-aot", 2);
if (values.licences !== undefined && metafile === undefined) fail("--licences requires --metafile", 2);
if (aot && !canCompileAot(target))
  fail(
    `machine code for ${target} cannot be built on ${hostTarget}: build on that platform, or use --no-aot`,
    2,
  );

const name = values.target === undefined ? "etclite" : `etclite-${target.replace(/^bun-/, "")}`;
const outfile = resolve(
  values.outfile ?? join(root, "dist", target.includes("windows") ? `${name}.exe` : name),
);
const commit = optionalOutput("git", ["rev-parse", "--short=9", "HEAD"], root);

buildConsole();
const build = hardened ? "hardened" : aot ? "aot" : "jit";
const options = {
  target,
  metafile: metafile && resolve(metafile),
  define: commit === undefined ? {} : { ETCLITE_GIT_SHA: JSON.stringify(commit) },
};
await buildExecutable(build, "src/cmd/main.ts", outfile, options).catch(({ message }: Error) =>
  fail(aot ? `${message}; --no-aot needs less memory, no type check and no emulator` : message, 1),
);
if (target.includes("linux-x64")) writeFileSync(outfile, withCpuCheck(readFileSync(outfile)));
if (target.includes("darwin-x64")) writeFileSync(outfile, signAdHoc(readFileSync(outfile)));
if (values.licences !== undefined)
  writeFileSync(values.licences, licences([bun(), ...bundledPackages(metafile!)]));
console.log(relative(process.cwd(), outfile) || outfile);
