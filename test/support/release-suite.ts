/** How a suite begins that tests a file of a release, as root, with programs from Debian's packages. */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { repository } from "./paths.ts";
import { scratchDir } from "./scratch.ts";

export interface ReleaseSuite {
  /** The path of the file under test. */
  readonly file: string;
  /** Is removed when the process ends, unless `--keep` was given. */
  readonly folder: string;
}

export interface ReleaseSuiteNeeds {
  /** How the file's name ends in dist/release; the first that is there counts. */
  readonly endings: readonly string[];
  /** Each with the name of its package. */
  readonly programs: readonly string[];
}

/** This machine's processor, as the files of a release name it. */
export const processor = process.arch === "x64" ? "amd64" : process.arch;

/** Reads the command line. `--help`, and anything that is missing, ends the process with a clear word. */
export function beginReleaseSuite(name: string, { endings, programs }: ReleaseSuiteNeeds): ReleaseSuite {
  const { values } = parseArgs({
    options: {
      file: { type: "string" },
      keep: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  if (values.help) {
    const usage = `usage: npm run suite -- ${name} [options]
  --file PATH     what to test (default: *${endings.join(" or *")} in dist/release)
  --keep          leave the temporary folder`;
    end(usage, 0);
  }
  const file = values.file ?? fileOfRelease(endings);
  if (file === undefined || !existsSync(file))
    end(
      `there is no ${file ?? `dist/release/*${endings[0]}`}: run npm run release, or name one with --file`,
      2,
    );
  const missing = programs.filter((program) => spawnSync("sh", ["-c", `command -v ${program}`]).status !== 0);
  if (missing.length > 0) end(`not installed: ${missing.join(", ")} (Debian's packages have these names)`, 2);
  if (process.getuid?.() !== 0) end(`only root can run the suite ${name}`, 2);
  return { file, folder: scratchDir(name, { keep: values.keep }) };
}

function fileOfRelease(endings: readonly string[]): string | undefined {
  const dir = join(repository, "dist", "release");
  const names = existsSync(dir) ? readdirSync(dir) : [];
  const name = endings.flatMap((ending) => names.filter((candidate) => candidate.endsWith(ending)))[0];
  return name && join(dir, name);
}

function end(text: string, status: number): never {
  console.log(text);
  process.exit(status);
}
