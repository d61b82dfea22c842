/** Setup for suites that test a release artifact. They run as root and need tools from Debian packages. */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { repository } from "./paths.ts";
import { scratchDir } from "./scratch.ts";

export interface ReleaseSuite {
  /** The path of the file under test. */
  readonly file: string;
  /** Temporary directory, removed on exit unless `--keep` is given. */
  readonly dir: string;
}

export interface ReleaseSuiteRequirements {
  /** File name suffixes to look for in dist/release. The first match is used. */
  readonly suffixes: readonly string[];
  /** Required commands. Each has the same name as its Debian package. */
  readonly commands: readonly string[];
}

/** The host's architecture as it appears in release file names. */
export const architecture = process.arch === "x64" ? "amd64" : process.arch;

/** Parses the command line. Prints a message and exits on `--help` or if a prerequisite is missing. */
export function setUpReleaseSuite(
  name: string,
  { suffixes, commands }: ReleaseSuiteRequirements,
): ReleaseSuite {
  const { values } = parseArgs({
    options: {
      file: { type: "string" },
      keep: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  if (values.help) {
    const usage = `usage: npm run suite -- ${name} [options]
  --file PATH     what to test (default: *${suffixes.join(" or *")} in dist/release)
  --keep          keep the temporary directory`;
    end(usage, 0);
  }
  const file = values.file ?? fileOfRelease(suffixes);
  if (file === undefined || !existsSync(file))
    end(`${file ?? `dist/release/*${suffixes[0]}`} not found: run npm run release, or pass --file`, 2);
  const missing = commands.filter((command) => spawnSync("sh", ["-c", `command -v ${command}`]).status !== 0);
  if (missing.length > 0)
    end(`not installed: ${missing.join(", ")} (install the Debian packages with these names)`, 2);
  if (process.getuid?.() !== 0) end(`suite ${name} must run as root`, 2);
  return { file, dir: scratchDir(name, { keep: values.keep }) };
}

function fileOfRelease(suffixes: readonly string[]): string | undefined {
  const dir = join(repository, "dist", "release");
  const names = existsSync(dir) ? readdirSync(dir) : [];
  const name = suffixes.flatMap((ending) => names.filter((candidate) => candidate.endsWith(ending)))[0];
  return name && join(dir, name);
}

function end(text: string, status: number): never {
  console.log(text);
  process.exit(status);
}
