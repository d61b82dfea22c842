/**
 * Builds the executable: `npm run compile`, or `bun compile.ts [--target bun-linux-arm64] [--outfile PATH]`.
 * The output is reproducible for the same sources and output file name. For archives of all platforms, use
 * `npm run release`.
 *
 * The main entry point is src/cmd/main.ts. Each worker, identified by its import of `parentPort` or `leanParentPort`, is an
 * additional entry point, which `lib/runtime/start-worker.ts` locates by its path in src/.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
// Brings the table of message fields up to date.
import "./scripts/api-types.ts";
import { buildConsole } from "./scripts/console.ts";
import { bun, bundledPackages } from "./scripts/release/components.ts";
import { licences } from "./scripts/release/documents.ts";
import { withoutAddOns, withoutBuildPath } from "./scripts/release/paths.ts";
import { signAdHoc } from "./scripts/sign-ad-hoc.ts";

const root = dirname(fileURLToPath(import.meta.url));
const src = join(root, "src");

const { values } = parseArgs({
  options: {
    target: { type: "string" },
    outfile: { type: "string" },
    /** Writes the list of bundled files as JSON. */
    metafile: { type: "string" },
    /** Writes the licences of everything in the executable. Requires `--metafile`. */
    licences: { type: "string" },
    /** These disable one optimization each, for benchmarking. */
    "no-bytecode": { type: "boolean", default: false },
    "no-minify": { type: "boolean", default: false },
    "no-splitting": { type: "boolean", default: false },
  },
});

const platform = values.target ?? `${process.platform}-${process.arch}`;
const windows = /win32|windows/.test(platform);
const named = values.target === undefined ? "etclite" : `etclite-${values.target.replace(/^bun-/, "")}`;
const outfile = resolve(values.outfile ?? join(root, "dist", windows ? `${named}.exe` : named));

function workers(): string[] {
  return readdirSync(src, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts") && !path.endsWith(".test.ts"))
    .map((path) => join(src, path))
    .filter((path) => /import\s*\{[^}]*\b(?:parentPort|leanParentPort)\b/.test(readFileSync(path, "utf8")));
}

function gitSha(): string | undefined {
  const git = spawnSync("git", ["rev-parse", "--short=9", "HEAD"], { cwd: root, encoding: "utf8" });
  return git.status === 0 ? git.stdout.trim() : undefined;
}

function buildArguments(): string[] {
  const sha = gitSha();
  return [
    "build",
    "--compile",
    "--root",
    src,
    "--outfile",
    outfile,
    ...(values.target === undefined ? [] : ["--target", values.target]),
    ...(values.metafile === undefined ? [] : [`--metafile=${resolve(values.metafile)}`]),
    ...(values["no-minify"] ? [] : ["--minify"]),
    // Bytecode defaults to CommonJS, where import.meta.url would be the source path on the build host.
    ...(values["no-bytecode"] ? [] : ["--bytecode", "--format=esm"]),
    // Without splitting, all subcommands form one module and every start loads code that it does not need.
    ...(values["no-splitting"] ? [] : ["--splitting"]),
    // Startup code runs once, so compiling it costs more than it saves. See `delayCompilation`.
    "--compile-jit-policy=30",
    // The server must not pick up .env or bunfig.toml from its working directory.
    "--no-compile-autoload-dotenv",
    "--no-compile-autoload-bunfig",
    ...withoutBuildPath,
    ...withoutAddOns,
    ...(sha === undefined ? [] : ["--define", `ETCLITE_GIT_SHA=${JSON.stringify(sha)}`]),
    join(src, "cmd", "main.ts"),
    ...workers(),
  ];
}

buildConsole();
mkdirSync(dirname(outfile), { recursive: true });
const build = spawnSync(process.execPath, buildArguments(), {
  cwd: root,
  stdio: ["ignore", "inherit", "inherit"],
});
if (build.status !== 0) process.exit(build.status ?? 1);
if (platform.includes("darwin-x64")) writeFileSync(outfile, signAdHoc(readFileSync(outfile)));
if (values.licences !== undefined)
  writeFileSync(values.licences, licences([bun(), ...bundledPackages(values.metafile!)]));
console.log(relative(process.cwd(), outfile) || outfile);
