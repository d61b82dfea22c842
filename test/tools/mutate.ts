/**
 * `npm run mutate -- PATH...`: mutation testing with Stryker. It changes the code in each PATH in many small
 * ways, and lists the changes that no test detects. Stryker is installed on first use, and works on a copy of
 * the repository.
 */
import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { dirname, join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { copyRepository } from "../framework/copy-repository.ts";
import { mustExec } from "../framework/exec.ts";
import { repository, toolsDir } from "../framework/paths.ts";
import { prepareOnce } from "../framework/tools.ts";

const strykerVersion = "9.6.1";

const usage = `usage: npm run mutate -- PATH... [options]
  PATH          a source file, a directory, or FILE:FIRST-LAST for a range of lines
  --tests PATH  a test file or directory; may be repeated (default: the test files beside each PATH)
  --jobs N      mutants that are tested concurrently (default: one per CPU)
The exit status is 1 if a mutant survives. Add a test for it, or explain it in the code with
  // Stryker disable next-line MUTATOR: why the behaviour is the same`;

interface Position {
  readonly line: number;
  readonly column: number;
}

/** The parts of Stryker's JSON report that are printed. Lines and columns count from 1. */
interface MutatedFile {
  readonly source: string;
  readonly mutants: readonly {
    readonly status: string;
    readonly mutatorName: string;
    readonly replacement: string;
    readonly location: { readonly start: Position; readonly end: Position };
  }[];
}

function fail(message: string): never {
  console.error(message);
  process.exit(2);
}

function readOptions() {
  const options = {
    tests: { type: "string", multiple: true },
    jobs: { type: "string", default: String(availableParallelism()) },
  } as const;
  try {
    return parseArgs({ options, allowPositionals: true });
  } catch (error) {
    return fail(`${(error as Error).message}\n${usage}`);
  }
}

const inRepository = (path: string) => relative(repository, resolve(path));
const withoutLines = (target: string) => target.replace(/:\d+-\d+$/, "");
const isTestCode = (path: string) => path.endsWith(".test.ts") || path.includes("/testing/");

function expand(target: string): string[] {
  const path = join(repository, withoutLines(target));
  if (!existsSync(path)) fail(`${target} does not exist\n${usage}`);
  if (!statSync(path).isDirectory()) return [target];

  const files = readdirSync(path, { recursive: true, encoding: "utf8" }).map((name) => join(target, name));
  return files.filter((file) => file.endsWith(".ts") && !isTestCode(file));
}

function testsBeside(targets: readonly string[]): string[] {
  const dirs = new Set(targets.map((target) => dirname(withoutLines(target))));
  const files = [...dirs].flatMap((dir) => readdirSync(join(repository, dir)).map((name) => join(dir, name)));
  return files.filter((file) => file.endsWith(".test.ts"));
}

async function installStryker(): Promise<string> {
  const dir = join(toolsDir, `stryker-${strykerVersion}`);
  await prepareOnce(`Stryker ${strykerVersion}`, dir, async () => {
    const args = [
      "install",
      "--prefix",
      dir,
      "--no-audit",
      "--no-fund",
      `@stryker-mutator/core@${strykerVersion}`,
    ];
    await mustExec("npm", args, { timeoutMs: 600_000 });
  });
  return join(dir, "node_modules", "@stryker-mutator", "core", "bin", "stryker.js");
}

/** Runs Stryker in `dir`, a copy of the repository. Returns undefined if it fails. */
function runStryker(stryker: string, dir: string, settings: object): Record<string, MutatedFile> | undefined {
  const config = {
    inPlace: true,
    reporters: ["progress-append-only", "json"],
    jsonReporter: { fileName: "mutants.json" },
    // Both would load TypeScript's JavaScript API, which version 7 does not have.
    tsconfigFile: "none",
    disableTypeChecks: false,
    ...settings,
  };
  writeFileSync(join(dir, "stryker.config.json"), JSON.stringify(config));

  const { status } = spawnSync("node", [stryker, "run"], { cwd: dir, stdio: ["ignore", 2, 2] });
  return status === 0 ? JSON.parse(readFileSync(join(dir, "mutants.json"), "utf8")).files : undefined;
}

/** Prints the survivors and the score of one file, and returns the number of survivors. */
function report(path: string, { source, mutants }: MutatedFile): number {
  const lines = source.split("\n");
  const oneLine = (text: string) => text.replaceAll(/\s+/g, " ").slice(0, 100);
  const survivors = mutants.filter(({ status }) => status === "Survived");

  for (const { location, mutatorName, replacement } of survivors) {
    const { start, end } = location;
    const original = lines[start.line - 1]!.slice(
      start.column - 1,
      end.line === start.line ? end.column - 1 : undefined,
    );
    console.log(`${path}:${start.line}: ${mutatorName}: ${oneLine(original)}  =>  ${oneLine(replacement)}`);
  }

  const explained = mutants.filter(({ status }) => status === "Ignored").length;
  const tested = mutants.length - explained;
  const detected = tested - survivors.length;
  // On a busy host, a survivor can exceed Stryker's time limit and count as detected.
  const timeouts = mutants.filter(({ status }) => status === "Timeout").length;
  console.log(
    `${path}: ${detected} of ${tested} mutants detected (${timeouts} by a timeout), ${explained} more explained`,
  );
  return survivors.length;
}

const { values, positionals } = readOptions();
if (positionals.length === 0) fail(usage);

const targets = positionals.map(inRepository).flatMap(expand);
const tests = values.tests?.map(inRepository) ?? testsBeside(targets);
if (tests.length === 0) fail(`there is no test file beside ${targets.join(", ")}: name one with --tests`);

const stryker = await installStryker();
const dir = mkdtempSync(join(tmpdir(), "etclite-mutate-"));
try {
  await copyRepository(dir);
  cpSync(join(repository, "src/codec/gen"), join(dir, "src/codec/gen"), { recursive: true });
  symlinkSync(join(repository, "node_modules"), join(dir, "node_modules"));

  const command = `"${process.execPath}" test --bail --timeout 120000 ${tests.map((test) => `./${test}`).join(" ")}`;
  const files = runStryker(stryker, dir, {
    mutate: targets,
    commandRunner: { command },
    concurrency: Number(values.jobs),
  });

  const survivors = Object.entries(files ?? {}).map(([path, file]) => report(path, file));
  process.exitCode = files === undefined ? 2 : Number(survivors.some((count) => count > 0));
} finally {
  rmSync(dir, { recursive: true, force: true });
}
